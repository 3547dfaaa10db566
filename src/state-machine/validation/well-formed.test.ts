import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { FEATURES } from '../../features/apply.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { type Operation, writeOperation } from '../../wire/operation.ts';
import { decodeOperation } from '../../wire/operation-reader.ts';
import { refuseMalformed } from './well-formed.ts';

const params = ['text', 'ä€', 'x'.repeat(2000), 5, null, new Uint8Array([200])];
const operations: readonly Operation[] = [
  { op: 'execute', sql: 'SELECT ?', params },
  { op: 'txn', statements: [{ sql: 'SELECT :a', many: [{ a: 'ü' }, { a: 1.5 }] }, { sql: 'x' }] },
  { op: 'migrate', migrations: [{ id: 1, name: 'ö', sql: 'SELECT 1' }] },
  { op: 'settings', patch: { keys: 5 } },
];

function refusal(check: () => void): string | null {
  try {
    check();
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

it('refuses the bytes that cannot be decoded, and no others', async () => {
  const change = fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 }));
  await fc.assert(
    fc.property(fc.constantFrom(...operations), change, (operation, [at, byte]) => {
      const out = new ByteWriter();
      writeOperation(out, operation);
      const bytes = out.take();
      expect(refusal(() => refuseMalformed(FEATURES, bytes))).toBeNull();
      bytes[at % bytes.length] = byte;
      expect(refusal(() => refuseMalformed(FEATURES, bytes))).toBe(
        refusal(() => decodeOperation(bytes)),
      );
    }),
    { numRuns: 1000 },
  );
});
