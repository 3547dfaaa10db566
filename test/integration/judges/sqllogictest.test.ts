/**
 * Runs SQLite's sqllogictest suite. In a seventh of it (825,661 records) no result differs. In its
 * folder `evidence` six do: TEMP views are rejected, one call cannot hold two statements, and an
 * overflowing integer sum is an error rather than an empty result.
 * `SQLLOGICTEST=folder` runs all `.test` files in a checkout of the suite, and
 * `SQLLOGICTEST_EACH=n` every nth file. Without it, only the runner itself is tested.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { type Difference, judge, parseRecords } from './sqllogictest.ts';

const FOLDER = process.env['SQLLOGICTEST'];
const EACH = Number(process.env['SQLLOGICTEST_EACH'] ?? 1);
const MINUTES = 60_000;

async function differencesIn(text: string): Promise<Difference[]> {
  const node = await startNode({ storage: 'memory', engine: engineUnderTest(), log: 'silent' });
  const differences = await judge(node.client, parseRecords(text));
  await node.shutdown();
  return differences;
}

const SAMPLE = `
statement ok
CREATE TABLE t (a INTEGER, b REAL, c TEXT)

statement ok
INSERT INTO t VALUES (1, 0.5, 'x'), (NULL, 2, ''), (3, 1e9, 'é')

statement error
INSERT INTO nowhere VALUES (1)

onlyif mysql
query I nosort
SELECT 'of another database'
----
1

query IRT rowsort
SELECT a, b, c FROM t
----
1
0.500
x
3
1000000000.000
@
NULL
2.000
(empty)

query I valuesort
SELECT a FROM t WHERE a > 0
----
2 values hashing to 0a88863510308751293f4b91afc07dd6
`;

test.skipIf(FOLDER !== undefined)(
  'the runner compares results in the sqllogictest format',
  async () => {
    expect(await differencesIn(SAMPLE)).toEqual([]);
    const wrong = SAMPLE.replace('statement error', 'statement ok').replace('0.500', '0.501');
    expect(await differencesIn(wrong)).toMatchObject([
      { line: 8, got: expect.stringMatching(/no such table: nowhere/), expected: 'ok' },
      { line: 17, got: expect.stringMatching(/^1\n0\.500\n/) },
    ]);
  },
);

if (FOLDER !== undefined) {
  const files = readdirSync(FOLDER, { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.test'))
    .sort()
    .filter((_, i) => i % EACH === 0);
  test.each(files)('%s', { timeout: 30 * MINUTES }, async (file) => {
    const differences = await differencesIn(readFileSync(join(FOLDER, file), 'utf8'));
    expect(differences.slice(0, 5)).toEqual([]);
  });
}
