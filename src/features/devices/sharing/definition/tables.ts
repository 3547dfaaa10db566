/** Checks that the owner of each shared row is unambiguous, and that an owner's rows can be found by index. */

import { quotedName } from '../../../../sql/names.ts';
import { didYouMean } from '../../../../util/did-you-mean.ts';
import type { SharingDefinition } from '../wire/definition.ts';
import { attempt, type Column, type Querying, type Schema } from './schema.ts';

/** A fix that needs an explanation. The wording is in `check.ts`, which the state machine does not load. */
export type Remedy =
  | 'if'
  | 'reads'
  | 'rewrite'
  | 'virtual'
  | 'raise'
  | 'counter'
  | 'self'
  | 'owner'
  | 'cascades'
  | 'DELETE'
  | 'UPDATE'
  | 'pair';

/** `table` is the one that the remedy applies to. */
export type Report = (problem: string, remedy?: Remedy, table?: string) => void;

export function* checkTables(
  definition: SharingDefinition,
  schema: Schema,
  report: Report,
): Querying<void> {
  const { members, tables } = definition;
  if (tables[members.table]?.group === undefined)
    report(`list the membership table ${members.table} in tables, with its group column`);
  for (const name of Object.keys(tables)) {
    const kind = schema.kinds.get(name);
    if (kind === 'table') yield* checkTable(name, definition, schema, report);
    else if (kind === undefined) report(noTable(name, schema));
    else report(`${name} is not an ordinary table: share the tables that hold its data`);
  }
}

export function noTable(name: string, { kinds }: Schema): string {
  return `there is no table ${name}${didYouMean(name, kinds.keys()) || '; migrate first'}`;
}

/** The membership table decides the type of all group columns. */
export function groupType({ members, tables }: SharingDefinition, schema: Schema): string {
  const column = schema.columns.get(members.table)?.get(tables[members.table]?.group ?? '');
  return column && affinityOf(column) === 'INTEGER' ? 'INTEGER' : 'TEXT';
}

function affinityOf({ type }: Column): string | null {
  if (/INT/i.test(type)) return 'INTEGER';
  return /CHAR|CLOB|TEXT/i.test(type) ? 'TEXT' : null;
}

function* checkTable(
  table: string,
  definition: SharingDefinition,
  schema: Schema,
  report: Report,
): Querying<void> {
  const { group, user, everyone, columns: sent } = definition.tables[table]!;
  const members = table === definition.members.table ? definition.members : undefined;
  const columns = schema.columns.get(table)!;
  const owners = [group, user, members?.user];
  if ([group, user, everyone].filter(Boolean).length !== 1)
    report(`table ${table} needs exactly one of group, user and everyone`);
  if (members && new Set([group, members.user, members.role]).size < 3)
    report(`table ${table} needs separate columns for group, user and role`);

  for (const name of new Set([...owners, members?.role, ...sent])) {
    if (name === undefined) continue;
    const column = columns.get(name);
    if (column === undefined)
      report(`there is no column ${table}.${name}${didYouMean(name, columns.keys())}`);
    else if (column.isVirtual) report(`${table}.${name} is a virtual column: declare it STORED`);
    else if (owners.includes(name)) {
      const [kind, type] =
        name === group ? ['group', groupType(definition, schema)] : ['user', 'TEXT'];
      if (affinityOf(column) !== type)
        report(`${table}.${name} must be declared ${type}, like every ${kind} column`);
      yield* checkLookup(table, name, column, report);
    }
  }

  if (sent.length === 0) return;
  if (![...columns.values()].some(({ key }) => key))
    report(`table ${table} needs a NOT NULL PRIMARY KEY, or columns: []`);
  for (const [name, { key, isNullable }] of columns) {
    if (key && isNullable) report(`${table}.${name} is in the primary key: declare it NOT NULL`);
    const isNeeded = key > 0 || owners.includes(name);
    if (isNeeded && !sent.includes(name))
      report(`devices need ${table}.${name}: add '${name}' to the table's columns`);
  }
}

function* checkLookup(table: string, name: string, column: Column, report: Report): Querying<void> {
  const [from, of, index] = [table, name, `${table}_${name}`].map(quotedName);
  // No PRAGMA reports a column's collation, but a UNION compares with that of its first term.
  const distinct = yield* attempt(
    `SELECT ${of} FROM ${from} WHERE 0 UNION VALUES ('a'), ('A'), ('a ')`,
  );
  if (typeof distinct === 'string') report(`${table}.${name}: ${distinct}`);
  else if (distinct.length < 3)
    report(`${table}.${name} must compare exactly: remove its COLLATE clause`);
  else if (!column.isIndexed)
    report(`${table}.${name} needs an index: CREATE INDEX ${index} ON ${from} (${of})`);
}
