/** Tests which scripts the console runs as one transaction. */
import { expect, test } from 'vitest';
import { needsTransaction } from '../../ui/console/logic/needs-transaction.ts';

test.each([
  [true, ['DROP TABLE a', 'SELECT 1', 'ALTER TABLE b RENAME TO a']],
  [false, ['DROP TABLE a', 'ALTER TABLE b RENAME TO c']],
  [true, ['INSERT INTO a VALUES (1)', 'INSERT INTO b VALUES (last_insert_rowid())']],
  [false, ['SELECT 1', 'SELECT changes()']],
  [false, ['DELETE FROM a', 'INSERT INTO changes (a) SELECT * FROM changes']],
])('needsTransaction is %s for %j', (expected, statements) => {
  expect(needsTransaction(statements)).toBe(expected);
});
