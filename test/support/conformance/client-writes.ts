/** Client suite: execute, batch, migrate, settings. */
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { sql } from '../../../src/client/sql.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import type { ClientFixture } from './client.ts';
import { expectCode } from './client-support.ts';

export function testClientWrites(fixture: ClientFixture): void {
  describe('writes', () => {
    test('return the row count, rowid and index', async () => {
      const { client } = fixture;
      const table = await fixture.table('id INTEGER PRIMARY KEY, name TEXT');
      const insert = `INSERT INTO ${table} (name) VALUES ('a'), ('b')`;
      const first = await client.execute(insert);
      expect(first).toMatchObject({ rowsAffected: 2, lastInsertRowid: 2, rows: [], columns: [] });
      const second = await client.execute(`UPDATE ${table} SET name = 'c'`);
      expect(second.rowsAffected).toBe(2);
      expect(second.index).toBeGreaterThan(first.index);
      expect((await client.execute(`DELETE FROM ${table} WHERE id = 9`)).rowsAffected).toBe(0);
    });

    test('RETURNING returns rows as objects', async () => {
      const { client } = fixture;
      const table = await fixture.table('id INTEGER PRIMARY KEY, name TEXT');
      const { rows, columns } = await client.execute<{ id: number; name: string }>(
        sql`INSERT INTO ${sql.identifier(table)} (name) VALUES (${'ada'}) RETURNING id, name`,
      );
      expect(rows).toEqual([{ id: 1, name: 'ada' }]);
      expect(columns.map(({ name }) => name)).toEqual(['id', 'name']);
    });

    test('concurrent writes apply in call order', async () => {
      const { client } = fixture;
      const table = await fixture.table('id INTEGER PRIMARY KEY, n INTEGER');
      const insert = `INSERT INTO ${table} (n) VALUES (?)`;
      const results = await Promise.all(
        Array.from({ length: 500 }, (_, n) => client.execute(insert, [n])),
      );
      expect(results.map(({ lastInsertRowid }) => lastInsertRowid)).toEqual(
        Array.from({ length: 500 }, (_, n) => n + 1),
      );
      const mixed = await client.query(`SELECT * FROM ${table} WHERE id <> n + 1`);
      expect(mixed).toEqual([]);
    });

    test('SQL errors carry SQLite’s code and apply nothing', async () => {
      const { client } = fixture;
      const table = await fixture.table('id INTEGER PRIMARY KEY, name TEXT NOT NULL');
      const insert = `INSERT INTO ${table} VALUES (?, ?)`;
      await client.execute(insert, [1, 'a']);
      const twice = await expectCode(client.execute(insert, [1, 'b']), 'SQL_CONSTRAINT');
      expect(twice.sqliteCode).toBe('SQLITE_CONSTRAINT_PRIMARYKEY');
      expect(twice.retryable).toBe(false);
      const missing = await expectCode(client.execute(insert, [2, null]), 'SQL_CONSTRAINT');
      expect(missing.sqliteCode).toBe('SQLITE_CONSTRAINT_NOTNULL');
      const syntax = await expectCode(client.execute('SELEKT 1'), 'SQL_ERROR');
      expect(syntax.offset).toBe(0);
      await expectCode(client.execute('INSERT INTO nowhere VALUES (1)'), 'SQL_ERROR');
      await expectCode(client.execute("ATTACH 'x' AS y"), 'SQL_NOT_ALLOWED');
      await expectCode(client.execute(''), 'BAD_REQUEST');
      await expectCode(client.execute('SELECT 1; SELECT 2'), 'SQL_ERROR');
      expect(await client.query(`SELECT * FROM ${table}`)).toEqual([{ id: 1, name: 'a' }]);
    });

    test.each<[string, unknown[], RegExp]>([
      ['BEGIN', [], /txn.*transaction.*migrate/],
      ['savepoint a', [], /txn.*transaction.*migrate/],
      ['SELECT ?, ?', [1], /one value for each parameter/],
      ['SELECT ?1, ?', [1, 2], /\?1, \?2/],
    ])('%s is rejected with a hint', async (statement, params, hint) => {
      const { client } = fixture;
      const refused = { outcome: 'not-applied', hint: expect.stringMatching(hint) };
      const values = params as number[];
      await expect(client.execute(statement, values)).rejects.toMatchObject(refused);
      await expect(client.query(statement, values)).rejects.toMatchObject(refused);
    });

    test('a lone surrogate is rejected with its position, never stored as another character', async () => {
      const { client } = fixture;
      const table = await fixture.table('a');
      const half = 'ab😀'.slice(0, 3);
      const insert = `INSERT INTO ${table} VALUES (?)`;
      const literal = `INSERT INTO ${table} VALUES ('${half}')`;
      const place = ` has half a surrogate pair at ${literal.length - 3}`;
      const calls: readonly (readonly [() => Promise<unknown>, string])[] = [
        [() => client.execute(insert, [half]), 'parameter 1: text has half a surrogate pair at 2'],
        [
          () => client.execute(`INSERT INTO ${table} VALUES (:a)`, { a: half }),
          'parameter a: text has',
        ],
        [() => client.query('SELECT ?, ?', ['😀', half]), 'parameter 2: text has'],
        [
          () => client.txn([{ sql: insert, many: [['a'], [half]] }]),
          'many[1]: parameter 1: text has',
        ],
        [() => client.execute(literal), `the SQL text${place}`],
        [() => client.query(literal), `the SQL text${place}`],
        [
          () => client.txn([{ sql: insert, params: [1] }, { sql: literal }]),
          `the SQL text${place}`,
        ],
        [() => client.batch(literal), `the SQL text${place}`],
        [
          () => client.migrate([{ id: 1e9, name: 'half', sql: literal }]),
          `migration 1000000000${place}`,
        ],
      ];
      for (const [call, message] of calls) {
        const error = await expectCode(call(), 'BAD_REQUEST');
        expect(error).toMatchObject({
          outcome: 'not-applied',
          message: expect.stringContaining(message),
        });
      }
      await client.execute(insert, ['\ufffd😀']);
      expect(await client.query(`SELECT * FROM ${table}`)).toEqual([{ a: '\ufffd😀' }]);
    });

    test('are visible to other clients once acknowledged', async () => {
      const { client, second } = fixture;
      const table = await fixture.table('n');
      for (let n = 0; n < 10; n++) {
        await client.execute(`INSERT INTO ${table} VALUES (?)`, [n]);
        const counted = await second.queryOne(`SELECT count(*) AS n FROM ${table}`);
        expect(counted).toEqual({ n: n + 1 });
      }
    });

    test('a slow write succeeds', async () => {
      const { client } = fixture;
      const table = await fixture.table('n');
      const { rowsAffected } = await client.execute(
        `INSERT INTO ${table} WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 1000)
         SELECT x FROM c`,
        [],
        { slow: true, timeoutMs: 20_000 },
      );
      expect(rowsAffected).toBe(1000);
    });

    test('invalid statement arguments are rejected', async () => {
      const { client } = fixture;
      await expectCode(client.execute(5 as unknown as string), 'BAD_REQUEST');
      await expectCode(client.execute(null as unknown as string), 'BAD_REQUEST');
      await expectCode(client.execute(sql`SELECT ${1}`, [1]), 'BAD_REQUEST');
    });
  });

  describe('batch', () => {
    test('an atomic batch applies all statements or none', async () => {
      const { client } = fixture;
      const table = await fixture.table('n UNIQUE');
      const done = await client.batch(
        `INSERT INTO ${table} VALUES (1); INSERT INTO ${table} VALUES (2) RETURNING n;`,
      );
      expect(done.results).toHaveLength(2);
      expect(done.results[1]).toMatchObject({ rowsAffected: 1, rows: [{ n: 2 }] });
      const failed = await expectCode(
        client.batch(`INSERT INTO ${table} VALUES (3); INSERT INTO ${table} VALUES (1)`),
        'SQL_CONSTRAINT',
      );
      expect(failed.statement).toBe(1);
      expect(await client.query(`SELECT n FROM ${table} ORDER BY n`)).toEqual([{ n: 1 }, { n: 2 }]);
    });

    test.each([
      ['txn', (client, sql) => client.txn(sql.map((one) => ({ sql: one })))],
      ['batch', (client, sql) => client.batch(sql.join(';'))],
      ['batch, not atomic', (client, sql) => client.batch(sql.join(';'), { atomic: false })],
    ] satisfies [string, (client: Client, sql: string[]) => Promise<unknown>][])(
      'a table rebuild with foreign keys off preserves child rows: %s',
      async (_, send) => {
        const { client, second } = fixture;
        const parent = await fixture.table('id INTEGER PRIMARY KEY');
        const child = await fixture.table(`p REFERENCES ${parent} ON DELETE CASCADE`);
        await client.batch(`INSERT INTO ${parent} VALUES (1); INSERT INTO ${child} VALUES (1)`);
        const rebuild = [
          'PRAGMA foreign_keys=OFF',
          `CREATE TABLE new_${parent} (id INTEGER PRIMARY KEY, name)`,
          `INSERT INTO new_${parent} (id) SELECT id FROM ${parent}`,
          `DROP TABLE ${parent}`,
          `ALTER TABLE new_${parent} RENAME TO ${parent}`,
          'PRAGMA foreign_keys=ON',
        ];
        await send(client, rebuild);
        expect(await second.query(`SELECT * FROM ${child}`)).toEqual([{ p: 1 }]);
        await expectCode(client.execute(`INSERT INTO ${child} VALUES (2)`), 'SQL_CONSTRAINT');
        await expectCode(client.execute('PRAGMA foreign_keys=OFF'), 'SQL_NOT_ALLOWED');
        expect(await second.query('PRAGMA foreign_keys')).toEqual([{ foreign_keys: 1 }]);
      },
    );

    test('a non-atomic batch applies each statement independently', async () => {
      const { client } = fixture;
      const table = await fixture.table('n UNIQUE');
      const { results } = await client.batch(
        `INSERT INTO ${table} VALUES (1); INSERT INTO ${table} VALUES (1); INSERT INTO ${table} VALUES (2)`,
        { atomic: false },
      );
      expect(results.map((result) => 'error' in result)).toEqual([false, true, false]);
      const [, failed] = results;
      expect(failed && 'error' in failed && failed.error).toBeInstanceOf(QuorliteError);
      const { code, message } = (failed as { error: QuorliteError }).error;
      expect(JSON.parse(JSON.stringify(failed))).toMatchObject({ error: { code, message } });
      const text = 'SELECT 1; SELEKT 2';
      const [, wrong] = (await client.batch(text, { atomic: false })).results;
      expect(wrong).toMatchObject({ error: { statement: 1, offset: text.indexOf('SELEKT') } });
      expect(await client.query(`SELECT n FROM ${table} ORDER BY n`)).toEqual([{ n: 1 }, { n: 2 }]);
    });
  });

  describe('migrate', () => {
    const migrations = [
      { id: 1, name: 'people', sql: 'CREATE TABLE people (id INTEGER PRIMARY KEY, name TEXT)' },
      { id: 2, name: 'ages', sql: 'ALTER TABLE people ADD COLUMN age INTEGER' },
    ];

    test('applies each new migration once', async () => {
      const { client } = fixture;
      const first = await client.migrate(migrations);
      expect(first.applied.map(({ id }) => id)).toEqual([1, 2]);
      expect(first.current).toBe(2);
      expect(await client.migrate(migrations)).toEqual({ applied: [], current: 2 });
    });

    test('a changed migration is rejected', async () => {
      const changed = [{ ...migrations[0]!, sql: 'CREATE TABLE others (id)' }];
      await expectCode(fixture.client.migrate(changed), 'MIGRATION_MISMATCH');
    });
  });

  describe('malformed arguments are rejected instead of misread', () => {
    test.each<[string, (client: ClientFixture['client']) => Promise<unknown>]>([
      ['an expectation', ({ txn }) => txn([{ sql: 'SELECT 1', expect: { row: 2 } as object }])],
      ['an expected count', ({ txn }) => txn([{ sql: 'SELECT 1', expect: { rows: -1 } }])],
      ['a guard', ({ txn }) => txn([{ sql: 'SELECT 1' }], { guard: { index: -1, tables: ['t'] } })],
      ['a guard of nothing', ({ txn }) => txn([{ sql: 'SELECT 1' }], { guard: {} as never })],
      ['a batch', ({ batch }) => batch(undefined as never)],
      ['the id of a migration', ({ migrate }) => migrate([{ id: 1.5, name: 'a', sql: '' }])],
      ['a migration', ({ migrate }) => migrate([{ id: 1 } as never])],
      ['a setting', ({ settings }) => settings.set({ resultRows: '5' as never })],
      ['integers', ({ query }) => query('SELECT 1', [], { integers: 'big' as never })],
    ])('%s', async (_what, call) => {
      await expectCode(call(fixture.client), 'BAD_REQUEST');
    });
  });

  describe('settings', () => {
    test('are read and changed', async () => {
      const { client, second } = fixture;
      const before = await client.settings.get();
      expect(before['resultRows']).toBeGreaterThan(0);
      const changed = await client.settings.set({ resultRows: 50_000 });
      expect(changed['resultRows']).toBe(50_000);
      expect((await second.settings.get())['sessionWindow']).toBe(before['sessionWindow']);
      await client.settings.set({ resultRows: before['resultRows']! });
    });

    test.each([{ noSuchSetting: 1 }, { resultRows: -1 }])('%j is refused', async (patch) => {
      await expectCode(fixture.client.settings.set(patch as never), 'BAD_REQUEST');
    });
  });
}
