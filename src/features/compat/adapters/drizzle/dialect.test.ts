import { desc, eq, getTableColumns, inArray, Param, SQL, type SQLChunk, sql } from 'drizzle-orm';
import {
  alias,
  integer,
  numeric,
  QueryBuilder,
  type SelectedFields,
  SQLiteAsyncDialect,
  type SQLiteInsert,
  SQLiteInsertBuilder,
  type SQLiteSelect,
  type SQLiteUpdate,
  SQLiteUpdateBuilder,
  sqliteTable,
  text,
} from 'drizzle-orm/sqlite-core';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Dialect } from './dialect.ts';

const table = sqliteTable('t"', { someId: integer(), json: text({ mode: 'json' }) });
const other = alias(table, 'other');
const select = new QueryBuilder().select().from(table).limit(3);
const PIECES: unknown[] = [
  ...[undefined, null, 1, "'", 2n, new Date(0), table, table.someId, other, other.someId],
  ...[
    select,
    select.as('sub'),
    select.as('sub').someId,
    sql.raw('x'),
    sql.identifier('"'),
    sql.placeholder('p'),
  ],
  ...[sql`${1}`.as('one'), sql`${"'"}`.inlineParams()],
  ...[null, [1], sql.placeholder('p')].map((value) => new Param(value, table.json)),
  new Param(1, { mapToDriverValue: (value) => sql`abs(${value})` }),
];

test("nested SQL chunks compile as in Drizzle's own dialect", async () => {
  const [ours, theirs] = [Dialect, SQLiteAsyncDialect].map(
    (one) => new one({ casing: 'snake_case' }),
  );
  const { query } = fc.letrec<{ piece: SQLChunk; list: SQLChunk[]; query: SQL }>((tie) => ({
    piece: fc.oneof(
      { maxDepth: 3 },
      fc.nat(PIECES.length - 1).map((i) => PIECES[i] as SQLChunk),
      tie('list'),
      tie('query'),
    ),
    list: fc.array(tie('piece'), { maxLength: 4 }),
    query: tie('list').map((list) => new SQL(list)),
  }));
  for (const one of await fc.sample(query, { seed: 1, numRuns: 500 })) {
    const { sql, params } = theirs!.sqlToQuery(one);
    expect(ours!.sqlToQuery(one)).toEqual({ sql, params });
  }
});

test("SELECTs with any clauses compile as in Drizzle's own dialect", async () => {
  const wide = sqliteTable('wide', { someId: integer(), big: numeric({ mode: 'bigint' }) });
  const selections = [
    undefined,
    { b: wide.big, again: wide.big },
    { id: wide.someId, sum: sql`1 + ${2}` },
    { nested: { id: wide.someId } },
    { foreign: table.json },
    {},
  ];
  const clauses: ((query: SQLiteSelect) => unknown)[] = [
    (query) => query.where(eq(wide.someId, 1)),
    (query) => query.where(inArray(wide.someId, select)),
    (query) => query.orderBy(desc(wide.big), wide.someId),
    (query) => query.orderBy(),
    ...[0, -1, 5, sql.placeholder('n')].flatMap((n) => [
      (query: SQLiteSelect) => query.limit(n),
      (query: SQLiteSelect) => query.offset(n),
    ]),
    (query) => query.groupBy(wide.big),
    (query) => query.having(sql`count(*) > ${1}`),
    (query) => query.leftJoin(table, eq(table.someId, wide.someId)),
    (query) => query.union(new QueryBuilder().select().from(wide)),
  ];
  const named = new QueryBuilder().$with('named').as(select);
  const starts = [
    (builder: QueryBuilder) => builder.select.bind(builder),
    (builder: QueryBuilder) => builder.selectDistinct.bind(builder),
    (builder: QueryBuilder) => builder.with(named).select,
  ];
  const queries = fc.tuple(
    fc.constantFrom(...starts, starts[0]!, starts[0]!),
    fc.nat(selections.length - 1),
    fc.nat(4),
    fc.subarray(clauses, { maxLength: 4 }),
  );
  const builders = [Dialect, SQLiteAsyncDialect].map(
    (one) => new QueryBuilder(new one({ casing: 'snake_case' })),
  );
  for (const [start, fields, source, added] of await fc.sample(queries, {
    seed: 1,
    numRuns: 2000,
  })) {
    const [ours, theirs] = builders.map((builder) => {
      try {
        const from = source === 0 ? alias(wide, 'other') : wide;
        const query = start(builder)(selections[fields] as SelectedFields)
          .from(from)
          .$dynamic();
        for (const add of added) add(query as unknown as SQLiteSelect);
        return { ...query.toSQL(), tables: Reflect.get(query.getSQL(), 'usedTables') };
      } catch (error) {
        return (error as Error).message;
      }
    });
    expect(ours).toEqual(theirs);
  }
});

test("INSERTs with every kind of default compile as in Drizzle's own dialect", async () => {
  const filled = sqliteTable('filled', {
    plainId: integer().primaryKey(),
    zero: integer()
      .default(0)
      .$onUpdate(() => 1),
    json: text({ mode: 'json' }).default([1]),
    now: text().default(sql`current_time`),
    made: text()
      .$default(() => 'made')
      .$onUpdate(() => 'changed'),
    changed: integer().$onUpdate(() => sql`abs(${2})`),
    generated: integer().generatedAlwaysAs(sql`1`),
  });
  const value = fc.constantFrom<unknown>(undefined, null, 0, 'a', sql`${3}`, sql.placeholder('p'));
  const rows = fc.array(
    fc.dictionary(fc.constantFrom(...Object.keys(getTableColumns(filled))), value),
    {
      minLength: 1,
      maxLength: 3,
    },
  );
  const clauses: ((query: SQLiteInsert) => unknown)[] = [
    (query) => query.onConflictDoNothing(),
    (query) => query.onConflictDoUpdate({ target: filled.plainId, set: { zero: 5 } }),
    (query) => query.returning(),
    (query) => query.returning({ sum: sql`${filled.zero} + ${1}` }),
  ];
  const named = new QueryBuilder().$with('named').as(select);
  const dialects = [Dialect, SQLiteAsyncDialect].map((one) => new one({ casing: 'snake_case' }));
  const queries = fc.tuple(rows, fc.subarray(clauses), fc.nat(9));
  for (const [values, added, kind] of await fc.sample(queries, { seed: 1, numRuns: 500 })) {
    const [ours, theirs] = dialects.map((dialect) => {
      const into = new SQLiteInsertBuilder(
        filled,
        null!,
        dialect,
        kind === 0 ? [named] : undefined,
      );
      const query = kind === 1 ? into.select(sql`select ${1}`) : into.values(values as object[]);
      for (const add of added) add(query as unknown as SQLiteInsert);
      return query.toSQL();
    });
    expect(ours).toEqual(theirs);
  }
});

test("UPDATEs with any clauses compile as in Drizzle's own dialect", async () => {
  let calls = 0;
  const columns = () => ({
    plainId: integer().primaryKey(),
    json: text('a"b', { mode: 'json' }),
    big: numeric({ mode: 'bigint' }),
  });
  const plain = sqliteTable('plain', columns());
  const stamped = sqliteTable('stamped', {
    counted: integer().$onUpdate(() => ++calls),
    ...columns(),
    changed: integer().$onUpdate(() => sql`abs(${calls})`),
  });
  const value = fc.constantFrom<unknown>(undefined, null, 0, 'a', sql`${3}`, sql.placeholder('p'));
  const sets = fc.dictionary(
    fc.constantFrom(...Object.keys(getTableColumns(stamped)), 'unknown'),
    fc.oneof(
      value,
      fc.constant(null).map(() => plain.plainId),
    ),
    { minKeys: 1, maxKeys: 3 },
  );
  const clauses: ((query: SQLiteUpdate) => unknown)[] = [
    (query) => query.where(eq(plain.plainId, 1)),
    (query) => query.where(inArray(plain.plainId, select)),
    (query) => query.returning(),
    (query) => query.returning({ big: plain.big, nested: { id: table.someId } }),
    (query) => query.returning({ id: plain.plainId, sum: sql`${plain.plainId} + ${1}` }),
    (query) => query.from(table),
    (query) => query.leftJoin(other, eq(other.someId, plain.plainId)),
    (query) => query.orderBy(desc(plain.big)),
    (query) => query.limit(0),
  ];
  const named = new QueryBuilder().$with('named').as(select);
  const dialects = [Dialect, SQLiteAsyncDialect].map((one) => new one({ casing: 'snake_case' }));
  const targets = [plain, stamped, alias(plain, 'aliased')];
  const queries = fc.tuple(fc.nat(2), sets, fc.subarray(clauses, { maxLength: 3 }), fc.nat(9));
  for (const [target, set, added, kind] of await fc.sample(queries, { seed: 1, numRuns: 2000 })) {
    const [ours, theirs] = dialects.map((dialect) => {
      calls = 0;
      try {
        const withList = kind === 0 ? [named] : undefined;
        const query = new SQLiteUpdateBuilder(targets[target]!, null!, dialect, withList).set(set);
        for (const add of added) add(query as unknown as SQLiteUpdate);
        const built = (query as unknown as { getSQL(): SQL }).getSQL();
        const { sql, params } = dialect.sqlToQuery(built);
        // The column of an aliased table is an endless tree of proxies.
        const values = params.map((one) => (one instanceof Param ? one.value : one));
        return { sql, values, tables: Reflect.get(built, 'usedTables') };
      } catch (error) {
        return (error as Error).message;
      }
    });
    expect(ours).toEqual(theirs);
  }
});
