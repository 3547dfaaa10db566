import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { runToCompletion } from '../../../../state-machine/time-slicing.ts';
import { groupsOf } from './groups.ts';
import { plainParts, readParts } from './statements.ts';

const RUNS = { seed: 1, numRuns: 1000 };
const awkward = fc.string({
  unit: fc.constantFrom(
    ...'\'"`[];:?$@1a (),\né',
    '--',
    '/*',
    '*/',
    'BEGIN;',
    'COMMIT;',
    'INSERT VALUES',
    'CREATE TRIGGER ',
  ),
});

test('any list is parsed or refused, and every element has a result', async () => {
  const element = fc.oneof(awkward, fc.tuple(awkward, fc.jsonValue(), fc.integer()));
  await fc.assert(
    fc.property(fc.array(element, { maxLength: 4 }), (list) => {
      try {
        const parts = runToCompletion(readParts(list, 1000));
        expect(plainParts(list) ?? parts).toEqual(parts);
        const items = [...new Set(parts.map(({ item }) => item))];
        expect(items).toEqual([...items.keys()]);
        expect(runToCompletion(groupsOf(parts, false)).at(-1)?.lastItem).toBe(items.at(-1));
      } catch (error) {
        expect(error).toMatchObject({ code: 'BAD_REQUEST' });
      }
    }),
    RUNS,
  );
});

test('requoting preserves string literals and identifiers', async () => {
  await fc.assert(
    fc.property(awkward, (text) => {
      const [single, double] = ["'", '"'].map(
        (quote) => quote + text.replaceAll(quote, quote + quote) + quote,
      );
      const insert = (first: unknown, parameter: string): string =>
        `INSERT INTO t(${double}) VALUES (${first}, ${single}, ${parameter}, (SELECT 1, ${double})) ON CONFLICT (${double}) DO NOTHING;`;
      expect(runToCompletion(readParts([[insert(double, ':a'), { a: 1 }]], 1000))).toEqual([
        { sql: insert(single, '?'), params: [1], item: 0 },
      ]);
    }),
    RUNS,
  );
});
