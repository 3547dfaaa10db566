import { expect, test } from 'vitest';
import { LogFilter } from './log-search.ts';
import { tableChangeOf } from './table-change.ts';

test.each([
  ['DELETE FROM t;', undefined, '1'],
  [
    'delete from main."t" where "t"."a" in (?, ?) returning ?',
    ["it's", null],
    `"t"."a" in ('it''s', NULL)`,
  ],
  [
    'UPDATE OR IGNORE t SET a = ?, b = (SELECT 1 FROM u WHERE c) WHERE a-? > ?1',
    [7, -1],
    'a-(-1) > 7',
  ],
  [
    'UPDATE t SET a = :a WHERE b = $b -- why\n AND a = :a',
    { a: 0.5, $b: 2n },
    'b = 2 AND a = 5e-1',
  ],
  ['DELETE FROM t WHERE a IS DISTINCT FROM ?', [Uint8Array.of(1)], "a IS DISTINCT FROM x'01'"],
  ['DELETE FROM t WHERE a = ?', undefined, undefined],
  ['DELETE FROM t WHERE a = ?', ['x'.repeat(1001)], undefined],
  ['DELETE FROM t WHERE a = ?', [{ $ref: { statement: 0, column: 0 } }], undefined],
  ['DELETE FROM t WHERE a < date(?)', ['now'], undefined],
  ['DELETE FROM t WHERE a < unixepoch() - 9', undefined, undefined],
  ['DELETE FROM t ORDER BY a LIMIT 1', undefined, undefined],
  ['DELETE FROM t AS x WHERE x.a', undefined, undefined],
  ['UPDATE t SET a = u.a FROM u WHERE u.b', undefined, undefined],
  ['DROP TABLE IF EXISTS t', undefined, undefined],
])('the condition of %s', (sql, params, where) => {
  const action = sql.split(' ')[0]!.toLowerCase();
  expect(tableChangeOf(sql, params)).toEqual({ action, table: 't', where });
});

test('SQL that a drop-in driver may have cut gives no condition', () => {
  const sql = `DELETE FROM t WHERE ${'a AND '.repeat(29)}id < 123456`.slice(0, 200);
  const commands = [{ from: 'node', operation: { op: 'batch', sql, atomic: true } }];
  const match = new LogFilter({}).match({ index: 1, wallMs: 1, commands } as never);
  expect(match!.statements[0]!.changes).toEqual([{ action: 'delete', table: 't' }]);
});

test.each([
  ['UPDATE main."T" SET a = 1', 'a = 1', false],
  ['WITH n AS (SELECT 1) INSERT INTO t SELECT * FROM n', 'a = 1', false],
  ['ALTER TABLE u RENAME TO t', 'a = 1', false],
  ['INSERT INTO u VALUES (1)', 'a IN (SELECT a FROM view_of_u)', false],
  ['INSERT INTO u VALUES (1)', 'a IN u', false],
  ['INSERT INTO u SELECT * FROM t', 'a IN (1, 2)', true],
  ['SELECT * FROM t', 'a IN (SELECT a FROM u)', true],
])('after %s in the same entry, the condition %s is kept: %s', (first, where, isKept) => {
  for (const verb of ['DELETE FROM t', 'UPDATE t SET b = 2']) {
    const texts = [first, `${verb} WHERE ${where}`, 'INSERT INTO t VALUES (1)'];
    for (const operations of [
      texts.map((sql) => ({ op: 'execute', sql })),
      [{ op: 'txn', statements: texts.map((sql) => ({ sql })) }],
      [{ op: 'batch', sql: texts.join(';') }],
    ]) {
      const commands = operations.map((operation) => ({ from: 'node', operation }));
      const filter = new LogFilter({ contains: verb });
      const { changes } = filter.match({ index: 1, wallMs: 1, commands } as never)!.statements[0]!;
      expect(changes!.map((change) => change.where)).toEqual([isKept ? where : undefined]);
    }
  }
});
