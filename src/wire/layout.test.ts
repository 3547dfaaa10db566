import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteReader, ByteWriter } from './bytes.ts';
import { flagged, type Layout, list, oneOf, record, TEXT, UINT } from './layout.ts';

type Order = {
  readonly rush?: boolean;
  readonly count?: number;
  readonly names: readonly string[];
};
type Note = { readonly type: 'none' } | { readonly type: 'order'; readonly order: Order };
const ORDER = flagged<Order>({ rush: 1, count: 4 }, { count: UINT, names: list(TEXT) });
const NOTE = oneOf<Note>('note', { none: record({}), order: record({ order: ORDER }) });

function bytesOf<T>(layout: Layout<T>, value: T): number[] {
  const out = new ByteWriter();
  layout.write(out, value);
  return [...out.view()];
}

test.each<[Note, number[]]>([
  [{ type: 'none' }, [0]],
  [{ type: 'order', order: { names: [] } }, [1, 0, 0]],
  [{ type: 'order', order: { rush: true, count: 0, names: ['a'] } }, [1, 5, 0, 1, 1, 97]],
])('%j encodes to the expected bytes and round-trips', (note, bytes) => {
  expect(bytesOf(NOTE, note)).toEqual(bytes);
  expect(NOTE.read(new ByteReader(Uint8Array.from(bytes)))).toStrictEqual(note);
});

test('arbitrary bytes are refused, or decode to a value that round-trips', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ max: 5 }), (bytes) => {
      let note: Note;
      try {
        note = NOTE.read(new ByteReader(bytes));
      } catch (error) {
        expect(error).toMatchObject({ code: 'BAD_REQUEST' });
        return;
      }
      expect(NOTE.read(new ByteReader(Uint8Array.from(bytesOf(NOTE, note))))).toEqual(note);
    }),
    { seed: 1, numRuns: 2000 },
  );
});
