import { expect, test } from 'vitest';
import { findDroppedTriggers } from './dropped-triggers.ts';

const TRIGGER = 'CREATE TRIGGER "Log" AFTER UPDATE OF a ON "T" BEGIN SELECT 1; END;';
const REBUILD = 'CREATE TABLE n (a); DROP TABLE t; ALTER TABLE n RENAME TO t;';

test.each([
  ['a rebuild', [REBUILD], true],
  [
    'a rebuild that renames the old table',
    ['ALTER TABLE t RENAME TO o; CREATE TABLE t (a); DROP TABLE o'],
    true,
  ],
  ['a rebuild in two files', ['DROP TABLE main.t', 'CREATE TABLE T (a)'], true],
  ['a rebuild after the trigger was created again', [REBUILD, TRIGGER, REBUILD], true],
  ['a rebuild that creates it again', [REBUILD + TRIGGER], false],
  ['a later file that creates it again', [REBUILD, TRIGGER], false],
  ['an explicit DROP TRIGGER', [`DROP TRIGGER IF EXISTS main.log; ${REBUILD}`], false],
  ['a table that is dropped for good', [`${REBUILD} DROP TABLE t`], false],
  ['a rebuild of another table', ['DROP TABLE u; CREATE TABLE u (a)'], false],
  ['a rebuild in a string', [`SELECT '${REBUILD}'`], false],
])('%s', (_, applied, isReported) => {
  const expected = isReported ? [{ name: 'Log', table: 'T' }] : [];
  expect(findDroppedTriggers([TRIGGER], applied)).toEqual(expected);
});

test('a trigger that an earlier call has lost is not reported again', () => {
  expect(findDroppedTriggers([TRIGGER, REBUILD], [REBUILD])).toEqual([]);
});
