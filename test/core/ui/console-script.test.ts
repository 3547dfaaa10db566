/** Tests how the console divides a script into calls. */
import { expect, test } from 'vitest';
import { needsTransaction, partsOf } from '../../../ui/console/logic/script.ts';

test.each([
  [true, ['DROP TABLE a', 'SELECT 1', 'ALTER TABLE b RENAME TO a']],
  [false, ['DROP TABLE a', 'ALTER TABLE b RENAME TO c']],
  [true, ['INSERT INTO a VALUES (1)', 'INSERT INTO b VALUES (last_insert_rowid())']],
  [false, ['SELECT 1', 'SELECT changes()']],
  [false, ['DELETE FROM a', 'INSERT INTO changes (a) SELECT * FROM changes']],
  [true, ['PRAGMA foreign_keys=OFF;', 'DELETE FROM a']],
  [false, ['PRAGMA foreign_keys', 'DELETE FROM a']],
])('needsTransaction is %s for %j', (expected, statements) => {
  expect(needsTransaction(statements)).toBe(expected);
});

function divided(script: string, together = false): string[] | string {
  const parts = partsOf(script.split('; '), together);
  return 'error' in parts
    ? parts.sql
    : parts.map(({ mode, statements }) => `${mode}: ${statements.join('; ')}`);
}

test.each<[string, string[]]>([
  [
    'SELECT 1; BEGIN; DELETE FROM a; SELECT 2; END; SELECT 3',
    ['single: SELECT 1', 'atomic: DELETE FROM a; SELECT 2', 'single: SELECT 3'],
  ],
  [
    '/* a */ begin immediate; DELETE FROM a; commit; BEGIN; DELETE FROM b; COMMIT',
    ['atomic: DELETE FROM a', 'atomic: DELETE FROM b'],
  ],
  [
    'PRAGMA foreign_keys=OFF; BEGIN; DELETE FROM a; COMMIT',
    ['atomic: PRAGMA foreign_keys=OFF; DELETE FROM a'],
  ],
  ['BEGIN; DELETE FROM a; COMMIT; SELECT changes()', ['atomic: DELETE FROM a; SELECT changes()']],
  [
    'DROP TABLE a; ALTER TABLE b RENAME TO a; BEGIN; ROLLBACK',
    ['atomic: DROP TABLE a; ALTER TABLE b RENAME TO a', 'interactive: BEGIN; ROLLBACK'],
  ],
])('%s runs in parts', (script, parts) => {
  expect(divided(script)).toEqual(parts);
});

test.each([
  'BEGIN; COMMIT',
  'BEGIN; SELECT 1; COMMIT',
  'BEGIN READONLY; DELETE FROM a; COMMIT',
  'BEGIN; DELETE FROM a; SELECT changes(); ROLLBACK',
  'BEGIN; SAVEPOINT s; DELETE FROM a; ROLLBACK TO s; COMMIT',
])('%s needs an interactive transaction', (script) => {
  expect(divided(script, true)).toEqual([`interactive: ${script}`]);
});

test.each([
  ['DELETE FROM a; BEGIN; DELETE FROM b', 'BEGIN'],
  ['DELETE FROM a; ROLLBACK', 'ROLLBACK'],
  ['BEGIN; BEGIN IMMEDIATE; COMMIT', 'BEGIN IMMEDIATE'],
])('%s is rejected at %s', (script, culprit) => {
  expect(divided(script)).toBe(culprit);
});
