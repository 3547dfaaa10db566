/**
 * Keeps random keys with their rows. A write draws the same random values in every run, but on other data they can go
 * to other rows. The device therefore appends queries to the write, which fail it unless each key is unused or names a
 * row like the one on the device.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex } from '@noble/hashes/utils.js';
import { quotedName } from '../../../../sql/names.ts';
import type { Statement } from '../../../../wire/operation.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import type { RowChange, RowValues, TracedStatement } from '../../apply/row-trace.ts';
import { stringsIn } from '../insert-syntax.ts';
import type { Schema } from '../schema.ts';
import { paramsOf } from '../write-forms.ts';
import { hasFixedDraws, refuseTimedRows } from './uncheckable-keys.ts';

/** Changes every field of a date and a time. The short shift is for a write that selects rows by time. */
const CLOCK_SHIFTS_MS = [400 * 86_400_000 + 3_661_001, 1001];
/** A longer value is compared by its hash. */
const LONG_VALUE = 64;
const PARAMS_PER_QUERY = 1000;

/** Runs the write without effect, optionally with other random values or a later clock. */
export type DryRun = (change: { reseeds?: boolean; laterMs?: number }) => TracedStatement[];

/** A row that the write has inserted or updated. */
interface Row {
  readonly statement: TracedStatement;
  readonly first: RowChange;
  /** At the end of the write. */
  values: RowValues;
}

/** The rows of one statement that have a random key in `column`. */
interface Keyed {
  readonly table: string;
  readonly column: string;
  readonly rows: Row[];
}

/** Whether the random values of a statement can only go to one row, whatever the data. */
export function hasOneRow(schema: Schema, { sql, written, changes }: TracedStatement): boolean {
  const insert = schema.insert(sql);
  if (!hasFixedDraws(insert) || insert.rows.length > 1 || written.length > 1) return false;
  return changes!.every(({ isIndirect }) => !isIndirect);
}

/** The queries to append to `write`. */
export function keyChecks(schema: Schema, write: readonly Statement[], run: DryRun): Statement[] {
  const trace = run({});
  const rows = finalRows(schema, trace);
  const reseeded = run({ reseeds: true });
  const [groups, random] = randomKeys(schema, trace, rows, cellsOf(reseeded));
  if (groups.length === 0) return [];
  const timed = timedColumns(trace, run);
  const given = new Set([...paramsOf(write), ...write.flatMap(({ sql }) => stringsIn(sql))]);
  const checks = new Checks();
  for (const group of groups) {
    const { table, column } = group;
    // Its values differ in the cluster anyway, so they name no row there.
    if (timed.has(`${table}\0${column}`)) continue;
    const varies = (name: string): boolean => timed.has(`${table}\0${name}`);
    const stable = [...group.rows[0]!.values.keys()].filter(
      (name) =>
        name !== column && !varies(name) && group.rows.every(({ values }) => values.has(name)),
    );
    const identity = identityOf(schema, group, stable, random, given);
    const [{ statement, first }] = group.rows as [Row];
    const insert = first.isIndirect ? null : schema.insert(statement.sql);
    const sources = first.isIndirect ? schema.triggerInserts(table) : [statement.sql];
    const isListed = [statement.sql, ...sources].every((sql) => schema.insert(sql)?.hasFixedRows);
    if (identity === stable && !isListed) {
      const values = group.rows.map((row) => row.values);
      const fixed = stable.filter((name) => !random.has(`${table}\0${name}`));
      const areDistinct = new Set(values.map((row) => textsOf(row, fixed))).size === values.length;
      refuseTimedRows(schema, {
        table,
        sources,
        rows: values,
        timed: [...values[0]!.keys()].filter((name) => timed.has(`${table}\0${name}`)),
        identity: areDistinct ? fixed : [],
      });
    }
    checks.add(group, identity, insert?.hasFixedRows === true && !insert.maySkip);
  }
  return checks.statements();
}

function finalRows(schema: Schema, trace: readonly TracedStatement[]): Row[] {
  const rows = new Map<string, Row>();
  for (const statement of trace) {
    for (const change of statement.changes ?? []) {
      const { table, rowid, before, after } = change;
      const { id, primaryKey } = schema.table(table);
      const address = (values: RowValues): string =>
        `${table}\0${rowid !== null && id === undefined ? rowid : textsOf(values, primaryKey)}`;
      const known = before && rows.get(address(before));
      if (before && (!after || address(after) !== address(before))) rows.delete(address(before));
      if (after) rows.set(address(after), { statement, first: change, ...known, values: after });
    }
  }
  return [...rows.values()];
}

/**
 * A value is random if another seed does not produce it. It is a key if its column is unique, or if it is long and
 * in one row only. Also returns the columns with random values.
 */
function randomKeys(
  schema: Schema,
  trace: readonly TracedStatement[],
  rows: readonly Row[],
  reseeded: ReadonlySet<string>,
): [Keyed[], Set<string>] {
  const random = new Set<string>();
  const counts = new Map<string, number>();
  const cells = rows.flatMap((row) =>
    [...row.values].flatMap(([column, value]) => {
      const { table, before } = row.first;
      const text = textOf(value);
      const cell = `${table}\0${column}\0${text}`;
      if (value === null || reseeded.has(cell) || text === textOf(before?.get(column))) return [];
      random.add(`${table}\0${column}`);
      counts.set(cell, (counts.get(cell) ?? 0) + 1);
      const { unique, primaryKey } = schema.table(table);
      const isUnique = unique.includes(column);
      const isLong = isLongKey(value, primaryKey.includes(column));
      return isUnique || isLong ? [{ row, table, column, text, cell, isUnique }] : [];
    }),
  );
  const positions = new Map(trace.map((statement, at) => [statement, at]));
  const groups = new Map<string, Keyed>();
  const taken = new Set<string>();
  cells.sort((a, b) => Number(b.isUnique) - Number(a.isUnique));
  for (const { row, table, column, text, cell } of cells) {
    // Further occurrences of a key are references to its row.
    if (taken.has(text) || counts.get(cell)! > 1) continue;
    taken.add(text);
    const { isIndirect, kind } = row.first;
    const name = [positions.get(row.statement), isIndirect, kind, table, column].join('\0');
    if (!groups.has(name)) groups.set(name, { table, column, rows: [] });
    groups.get(name)!.rows.push(row);
  }
  return [[...groups.values()], random];
}

/** A random number outside the primary key is usually a sort order or a score. */
function isLongKey(value: SqlValue, isInPrimaryKey: boolean): boolean {
  if (typeof value === 'string' || value instanceof Uint8Array) return value.length >= 8;
  return isInPrimaryKey && Math.abs(Number(value)) > 2 ** 20;
}

/** The columns whose values depend on the clock, which is later in the cluster. */
function timedColumns(trace: readonly TracedStatement[], run: DryRun): Set<string> {
  const timed = new Set<string>();
  for (const laterMs of CLOCK_SHIFTS_MS) {
    const later = run({ laterMs });
    const unmatched = trace.filter(({ changes }, at) => {
      const others = later[at]?.changes;
      if (others?.length !== changes!.length) return true;
      for (const [position, { table, after }] of changes!.entries()) {
        for (const [name, value] of after ?? []) {
          // The clock may also have selected another row, whose texts still identify it.
          if (typeof value === 'string' && !/\d/.test(value)) continue;
          const other = others[position]!.after?.get(name);
          if (value !== other && textOf(value) !== textOf(other)) timed.add(`${table}\0${name}`);
        }
      }
      return false;
    });
    if (unmatched.length === 0) break;
  }
  return timed;
}

/**
 * The columns by which a row is recognized. A row that the SQL spells out stays the same row if a value that it looks
 * up has changed. Nothing but its values identifies a row that a query has selected.
 */
function identityOf(
  schema: Schema,
  { table, rows }: Keyed,
  stable: readonly string[],
  random: ReadonlySet<string>,
  given: ReadonlySet<unknown>,
): readonly string[] {
  const { primaryKey } = schema.table(table);
  const isFixed = (name: string): boolean => !random.has(`${table}\0${name}`);
  if (primaryKey.length > 0 && primaryKey.every((name) => stable.includes(name) && isFixed(name)))
    return primaryKey;
  const [{ statement, first }] = rows as [Row];
  const sources = first.isIndirect ? schema.triggerInserts(table) : [statement.sql];
  if (first.kind !== 'insert' || !sources.every((sql) => schema.insert(sql)?.hasFixedRows))
    return stable;
  // A view has no key that could identify the selected row for which its trigger fired.
  const outer = schema.insert(statement.sql);
  if (outer?.hasFixedRows === false && schema.typeOf(outer.table) === 'view') return stable;
  // The row of a trigger belongs to the row that fired it.
  const literals = new Set(sources.flatMap(stringsIn).map(textOf));
  const causes = new Set<string>();
  for (const { table: other, before, after = before } of statement.changes!) {
    if (other === table) continue;
    for (const name of schema.table(other).primaryKey) causes.add(textOf(after?.get(name)));
  }
  const isCause = (name: string): boolean =>
    rows.every(({ values }) => causes.has(textOf(values.get(name))));
  // Without that row's key, only the values show which row the statement has selected.
  if (!outer?.hasFixedRows && !stable.some(isCause)) return stable;
  for (const literal of literals) causes.add(literal);
  const known = stable.filter((name) =>
    rows.every(
      ({ values }) => isGiven(values.get(name), given) || causes.has(textOf(values.get(name))),
    ),
  );
  const distinct = new Set(rows.map(({ values }) => textsOf(values, known)));
  return distinct.size === rows.length ? known : stable;
}

/** A computed number too often equals a parameter by chance. */
function isGiven(value: SqlValue | undefined, given: ReadonlySet<unknown>): boolean {
  return typeof value === 'string' && given.has(value);
}

/** Collects the expected rows, and puts those of the same shape into one query. */
class Checks {
  readonly #rowsByQuery = new Map<string, SqlValue[][]>();

  add({ table, column, rows }: Keyed, identity: readonly string[], mustExist: boolean): void {
    const key = `found.${quotedName(column)}`;
    for (const { values } of rows) {
      const params = [values.get(column)!];
      const [actual, expected] = [[key], ['wanted.column1']];
      for (const name of identity) {
        const [value, found] = [values.get(name)!, `found.${quotedName(name)}`];
        const digest = digestOf(value);
        actual.push(digest === null ? found : `sha256(${found})`);
        expected.push(`wanted.column${params.push(digest ?? value)}`);
      }
      const join = `${mustExist ? 'LEFT ' : ''}JOIN ${quotedName(table)} AS found`;
      const noneMatches = `GROUP BY wanted.column1 HAVING min((${actual}) IS NOT (${expected}))`;
      const query = `${join} ON ${key} = wanted.column1 ${noneMatches}`;
      if (!this.#rowsByQuery.has(query)) this.#rowsByQuery.set(query, []);
      this.#rowsByQuery.get(query)!.push(params);
    }
  }

  statements(): Statement[] {
    const statements: Statement[] = [];
    for (const [query, rows] of this.#rowsByQuery) {
      const size = Math.ceil(PARAMS_PER_QUERY / rows[0]!.length);
      for (let at = 0; at < rows.length; at += size) {
        const part = rows.slice(at, at + size);
        const list = part.map((row) => `(${row.map(() => '?')})`);
        const sql = `SELECT 1 FROM (VALUES ${list}) AS wanted ${query} LIMIT 1`;
        statements.push({ sql, params: part.flat(), expect: { rows: 0 } });
      }
    }
    return statements;
  }
}

function cellsOf(trace: readonly TracedStatement[]): Set<string> {
  const cells = new Set<string>();
  for (const { table, after } of trace.flatMap(({ changes }) => changes ?? []))
    for (const [name, value] of after ?? []) cells.add(`${table}\0${name}\0${textOf(value)}`);
  return cells;
}

/** Null unless the value is long. */
function digestOf(value: SqlValue | undefined): Uint8Array | null {
  if (typeof value === 'string')
    return value.length > LONG_VALUE ? sha256(new TextEncoder().encode(value)) : null;
  return value instanceof Uint8Array && value.length > LONG_VALUE ? sha256(value) : null;
}

/** Equal for equal values. */
function textOf(value: SqlValue | undefined): string {
  const short = digestOf(value) ?? value;
  return short instanceof Uint8Array ? `x${bytesToHex(short)}` : `${typeof short} ${short}`;
}

function textsOf(values: RowValues, names: readonly string[]): string {
  return JSON.stringify(names.map((name) => textOf(values.get(name))));
}
