/** Every column type of Drizzle 0.45 and 1.0 in every position, compared with Drizzle's libSQL driver. */
import { createClient } from '@libsql/client';
import * as orm0 from 'drizzle-orm';
import * as libsql0 from 'drizzle-orm/libsql/driver-core';
import * as core0 from 'drizzle-orm/sqlite-core';
import * as orm1 from 'drizzle-orm-1';
import * as libsql1 from 'drizzle-orm-1/libsql/driver-core';
import * as core1 from 'drizzle-orm-1/sqlite-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { real } from '../../../../src/client/real.ts';
import * as driver0 from '../../../../src/exports/drizzle.ts';
import * as driver1 from '../../../../src/exports/drizzle-v1.ts';
import { nextRows } from '../../../support/live.ts';
import { useClients } from './node.ts';
import {
  type Case,
  differences,
  FAILS,
  type Outcomes,
  outcomesOf,
  REFUSED,
  storedForm,
} from './outcomes.ts';

// biome-ignore lint/suspicious/noExplicitAny: the cases run on two versions, and on columns of every type
type Any = any;

const VERSIONS: Any[] = [
  {
    name: '0.45',
    orm: orm0,
    core: core0,
    driver: driver0,
    libsql: libsql0,
    optionsFor: (t: Any) => ({
      schema: {
        t,
        ofT: orm0.relations(t, ({ one }) => ({
          self: one(t, { fields: [t.id], references: [t.id] }),
        })),
      },
    }),
    filter: (t: Any, value: unknown) => orm0.lt(t.v, value),
    // These fail with every driver.
    unsupported: {
      buffer: ['relation'],
      'JSON blob': ['relation'],
      'bigint blob': ['relation'],
      'numeric bigint': ['subquery'],
    },
  },
  {
    name: '1.0',
    orm: orm1,
    core: core1,
    driver: driver1,
    libsql: libsql1,
    optionsFor: (t: Any) => ({
      relations: orm1.defineRelations({ t }, (r: Any) => ({
        t: { self: r.one.t({ from: r.t.id, to: r.t.id }) },
      })),
    }),
    filter: (_: Any, value: unknown) => ({ v: { lt: value } }),
    unsupported: {},
  },
];

const DATES = ['1969-12-31T23:59:58Z', '2027-01-05T12:00:01.234Z', '2027-01-05T12:00:02Z'].map(
  (text) => new Date(text),
);

/** The table holds the first value, the last one and NULL. The cases use the second value. */
const TYPES: { [name: string]: (core: Any) => [column: unknown, values: unknown[]] } = {
  integer: (core) => [core.integer(), [-7, 42, 2 ** 40]],
  boolean: (core) => [core.integer({ mode: 'boolean' }), [false, true, true]],
  timestamp: (core) => [core.integer({ mode: 'timestamp' }), DATES],
  timestamp_ms: (core) => [core.integer({ mode: 'timestamp_ms' }), DATES],
  real: (core) => [core.real(), [-0.5, 2, 1e100]],
  text: (core) => [core.text(), ['', '42', 'é😀']],
  'JSON text': (core) => [core.text({ mode: 'json' }), [[1], { a: 1.5 }, { b: null }]],
  'JSON string': (core) => [core.text({ mode: 'json' }), ['a', 'b', 'c']],
  buffer: (core) => [core.blob({ mode: 'buffer' }), [[], [0, 255], [1]].map((b) => Buffer.from(b))],
  'JSON blob': (core) => [core.blob({ mode: 'json' }), [['é'], { a: 1 }, { b: true }]],
  'bigint blob': (core) => [core.blob({ mode: 'bigint' }), [-1n, 2n, 3n ** 50n]],
  numeric: (core) => [core.numeric(), ['-1.5', '42', '100']],
  'numeric number': (core) => [core.numeric({ mode: 'number' }), [-1.5, 42, 100]],
  'numeric bigint': (core) => [core.numeric({ mode: 'bigint' }), [-1n, 2n ** 60n, 2n ** 60n + 1n]],
  'custom date': (core) => [
    core.customType({
      dataType: () => 'text',
      toDriver: (date: Date) => date.toISOString(),
      fromDriver: (text: string) => new Date(text),
    })(),
    DATES,
  ],
};

type Positions = { [name: string]: (db: Any) => Any };

/** The positions in which Drizzle passes a value through its column's encoder. */
function encodedPositions({ orm, filter }: Any, t: Any, value: unknown): Positions {
  const { sql, lt, gt, eq, between, inArray, min, max, sum, avg, countDistinct } = orm;
  const ids = (db: Any, where: unknown) => db.select({ id: t.id }).from(t).where(where);
  const param = sql.param(value, t.v);
  const placeholder = sql.placeholder('value');
  return {
    select: (db) => db.select().from(t),
    lt: (db) => ids(db, lt(t.v, value)),
    eq: (db) => ids(db, eq(t.v, value)),
    between: (db) => ids(db, between(t.v, value, value)),
    inArray: (db) => ids(db, inArray(t.v, [value])),
    'sql.param in a template': (db) => ids(db, sql`${t.v} < ${param}`),
    'sql.param in having': (db) =>
      ids(db, undefined)
        .groupBy(t.id)
        .having(gt(max(t.v), param)),
    'prepared sql.param': (db) => ids(db, lt(t.v, sql.param(placeholder, t.v))),
    'min and max': (db) => db.select({ min: min(t.v), max: max(t.v) }).from(t),
    'sum and avg': (db) => db.select({ s: sum(t.v), a: avg(t.v), n: countDistinct(t.v) }).from(t),
    mapWith: (db) => db.select({ v: sql`coalesce(${t.v}, ${param})`.mapWith(t.v) }).from(t),
    subquery: (db) => db.select().from(db.select().from(t).as('inner')),
    union: (db) => db.select().from(t).union(db.select().from(t)),
    findMany: (db) => db.query.t.findMany({ where: filter(t, value) }),
    relation: (db) => db.query.t.findMany({ with: { self: true } }),
    'write: insert': (db) => db.insert(t).values({ id: 4, v: value }).returning(),
    'write: prepared insert': (db) => db.insert(t).values({ id: 4, v: placeholder }).returning(),
    'write: set': (db) => db.update(t).set({ v: value }).returning({ v: t.v }),
    'write: prepared set': (db) => db.update(t).set({ v: placeholder }).returning(),
    'write: upsert': (db) =>
      db
        .insert(t)
        .values({ id: 1 })
        .onConflictDoUpdate({ target: t.id, set: { v: value } })
        .returning(),
    'write: delete': (db) => db.delete(t).where(lt(t.v, value)).returning(),
  };
}

/** The positions in which Drizzle passes a value to the driver as it is. */
function plainPositions({ orm }: Any, t: Any, value: unknown): Positions {
  const { sql, lt, gt, max } = orm;
  const ids = (db: Any, where: unknown) => db.select({ id: t.id }).from(t).where(where);
  const placeholder = sql.placeholder('value');
  return {
    'prepared lt': (db) => ids(db, lt(t.v, placeholder)),
    template: (db) => ids(db, sql`${t.v} > ${value}`),
    coalesce: (db) => ids(db, lt(sql`coalesce(${t.v}, ${t.v})`, value)),
    having: (db) =>
      ids(db, undefined)
        .groupBy(t.id)
        .having(gt(max(t.v), value)),
    arithmetic: (db) => ids(db, sql`${t.v} - ${value} > 0`),
    raw: (db) => db.all(sql`SELECT 'row ' || id AS name FROM t WHERE v < ${value}`),
    'write: template in values': (db) =>
      db
        .insert(t)
        .values({ id: 4, v: sql`${value}` })
        .returning({ id: t.id }),
    'write: template in set': (db) =>
      db
        .update(t)
        .set({ v: sql`${value}` })
        .returning({ id: t.id }),
    'write: arithmetic in set': (db) =>
      db
        .update(t)
        .set({ v: sql`${t.v} + ${value}` })
        .returning({ id: t.id }),
    'write: template in returning': (db) =>
      db
        .update(t)
        .set({ v: t.v })
        .returning({ less: sql`${t.v} < ${value}`.mapWith(Number) }),
    'write: prepared delete': (db) => db.delete(t).where(lt(t.v, placeholder)).returning(),
  };
}

function casesOf(positions: Positions, value: unknown): Case<Any>[] {
  return Object.entries(positions).map(([name, build]) => ({
    name,
    writes: name.startsWith('write'),
    run: name.includes('prepared') ? (db) => build(db).prepare().execute({ value }) : build,
  }));
}

const clients = useClients();

describe.each(VERSIONS)('Drizzle $name', (version) => {
  const { orm, core, driver, libsql, optionsFor } = version;
  const { sql } = orm;

  async function prepare(type: string) {
    const [column, [first, value, last]] = TYPES[type]!(core);
    // This id is a number in either intMode.
    const t = core.sqliteTable('t', { id: core.numeric({ mode: 'number' }), v: column });
    // Otherwise libSQL cannot read an integer beyond 2^53.
    const intMode = type === 'numeric bigint' ? 'bigint' : 'number';
    const file = createClient({ url: ':memory:', intMode });
    onTestFinished(() => file.close());
    const options = optionsFor(t);
    const theirs = libsql.construct(file, options);
    const embedded = driver.drizzle(clients.embedded, options);
    const remote = driver.drizzle(clients.remote, options);
    const rows = [first, last, null].map((v, i) => ({ id: i + 1, v }));
    const reset = (db: Any) => db.batch([db.delete(t), db.insert(t).values(rows)]);
    for (const db of [theirs, embedded]) {
      await db.run('DROP TABLE IF EXISTS t');
      await db.run(`CREATE TABLE t (id INTEGER PRIMARY KEY, v ${t.v.getSQLType()})`);
      await reset(db);
    }
    return { t, value, theirs, embedded, remote, reset };
  }

  test.each(Object.keys(TYPES))('%s', async (type) => {
    const { t, value, theirs, embedded, remote, reset } = await prepare(type);
    const encoded = casesOf(encodedPositions(version, t, value), value);
    const plain = casesOf(plainPositions(version, t, value), value);
    const cases = [...encoded, ...plain];
    function record(db: Any, run: (one: Case<Any>) => Any, some = cases): Promise<Outcomes> {
      const stored = () => db.all(`SELECT ${storedForm('v')} AS v FROM t`);
      return outcomesOf(some, { run, stored, reset: () => reset(db) }, /sql\.param\(date, column/);
    }

    const expected = await record(theirs, (one) => one.run(theirs));
    expect(expected['lt']).toBe('[ { id: 1 } ]');
    const failing = encoded.map(({ name }) => name).filter((name) => expected[name] === FAILS);
    expect(failing).toEqual(version.unsupported[type] ?? []);
    // libSQL binds milliseconds, which is wrong for a column of seconds or strings.
    if (value instanceof Date) for (const { name } of plain) expected[name] = REFUSED;

    const unprepared = cases.filter(({ name }) => !name.includes('prepared'));
    const inBatch = async (one: Case<Any>) => (await remote.batch([one.run(remote)]))[0];
    const inTransaction = (one: Case<Any>) => embedded.transaction(one.run);
    expect(differences(await record(remote, (one) => one.run(remote)), expected)).toEqual({});
    expect(differences(await record(embedded, inBatch, unprepared), expected)).toEqual({});
    expect(differences(await record(embedded, inTransaction), expected)).toEqual({});
  });

  test('a whole number binds as INTEGER, and real() divides as libSQL does', async () => {
    const { t, theirs, remote } = await prepare('integer');
    const half = (db: Any, two: unknown) =>
      db
        .select({ n: sql`${t.v} / ${two}` })
        .from(t)
        .get();
    expect(await half(remote, 2)).toEqual({ n: -3 });
    expect(await half(remote, real(2))).toEqual(await half(theirs, 2));
  });

  test('a live query refuses a Date without its column', async () => {
    const { t, value, remote } = await prepare('timestamp');
    const before = (date: unknown) =>
      clients.remote.live(remote.select({ id: t.id }).from(t).where(sql`${t.v} < ${date}`));
    await expect(async () => nextRows(before(value))).rejects.toThrow('sql.param(date, column)');
    const live = before(sql.param(value, t.v));
    expect([...(await nextRows(live))]).toEqual([{ id: 1 }]);
    await live.return();
  });

  test('a refused Date is a SqliteError, and its batch writes nothing', async () => {
    const { t, value, remote } = await prepare('timestamp');
    const query = () => remote.delete(t).where(sql`${t.id} > ${0} AND ${t.v} < ${value}`);
    const refusal = {
      name: 'SqliteError',
      code: 'BAD_REQUEST',
      outcome: 'not-applied',
      message: expect.stringContaining('parameter 2 is a Date'),
    };
    await expect(query().execute()).rejects.toMatchObject({ cause: refusal });
    await expect(remote.batch([remote.delete(t), query()])).rejects.toMatchObject(refusal);
    expect(await remote.$count(t)).toBe(3);
  });
});
