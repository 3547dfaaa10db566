/** Refuses an INSERT, also of a trigger, that leaves its INTEGER PRIMARY KEY to SQLite, because the cluster would choose another one. */

import { quotedName } from '../../../../sql/names.ts';
import { QuorliteError } from '../../../../util/error.ts';
import type { Statement } from '../../../../wire/operation.ts';
import { mapParams, type Ref } from '../../../../wire/value.ts';
import { type Insert, parameterNumbers } from '../insert-syntax.ts';
import type { Schema } from '../schema.ts';

const RAISED = 'generated id in table ';

/**
 * Throws `NOT_SUPPORTED`. Unless all ids are literals or parameters, `dryRun` runs the write with triggers that detect
 * a generated one. It returns the error of the statements, if any.
 */
export function refuseGeneratedIds(
  schema: Schema,
  statements: readonly Statement[],
  dryRun: (statements: readonly Statement[]) => QuorliteError | null,
): void {
  const watched = new Set<string>();
  for (const statement of statements) {
    for (const { target, sql } of schema.stepsFiredBy(statement.sql))
      if (schema.insert(sql) !== null && schema.table(target).id !== undefined) watched.add(target);
    const insert = schema.insert(statement.sql);
    if (insert === null) continue;
    const { id, rtreeId } = schema.table(insert.table);
    if ((id ?? rtreeId) === undefined || hasConstantIds(schema, insert, statement)) continue;
    // A virtual table can have no trigger.
    if (id !== undefined) watched.add(insert.table);
  }
  if (watched.size === 0) return;
  const tables = [...watched];
  const setup = tables.flatMap((table, number) => detector(table, schema.table(table).id!, number));
  const error = dryRun([...setup, ...statements.map((one) => shifted(one, setup.length))]);
  if (error === null) return;
  const table = tables.find((_, number) => error.message === RAISED + number);
  if (table !== undefined) throw generatedId(schema, table);
  // If the write also fails without the triggers, its own run reports that.
  if (dryRun(statements) === null) throw error;
}

/** Throws if an id is absent or NULL. That needs no row, so it also covers the rows that only the cluster inserts. */
function hasConstantIds(schema: Schema, insert: Insert, { sql, params, many }: Statement): boolean {
  const { rtreeId, columns } = schema.table(insert.table);
  const place =
    rtreeId === undefined
      ? schema.rowidPlace(insert)
      : (insert.columns ?? columns).indexOf(rtreeId);
  if (place < 0) throw generatedId(schema, insert.table);
  const numbers = parameterNumbers(sql, insert.tokens);
  const ids = insert.rows.flatMap((row): unknown[] => {
    const [token, next] = row[place] ?? [];
    if (token === undefined || (next !== undefined && next.word !== 'AS')) return [undefined];
    const number = numbers.get(token);
    if (number === undefined) return [token.word === 'NULL' ? null : Number(token.word)];
    const name = sql.slice(token.from, token.to);
    return ((many ?? [params]) as readonly Record<string, unknown>[]).map((values = {}) =>
      Array.isArray(values) ? values[number - 1] : (values[name] ?? values[name.slice(1)]),
    );
  });
  if (ids.includes(null)) throw generatedId(schema, insert.table);
  return insert.hasFixedRows && ids.every((id) => typeof id === 'bigint' || Number.isInteger(id));
}

/** A BEFORE trigger sees -1 for an id that SQLite has yet to choose. */
function detector(table: string, column: string, number: number): Statement[] {
  const [target, id] = [`main.${quotedName(table)}`, `NEW.${quotedName(column)}`];
  const seen = `offline_id_${number}`;
  return [
    `CREATE TEMP TABLE ${seen} AS SELECT 0 AS id`,
    `CREATE TEMP TRIGGER ${seen}_before BEFORE INSERT ON ${target} BEGIN UPDATE ${seen} SET id = ${id}; END`,
    `CREATE TEMP TRIGGER ${seen}_after AFTER INSERT ON ${target} WHEN ${id} <> -1
     BEGIN SELECT RAISE(ABORT, '${RAISED}${number}') FROM ${seen} WHERE id = -1; END`,
  ].map((sql) => ({ sql }));
}

/** Adjusts each `$ref` to `count` additional statements at the start. */
function shifted(statement: Statement, count: number): Statement {
  const shift = (params: Statement['params']): Statement['params'] =>
    params &&
    mapParams(params, (value) => {
      const $ref = (value as Ref | null)?.$ref;
      return $ref ? { $ref: { ...$ref, statement: $ref.statement + count } } : value;
    });
  const many = statement.many?.map((list) => shift(list)!);
  return { ...statement, params: shift(statement.params), many };
}

function generatedId(schema: Schema, table: string): QuorliteError {
  const { id, rtreeId } = schema.table(table);
  return new QuorliteError(
    'NOT_SUPPORTED',
    `an offline write cannot generate the integer id ${table}.${id ?? rtreeId}, because the cluster would choose another one`,
    {
      hint: 'pass a unique id, or use a TEXT key such as uuid7(); node.online can generate ids while connected',
    },
  );
}
