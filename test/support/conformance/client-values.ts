/** Client suite: every value type, as a parameter and as a result. */
import { describe, expect, test } from 'vitest';
import type { IntegerMode } from '../../../src/client/contract.ts';
import { real } from '../../../src/client/real.ts';
import { sql } from '../../../src/client/sql.ts';
import { toDate } from '../../../src/client/to-date.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import type { Params, SqlInput, SqlValue } from '../../../src/wire/value.ts';
import { toVector } from '../../../src/wire/vector-value.ts';
import type { ClientFixture } from './client.ts';
import { collect, expectCode } from './client-support.ts';

const BYTES = new Uint8Array([9, 8, 7, 6]);

const VALUES: readonly (readonly [
  name: string,
  input: SqlInput,
  type: string,
  output: SqlValue,
])[] = [
  ['null', null, 'null', null],
  ['zero', 0, 'integer', 0],
  ['a negative integer', -42, 'integer', -42],
  ['the largest safe integer', 2 ** 53 - 1, 'integer', 2 ** 53 - 1],
  ['the smallest safe integer', -(2 ** 53 - 1), 'integer', -(2 ** 53 - 1)],
  ['the largest integer', 2n ** 63n - 1n, 'integer', 2n ** 63n - 1n],
  ['the smallest integer', -(2n ** 63n), 'integer', -(2n ** 63n)],
  ['a small bigint', 7n, 'integer', 7],
  ['a fraction', 0.1, 'real', 0.1],
  ['a huge number', 1e300, 'real', 1e300],
  ['a whole REAL', real(5), 'real', 5],
  ['a REAL with a fraction', real(0.5), 'real', 0.5],
  ['a REAL beyond 2^53', 2 ** 60, 'real', 2 ** 60],
  ['infinity', Number.POSITIVE_INFINITY, 'real', Number.POSITIVE_INFINITY],
  ['text', 'žluťoučký 🐎', 'text', 'žluťoučký 🐎'],
  ['empty text', '', 'text', ''],
  ['text with a NUL', 'a\0b', 'text', 'a\0b'],
  ['text behind a byte-order mark', '\ufeffabc', 'text', '\ufeffabc'],
  ['long text', 'x'.repeat(100_000), 'text', 'x'.repeat(100_000)],
  ['bytes', new Uint8Array([0, 255, 1]), 'blob', new Uint8Array([0, 255, 1])],
  ['no bytes', new Uint8Array(0), 'blob', new Uint8Array(0)],
  ['an ArrayBuffer', new Uint8Array([1, 2]).buffer, 'blob', new Uint8Array([1, 2])],
  ['a DataView', new DataView(BYTES.buffer, 1, 2), 'blob', new Uint8Array([8, 7])],
  ['wide elements', new Uint16Array([513]), 'blob', new Uint8Array([1, 2])],
  ['a part of a buffer', BYTES.subarray(2), 'blob', new Uint8Array([7, 6])],
  ['true', true, 'integer', 1],
  ['false', false, 'integer', 0],
  ['a date', new Date(1_700_000_000_123), 'text', '2023-11-14 22:13:20.123'],
  ['a date of a whole second', new Date(1_700_000_000_000), 'text', '2023-11-14 22:13:20'],
];

export function testClientValues(fixture: ClientFixture): void {
  describe('values', () => {
    test.each(VALUES)('%s', async (_name, input, type, output) => {
      const { client } = fixture;
      const table = await fixture.table('v');
      const written = await client.execute<{ t: string; v: SqlValue }>(
        `INSERT INTO ${table} VALUES (?) RETURNING typeof(v) AS t, v`,
        [input],
      );
      expect(written.rows).toEqual([{ t: type, v: output }]);
      const read = await client.query(`SELECT typeof(v) AS t, v, ? AS p FROM ${table}`, [input]);
      expect(read).toEqual([{ t: type, v: output, p: output }]);
    });

    test('a Float32Array binds as a vector in every kind of call, and toVector decodes it', async () => {
      const { client } = fixture;
      const table = await fixture.table('v F32_BLOB(2)');
      const vector = Float32Array.of(9, 0.1, -2, 9).subarray(1, 3);
      const insert = `INSERT INTO ${table} VALUES (?)`;
      await client.execute(sql`INSERT INTO ${sql.raw(table)} VALUES (${vector})`);
      await client.txn([{ sql: insert, many: [[vector]] }]);
      await client.execute(`INSERT INTO ${table} VALUES (:v)`, { v: vector });
      await client.transaction(async (tx) => tx.execute(insert, [vector]));

      const read = `SELECT v FROM ${table} WHERE v = ?`;
      const decode = { F32_BLOB: toVector };
      const decoded = Array(4).fill({ v: Float32Array.of(0.1, -2) });
      expect(await client.query(read, [vector], { decode })).toEqual(decoded);
      expect(await collect(client.stream(read, [vector], { decode }))).toEqual(decoded);
      const cached = (given: Float32Array) => client.query(read, [given], { decode, cache: true });
      expect([await cached(vector), await cached(Float32Array.of(1, 2))]).toEqual([decoded, []]);
      // Programs rely on bytes without that decoder, and on a buffer that holds nothing else.
      const [bytes] = await client.queryColumn<Uint8Array>(read, [vector], { decode: true });
      expect(bytes).toBeInstanceOf(Uint8Array);
      expect(new Float32Array(bytes!.buffer)).toEqual(Float32Array.of(0.1, -2));
    });

    test('−0 binds as REAL', async () => {
      const { t, v } = await fixture.client.queryOne<{ t: string; v: number }>(
        'SELECT typeof(?1) AS t, ?1 AS v',
        [-0],
      );
      expect(t).toBe('real');
      expect(Object.is(v, -0)).toBe(true);
    });

    test("dates compare correctly with SQLite's timestamps", async () => {
      const { client } = fixture;
      const table = await fixture.table('at DEFAULT CURRENT_TIMESTAMP, note');
      const now = await client.execute<{ at: string }>(
        `INSERT INTO ${table} (note) VALUES ('now') RETURNING at`,
      );
      const before = new Date(toDate(now.rows[0]!.at).getTime() - 60_000);
      const after = new Date(before.getTime() + 3_600_000);
      const { rows } = await client.execute<{ at: string }>(
        `INSERT INTO ${table} VALUES (datetime(?), 'sqlite') RETURNING at`,
        [before],
      );
      expect(toDate(rows[0]!.at)).toEqual(before);
      await client.txn([{ sql: `INSERT INTO ${table} VALUES (?, ?)`, many: [[after, 'after']] }]);

      const notes = `SELECT note FROM ${table} WHERE`;
      const list = async (where: string, params: Params): Promise<unknown[]> =>
        (await client.query(`${notes} ${where} ORDER BY at`, params)).map(({ note }) => note);
      expect(await list('at > ?', [before])).toEqual(['now', 'after']);
      expect(await list('at >= ?', [before])).toEqual(['sqlite', 'now', 'after']);
      expect(await list('at < :end', { end: after })).toEqual(['sqlite', 'now']);
      expect(await list('at = datetime(?)', [after])).toEqual(['after']);
      const between = sql`SELECT note FROM ${sql.raw(table)} WHERE at BETWEEN ${before} AND ${after}`;
      expect(await client.query(between)).toHaveLength(3);
    });

    test('real() binds a whole number as REAL in every kind of call', async () => {
      const { client } = fixture;
      const half = 'SELECT ? / 2 AS half';
      expect(await client.query(half, [5])).toEqual([{ half: 2 }]);
      expect(await client.query(half, [real(5)])).toEqual([{ half: 2.5 }]);
      expect(await client.query('SELECT :n / 2 AS half', { n: real(5) })).toEqual([{ half: 2.5 }]);
      const results = await client.txn([
        { sql: half, params: [real(7)] },
        { sql: half, many: [[real(1)], [1]] },
        sql`SELECT ${real(3)} / 2 AS half`,
      ]);
      const halves = results.map(({ rows }) => rows.map((row) => row['half']));
      expect(halves).toEqual([[3.5], [0.5, 0], [1.5]]);
    });

    describe.each<[string, unknown, RegExp]>([
      ['a REAL that is none', { $real: '5' }, /an object is not a valid SQL value/],
      ['NaN', Number.NaN, /NaN is not a valid SQL value/],
      ['undefined', undefined, /undefined is not a valid SQL value: pass null/],
      ['an object', { a: 1 }, /an object is not a valid SQL value: pass null, .* or bytes/],
      ['an instance', new Map(), /an object of class Map is not a valid SQL value/],
      ['an array', [1], /an array is not a valid SQL value/],
      ['a function', () => 1, /a function is not a valid SQL value/],
      ['a symbol', Symbol('s'), /a symbol is not a valid SQL value/],
      ['an invalid date', new Date(Number.NaN), /invalid Date/],
      ['an integer beyond 64 bits', 2n ** 63n, /exceeds 64 bits/],
    ])('%s is rejected', (_name, value, what) => {
      const positional = ['a', value as SqlInput];
      const named = { a: 'a', b: value as SqlInput };

      async function expectRefused(call: Promise<unknown>, where: RegExp): Promise<QuorliteError> {
        const error = await expectCode(call, 'BAD_REQUEST');
        expect(error.message).toMatch(what);
        expect(error.message).toMatch(where);
        return error;
      }

      test('as a positional or named parameter, in reads and writes', async () => {
        const { client } = fixture;
        const insert = `INSERT INTO ${await fixture.table('a, b')} VALUES`;
        await expectRefused(client.execute(`${insert} (?, ?)`, positional), /^parameter 2: /);
        await expectRefused(client.execute(`${insert} (:a, :b)`, named), /^parameter b: /);
        await expectRefused(client.query('SELECT ?, ?', positional), /^parameter 2: /);
        await expectRefused(client.query('SELECT :a, :b', named), /^parameter b: /);
        await expectRefused(collect(client.stream('SELECT ?, ?', positional)), /^parameter 2: /);
        const inside = client.transaction(async (tx) => tx.query('SELECT ?, ?', positional));
        await expectRefused(inside, /^parameter 2: /);
      });

      test('in a transaction, and the error names the statement', async () => {
        const { client } = fixture;
        const table = await fixture.table('a, b');
        const first = { sql: `INSERT INTO ${table} VALUES (1, 1)` };
        const sql = `INSERT INTO ${table} VALUES (?, ?)`;
        const alone = client.txn([first, { sql, params: positional }]);
        expect((await expectRefused(alone, /^parameter 2: /)).statement).toBe(1);
        const many = client.txn([first, { sql, many: [['a', 'b'], positional] }]);
        expect((await expectRefused(many, /^many\[1\]: parameter 2: /)).statement).toBe(1);
        const unawaited = client.transaction(async (tx) => void tx.execute(sql, positional));
        await expectRefused(unawaited, /^parameter 2: /);
        expect(await client.query(`SELECT * FROM ${table}`)).toEqual([]);
      });
    });

    test('a hole in an array is refused, not NULL', async () => {
      const holes = new Array<SqlInput>(1);
      const error = await expectCode(fixture.client.query('SELECT ?', holes), 'BAD_REQUEST');
      expect(error.message).toMatch(/^parameter 1: undefined/);
    });

    test('parameters that are neither an array nor an object are refused', async () => {
      for (const params of [5, 'a', null] as unknown as SqlInput[][]) {
        const read = await expectCode(fixture.client.query('SELECT ?', params), 'BAD_REQUEST');
        const write = await expectCode(fixture.client.execute('SELECT ?', params), 'BAD_REQUEST');
        expect([read.message, write.message]).toEqual(Array(2).fill(read.message));
        expect(read.message).toContain('[value]');
      }
    });

    test('named parameters, with and without their prefix', async () => {
      const { client } = fixture;
      const row = { a: 1, b: 'two', c: null };
      expect(
        await client.queryOne('SELECT :a AS a, @b AS b, $c AS c', { a: 1, '@b': 'two', c: null }),
      ).toEqual(row);
      expect(
        await client.queryOne('SELECT :a AS a, @b AS b, $c AS c', { ':a': 1, b: 'two', $c: null }),
      ).toEqual(row);
    });

    test('numbered parameters', async () => {
      const row = await fixture.client.queryOne('SELECT ?2 AS a, ?1 AS b', ['x', 'y']);
      expect(row).toEqual({ a: 'y', b: 'x' });
    });

    test.each<[string, SqlInput[]]>([
      ['too few', [1]],
      ['too many', [1, 2, 3]],
    ])('%s parameters are refused', async (_name, params) => {
      const { client } = fixture;
      await expectCode(client.query('SELECT ?, ?', params), 'BAD_REQUEST');
      const table = await fixture.table('a, b');
      await expectCode(client.execute(`INSERT INTO ${table} VALUES (?, ?)`, params), 'BAD_REQUEST');
    });

    test.each<[IntegerMode, SqlValue[]]>([
      ['auto', [1, 2n ** 62n, 1.5]],
      ['number', [1, 2 ** 62, 1.5]],
      ['bigint', [1n, 2n ** 62n, 1.5]],
    ])('integers: %s', async (integers, values) => {
      const { client } = fixture;
      const statement = 'SELECT 1 AS a, 4611686018427387904 AS b, 1.5 AS c';
      const [a, b, c] = values;
      expect(await client.query(statement, [], { integers })).toEqual([{ a, b, c }]);
      const { rows } = await client.queryRaw(statement, [], { integers });
      expect(rows).toEqual([values]);
    });

    test('mutating parameters after the call has no effect', async () => {
      const { client } = fixture;
      const table = await fixture.table('v');
      const params = [1];
      const write = client.execute(`INSERT INTO ${table} VALUES (?)`, params);
      params[0] = 2;
      await write;
      expect(await client.query(`SELECT v FROM ${table}`)).toEqual([{ v: 1 }]);
      const named = { bytes: Uint8Array.of(1) };
      const reads = [
        client.queryValue('SELECT ?', params),
        client.queryValue('SELECT hex(:bytes)', named),
      ];
      params[0] = 3;
      named.bytes[0] = 3;
      expect(await Promise.all(reads)).toEqual([2, '01']);
    });

    test('a callback keeps the parameters of each call', async () => {
      const { client } = fixture;
      const table = await fixture.table('v');
      const bytes = Uint8Array.of(0);
      const params = Object.assign(Object.create(null), { bytes: bytes.buffer });
      const rows = await client.transaction(async (tx) => {
        const reads = [1, 2].map((n) => {
          bytes[0] = n;
          const read = tx.queryOne('SELECT hex(:bytes) AS v', params);
          tx.execute(`INSERT INTO ${table} VALUES (hex(:bytes))`, params);
          return read;
        });
        bytes[0] = 3;
        return Promise.all(reads);
      });
      expect(rows).toEqual([{ v: '01' }, { v: '02' }]);
      expect(await client.query(`SELECT v FROM ${table} ORDER BY rowid`)).toEqual(rows);
    });
  });
}
