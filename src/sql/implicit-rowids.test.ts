import { expect, test } from 'vitest';
import { openTestMachine, rowsOf, run } from '../../test/support/entries.ts';
import { hasImplicitRowid } from './implicit-rowids.ts';

test('implicit rowids are recognized as by SQLite', () => {
  const machine = openTestMachine();
  [
    '(a)',
    '(a TEXT PRIMARY KEY)',
    '(a INT PRIMARY KEY)',
    '(a integer not null primary key)',
    '(a "INTEGER" PRIMARY KEY ASC)',
    '(a INTEGER PRIMARY KEY DESC)',
    '(a INTEGER(8) PRIMARY KEY)',
    '(a INTEGER UNSIGNED PRIMARY KEY)',
    '("primary", [A] INTEGER, CONSTRAINT k PRIMARY KEY ("a" DESC))',
    '(a INTEGER, b, PRIMARY KEY (a, b))',
    "(a INTEGER /* PRIMARY KEY */ DEFAULT 'WITHOUT')",
  ].forEach((columns, i) => {
    const sql = `CREATE TABLE t${i} ${columns}`;
    run(machine, sql);
    run(machine, `INSERT INTO t${i} (a) VALUES (7)`);
    expect([[hasImplicitRowid(sql) ? 1 : 7]], sql).toEqual(
      rowsOf(machine, `SELECT rowid FROM t${i}`),
    );
  });
  expect(hasImplicitRowid('CREATE TABLE t (a TEXT PRIMARY KEY) STRICT, WITHOUT ROWID')).toBe(false);
  machine.close();
});
