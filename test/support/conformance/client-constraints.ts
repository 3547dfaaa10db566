/** Client suite: structured details of constraint violations. */
import { beforeAll, describe, expect, test } from 'vitest';
import type { Constraint } from '../../../src/util/constraint.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

/** `T` is a placeholder for a table name. Each case uses a new table. */
interface Case {
  readonly name: string;
  readonly schema: string;
  readonly sql: string;
  readonly errno: number;
  /** Undefined if no table constraint was violated. */
  readonly broken: Constraint | undefined;
}

const TWICE = 'INSERT INTO T VALUES (1, 2), (1, 2)';

const CASES: readonly Case[] = [
  {
    name: 'UNIQUE',
    schema: 'CREATE TABLE T (a UNIQUE, b)',
    sql: TWICE,
    errno: 2067,
    broken: { kind: 'unique', table: 'T', columns: ['a'] },
  },
  {
    name: 'a key of two columns, in its order',
    schema: 'CREATE TABLE T (a, b, UNIQUE (b, a))',
    sql: TWICE,
    errno: 2067,
    broken: { kind: 'unique', table: 'T', columns: ['b', 'a'] },
  },
  {
    name: 'a unique index',
    schema: 'CREATE TABLE T (a, b); CREATE UNIQUE INDEX T_i ON T (a, b) WHERE a > 0',
    sql: TWICE,
    errno: 2067,
    broken: { kind: 'unique', table: 'T', columns: ['a', 'b'] },
  },
  {
    name: 'an index over an expression',
    schema: `CREATE TABLE T (a, b); CREATE UNIQUE INDEX "T it's" ON T (a, b + 1)`,
    sql: TWICE,
    errno: 2067,
    broken: { kind: 'unique', table: 'T', name: "T it's" },
  },
  {
    name: 'INTEGER PRIMARY KEY',
    schema: 'CREATE TABLE T (a INTEGER PRIMARY KEY, b)',
    sql: TWICE,
    errno: 1555,
    broken: { kind: 'primaryKey', table: 'T', columns: ['a'] },
  },
  {
    name: 'PRIMARY KEY of two columns',
    schema: 'CREATE TABLE T (a, b, PRIMARY KEY (a, b))',
    sql: TWICE,
    errno: 1555,
    broken: { kind: 'primaryKey', table: 'T', columns: ['a', 'b'] },
  },
  {
    name: 'PRIMARY KEY of a table WITHOUT ROWID',
    schema: 'CREATE TABLE T (a, b, PRIMARY KEY (b, a)) WITHOUT ROWID',
    sql: TWICE,
    errno: 1555,
    broken: { kind: 'primaryKey', table: 'T', columns: ['b', 'a'] },
  },
  {
    name: 'a rowid',
    schema: 'CREATE TABLE T (a, b)',
    sql: 'INSERT INTO T (rowid) VALUES (1), (1)',
    errno: 2579,
    broken: { kind: 'primaryKey', table: 'T', columns: ['rowid'] },
  },
  {
    name: 'NOT NULL',
    schema: 'CREATE TABLE T (a, b NOT NULL)',
    sql: 'INSERT INTO T (a) VALUES (1)',
    errno: 1299,
    broken: { kind: 'notNull', table: 'T', columns: ['b'] },
  },
  {
    name: 'CHECK with a name',
    schema: 'CREATE TABLE T (a, b, CONSTRAINT "small, or less" CHECK (a < 1))',
    sql: TWICE,
    errno: 275,
    broken: { kind: 'check', name: 'small, or less' },
  },
  {
    name: 'CHECK without a name',
    schema: 'CREATE TABLE T (a, b, CHECK (a < b AND a <> 1))',
    sql: TWICE,
    errno: 275,
    broken: { kind: 'check', name: 'a < b AND a <> 1' },
  },
  {
    name: 'a foreign key',
    schema: 'CREATE TABLE T_p (a PRIMARY KEY); CREATE TABLE T (a REFERENCES T_p, b)',
    sql: TWICE,
    errno: 787,
    broken: { kind: 'foreignKey' },
  },
  {
    name: 'a deferred foreign key',
    schema: `CREATE TABLE T_p (a PRIMARY KEY);
      CREATE TABLE T (a REFERENCES T_p DEFERRABLE INITIALLY DEFERRED, b)`,
    sql: TWICE,
    errno: 787,
    broken: { kind: 'foreignKey' },
  },
  {
    name: 'a type of a STRICT table',
    schema: 'CREATE TABLE T (a INTEGER, b TEXT) STRICT',
    sql: "INSERT INTO T VALUES ('one', 'two')",
    errno: 3091,
    broken: { kind: 'datatype', table: 'T', columns: ['a'] },
  },
  {
    name: 'what a trigger raises, whatever it says',
    schema: `CREATE TABLE T (a, b); CREATE TRIGGER T_t BEFORE INSERT ON T
      BEGIN SELECT raise(ABORT, 'UNIQUE constraint failed: T.a'); END`,
    sql: TWICE,
    errno: 1811,
    broken: undefined,
  },
  {
    name: 'another table, which a trigger writes to',
    schema: `CREATE TABLE T_o (x, y, UNIQUE (x, y)); CREATE TABLE T (a, b);
      CREATE TRIGGER T_t BEFORE INSERT ON T BEGIN INSERT INTO T_o VALUES (new.a, new.b); END`,
    sql: TWICE,
    errno: 2067,
    broken: { kind: 'unique', table: 'T_o', columns: ['x', 'y'] },
  },
  {
    name: 'names with dots, commas and quotes',
    schema: `CREATE TABLE "T.x, ""y""" ("a.b", "c, d", UNIQUE ("a.b", "c, d"))`,
    sql: 'INSERT INTO "T.x, ""y""" VALUES (1, 2), (1, 2)',
    errno: 2067,
    broken: { kind: 'unique', table: 'T.x, "y"', columns: ['a.b', 'c, d'] },
  },
  {
    name: 'one column that looks like two',
    schema: 'CREATE TABLE T (a, "b, T.c" UNIQUE)',
    sql: TWICE,
    errno: 2067,
    broken: { kind: 'unique', table: 'T', columns: ['b, T.c'] },
  },
  {
    name: 'a NOT NULL column with a dot',
    schema: 'CREATE TABLE T ("a.b" NOT NULL)',
    sql: 'INSERT INTO T VALUES (NULL)',
    errno: 1299,
    broken: { kind: 'notNull', table: 'T', columns: ['a.b'] },
  },
  {
    name: 'an INTEGER PRIMARY KEY with a dot',
    schema: 'CREATE TABLE T ("a.b" INTEGER PRIMARY KEY, b)',
    sql: TWICE,
    errno: 1555,
    broken: { kind: 'primaryKey', table: 'T', columns: ['a.b'] },
  },
  {
    name: 'names that mean two keys',
    schema: 'CREATE TABLE T (b, c, "b, T.c" UNIQUE, UNIQUE (b, c))',
    sql: 'INSERT INTO T VALUES (1, 2, 3), (1, 2, 4)',
    errno: 2067,
    broken: { kind: 'unique' },
  },
];

export function testClientConstraints(fixture: ClientFixture): void {
  describe('constraint violations', () => {
    let count = 0;

    describe.each(CASES)('$name', ({ schema, sql, errno, broken }) => {
      let table: string;
      const named = (text: string): string => text.replaceAll(/\bT(?=\b|_)/g, table);

      function expectBroken(error: QuorliteError): void {
        expect(error.sqliteErrno).toBe(errno);
        const expected = broken && JSON.parse(named(JSON.stringify(broken)));
        expect(error.constraint).toEqual(expected);
      }

      beforeAll(async () => {
        table = `con${count++}`;
        await fixture.client.batch(named(schema));
      });

      test('execute reports the constraint', async () => {
        expectBroken(await expectCode(fixture.client.execute(named(sql)), 'SQL_CONSTRAINT'));
      });

      test('transactions and batches report the constraint', async () => {
        const { client } = fixture;
        const write = client.txn([{ sql: 'SELECT 1' }, { sql: named(sql) }]);
        const error = await expectCode(write, 'SQL_CONSTRAINT');
        expectBroken(error);
        // A deferred foreign key is checked after the last statement.
        expect(error.statement).toBe(schema.includes('DEFERRED') ? undefined : 1);
        const { results } = await client.batch(named(`SELECT 1; ${sql}`), { atomic: false });
        const [, failed] = results;
        expectBroken((failed as { error: QuorliteError }).error);
      });
    });

    test('other errors have no constraint field', async () => {
      const { client } = fixture;
      const wrong = await expectCode(client.execute('SELEKT 1'), 'SQL_ERROR');
      expect([wrong.sqliteErrno, wrong.constraint]).toEqual([1, undefined]);
      const refused = await expectCode(client.query('SELECT ?'), 'BAD_REQUEST');
      expect(refused.sqliteErrno).toBeUndefined();
    });
  });
}
