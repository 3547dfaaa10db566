/** The cases of `kysely.test.ts`. `kysely-reference.ts` runs them on better-sqlite3. */
import { CompiledQuery, type Kysely, sql } from 'kysely';
import { type Case, type Outcomes, outcomesOf, storedForm } from './outcomes.ts';

// biome-ignore lint/suspicious/noExplicitAny: the column holds values of every type
export type Db = Kysely<{ t: { id: number; v: any } }>;

const NOON = new Date('2027-01-05T12:00:00Z');

/** The table holds the two literals and NULL. The cases use the value. */
export const TYPES: { [name: string]: [type: string, string, string, value: unknown] } = {
  integer: ['INTEGER', '-7', '100', 42],
  fraction: ['REAL', '-0.5', '1e100', 1.5],
  'whole real': ['REAL', '-0.5', '2.5', 2],
  infinity: ['REAL', '-0.5', '9e999', Infinity],
  bigint: ['INTEGER', '-7', `${2n ** 60n + 1n}`, 2n ** 60n],
  'bigint beyond 64 bits': ['INTEGER', '-7', '100', 2n ** 63n],
  decimal: ['NUMERIC', '-1.5', '100', '42.50'],
  text: ['TEXT', "''", "'é😀'", '42'],
  bytes: ['BLOB', "x''", "x'01'", Buffer.from([0, 255])],
  null: ['INTEGER', '-7', '100', null],
  object: ['TEXT', "'[]'", "'{}'", { a: 1 }],
  one: ['BOOLEAN', '0', '1', 1],
  boolean: ['BOOLEAN', '0', '1', true],
  'date in milliseconds': ['INTEGER', `${+NOON - 1}`, `${+NOON + 1}`, NOON],
  'date in ISO 8601': ['DATE', "'2027-01-05T11:00:00.000Z'", "'2027-01-05T13:00:00.000Z'", NOON],
};

async function streamed(rows: AsyncIterable<unknown>): Promise<unknown[]> {
  const all = [];
  for await (const row of rows) all.push(row);
  return all;
}

function positions(value: unknown): { [name: string]: Case<Db>['run'] } {
  const rows = (db: Db) => db.selectFrom('t').selectAll();
  return {
    less: (db) => rows(db).where('v', '<', value).execute(),
    in: (db) => rows(db).where('v', 'not in', [value]).execute(),
    between: (db) =>
      rows(db)
        .where((eb) => eb.between('v', -1000, value))
        .execute(),
    template: (db) => rows(db).where(sql<boolean>`v > ${value}`).execute(),
    coalesce: (db) =>
      rows(db)
        .where((eb) => eb(eb.fn.coalesce('v', eb.val(value)), 'is', 'v'))
        .execute(),
    having: (db) =>
      rows(db)
        .groupBy('id')
        .having((eb) => eb.fn.max('v'), '>', value)
        .execute(),
    aggregates: (db) =>
      db
        .selectFrom('t')
        .select(({ fn }) => [fn.min('v').as('min'), fn.sum('v').as('sum'), fn.avg('v').as('avg')])
        .where('v', 'is not', sql.val(value))
        .execute(),
    arithmetic: (db) =>
      db
        .selectFrom('t')
        .select((eb) => eb('v', '-', value).as('n'))
        .execute(),
    selected: (db) => db.selectNoFrom((eb) => eb.val(value).as('v')).execute(),
    stream: (db) => streamed(rows(db).where('v', '<', value).stream()),
    raw: async (db) =>
      (await db.executeQuery(CompiledQuery.raw('SELECT * FROM t WHERE v < ?', [value]))).rows,
    'write: insert': (db) => db.insertInto('t').values({ id: 4, v: value }).execute(),
    'write: returning': (db) =>
      db.insertInto('t').values({ id: 4, v: value }).returningAll().execute(),
    'write: set': (db) => db.updateTable('t').set({ v: value }).execute(),
    'write: arithmetic in set': (db) =>
      db
        .updateTable('t')
        .set((eb) => ({ v: eb('v', '+', value) }))
        .returningAll()
        .execute(),
    'write: upsert': (db) =>
      db
        .insertInto('t')
        .values({ id: 1, v: null })
        .onConflict((conflict) => conflict.column('id').doUpdateSet({ v: value }))
        .returningAll()
        .execute(),
    'write: delete': (db) => db.deleteFrom('t').where('v', '<', value).returningAll().execute(),
  };
}

export async function record(db: Db, type: string, inTransaction = false): Promise<Outcomes> {
  const [declared, first, last, value] = TYPES[type]!;
  const run = (text: string) => sql.raw(text).execute(db);
  await run('DROP TABLE IF EXISTS t');
  await run(`CREATE TABLE t (id INTEGER PRIMARY KEY, v ${declared})`);
  const cases = Object.entries(positions(value)).map(([name, run]) => ({
    name,
    run,
    writes: name.startsWith('write'),
  }));
  return outcomesOf(
    cases,
    {
      run: (one) =>
        inTransaction ? db.transaction().execute(async (trx) => one.run(trx)) : one.run(db),
      async reset() {
        await run('DELETE FROM t');
        await run(`INSERT INTO t VALUES (1, ${first}), (2, ${last}), (3, NULL)`);
      },
      stored: async () => (await run(`SELECT ${storedForm('v')} AS v FROM t`)).rows,
    },
    /is a Date.*date\.toISOString\(\)/,
  );
}
