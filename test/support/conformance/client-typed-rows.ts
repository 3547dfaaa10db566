/** Rows decoded by declared type, single values and columns, and statements that may or may not write. */
import { describe, expect, test } from 'vitest';
import { withDecoding } from '../../../src/client/with-decoding.ts';
import type { ClientFixture } from './client.ts';
import { collect, expectCode, failure } from './client-support.ts';

const COLUMNS = 'at timestamp(3), day DATE, tags JSON, done BOOLEAN, id UUID, note TEXT';
const VALUES = `'2026-05-01 12:00:00.250', '2026-05-01', '{"a":[1]}', TRUE, x'00112233445566778899aabbccddeeff', '[1]'`;
const ROW = {
  at: new Date('2026-05-01T12:00:00.250Z'),
  day: new Date('2026-05-01T00:00:00Z'),
  tags: { a: [1] },
  done: true,
  id: '00112233-4455-6677-8899-aabbccddeeff',
  note: '[1]',
};

export function testClientTypedRows(fixture: ClientFixture): void {
  describe('typed rows', () => {
    test('every call that returns objects decodes them', async () => {
      const db = withDecoding(fixture.client);
      const table = await fixture.table(COLUMNS);
      const insert = `INSERT INTO ${table} VALUES (${VALUES}) RETURNING *`;
      const select = `SELECT * FROM ${table} LIMIT 1`;
      expect((await db.execute(insert)).rows).toEqual([ROW]);
      expect((await db.txn([{ sql: insert }]))[0]!.rows).toEqual([ROW]);
      expect((await db.batch(insert)).results).toMatchObject([{ rows: [ROW] }]);
      expect((await db.run(insert)).rows).toEqual([ROW]);
      expect((await db.run(select)).rows).toEqual([ROW]);
      expect(await db.query(select, [], { integers: 'bigint' })).toEqual([ROW]);
      expect(await db.queryOne(select, [], { cache: true })).toEqual(ROW);
      expect(await db.queryOptional(select, [], { cache: true })).toEqual(ROW);
      expect(await db.queryValue(select)).toEqual(ROW.at);
      expect(await db.queryColumn(select)).toEqual([ROW.at]);
      expect(await collect(db.stream(select))).toEqual([ROW]);
      expect(await db.transaction((tx) => tx.query(select))).toEqual([ROW]);
      const live = db.live(select);
      expect((await live.next()).value).toEqual([ROW]);
      await live.return();
    });

    test('arrays, expressions, NULL and other clients stay as stored', async () => {
      const db = withDecoding(fixture.client);
      const table = await fixture.table('done BOOL, n JSON');
      await db.execute(`INSERT INTO ${table} VALUES (0, '1.5'), (NULL, NULL)`);
      const select = `SELECT done, done + 0 AS sum, n FROM ${table}`;
      expect(await db.query(select)).toEqual([
        { done: false, sum: 0, n: 1.5 },
        { done: null, sum: null, n: null },
      ]);
      expect((await db.run(select, [], { format: 'arrays' })).rows[0]).toEqual([0, 0, 1.5]);
      expect(await db.queryColumn(select, [], { decode: false })).toEqual([0, null]);
      expect(await fixture.client.queryColumn(select)).toEqual([0, null]);
    });

    test.each([
      ['DATETIME', '1700000000'],
      ['DATE', "'soon'"],
      ['JSON', "'{'"],
      ['JSON', "x'01'"],
      ['BOOLEAN', "'false'"],
      ['UUID', "x'01'"],
    ])(
      'a %s column that holds %s is rejected, unless a custom decoder accepts it',
      async (type, value) => {
        const db = withDecoding(fixture.client);
        const table = await fixture.table(`v ${type}`);
        const refused = { code: 'BAD_REQUEST', message: `cannot decode column "v" as ${type}` };
        const written = db.execute(`INSERT INTO ${table} VALUES (${value}) RETURNING v`);
        expect(await failure(written)).toMatchObject({ ...refused, outcome: 'applied' });
        const select = `SELECT v FROM ${table}`;
        expect(await failure(db.query(select))).toMatchObject({
          ...refused,
          outcome: 'not-applied',
        });
        expect(await db.queryValue(select, [], { decode: { [type]: () => 'mine' } })).toBe('mine');
      },
    );

    test('queryValue requires exactly one row', async () => {
      const { client } = fixture;
      expect(await client.queryValue('SELECT ? AS a, 2 AS a', [null])).toBe(null);
      await expectCode(client.queryValue('SELECT 1 WHERE 0'), 'NO_ROWS');
      await expectCode(client.queryValue('VALUES (1), (2)'), 'TOO_MANY_ROWS');
      expect(await client.queryColumn('SELECT 1 WHERE 0')).toEqual([]);
    });

    test.each([
      ['-- INSERT\n/* a */ /* b */ select * FROM $', false, 0],
      ['WITH n AS (SELECT 1) SELECT * FROM n', false, 0],
      ['EXPLAIN INSERT INTO $ VALUES (1)', false, 0],
      ['PRAGMA table_info($)', false, 0],
      ['PRAGMA user_version = 0', true, 0],
      ['/* a */ INSERT INTO $ /* b */ SELECT 1', true, 1],
      ['WITH n AS (SELECT 1) INSERT INTO $ SELECT * FROM n', true, 1],
    ])('run: %s', async (text, wrote, rowsAffected) => {
      const { client } = fixture;
      const table = await fixture.table('v');
      expect(await client.run(text.replace('$', table))).toMatchObject({ wrote, rowsAffected });
      expect(await client.queryValue(`SELECT count(*) FROM ${table}`)).toBe(rowsAffected);
    });
  });
}
