import { Param, SQL, type SQLChunk, sql } from 'drizzle-orm';
import {
  alias,
  integer,
  QueryBuilder,
  SQLiteAsyncDialect,
  sqliteTable,
  text,
} from 'drizzle-orm/sqlite-core';
import fc from 'fast-check';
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

test("it writes what drizzle's own dialect writes", () => {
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
  for (const one of fc.sample(query, { seed: 1, numRuns: 500 })) {
    const { sql, params } = theirs!.sqlToQuery(one);
    expect(ours!.sqlToQuery(one)).toEqual({ sql, params });
  }
});
