/**
 * Reads a database's sharing definition, and resolves it against the schema. It checks what the fence and the membership
 * query rely on. The stored JSON is not trusted, because a page commit or an import can store anything.
 */

import { SqlError } from '../../../../wasm/engine.ts';
import type { RowShape } from '../../../../wasm/sqlite/row-source.ts';
import { shadowTablesOf } from '../../../sql/full-text.ts';
import { foldCase, quotedName, quotedText } from '../../../sql/names.ts';
import type { Effect } from '../../../state-machine/database/effect.ts';
import { firstTokens } from '../../../state-machine/database/sql-text.ts';
import { SqlText } from '../../../state-machine/database/statement-facts.ts';
import { QuorliteError } from '../../../util/error.ts';
import { HAS_SHARING, READ_SHARING } from '../../../wire/action-tables.ts';
import * as Since from '../../../wire/since.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { checkAction } from '../sharing/definition/actions.ts';
import { fencedSql } from '../sharing/definition/fenced-sql.ts';
import { whyOnline } from '../sharing/definition/online.ts';
import { readSchema, runQueries, type Schema } from '../sharing/definition/schema.ts';
import { checkTables } from '../sharing/definition/tables.ts';
import { checkUnfencedUses } from '../sharing/definition/unfenced-uses.ts';
import {
  type ActionArgument,
  type ActionStatement,
  argumentOf,
  conditionOf,
  createsGroup,
  type SharedTable,
  type SharingAction,
  type SharingDefinition,
  statementsOfAction,
} from '../sharing/wire/definition.ts';
import { type CountedTable, countedTable } from './growth.ts';

/** With a prefix such as `:`, an argument could fill the parameter of another name. */
const ARGUMENT_NAME = /^(?!user$|group$|[:@$?#])/;
const ABOUT_ROWS = /^(SELECT|VALUES|WITH|INSERT|REPLACE|UPDATE|DELETE)$/;
/** The `hidden` value in `PRAGMA table_xinfo` of a generated column that is not stored. */
const VIRTUAL = 2;
/** Of the internal tables, only the used group keys count towards a quota. */
const UNCOUNTED = /^(sqlite_|quorlite_(?!groups$))/i;
/** Shadow tables that hold an index. A write to them may reorganize the entries of all users. */
const INDEX_SHADOW = /_(data|idx|node|parent)$/i;
/** `PRAGMA table_list` would compile every view, without a limit. `resolve` refuses virtual tables. */
const KINDS = "SELECT name, type FROM sqlite_schema WHERE type IN ('table', 'view')";
const MALFORMED = 'the sharing definition is malformed';

/** Runs a query without parameters. */
export type Rows = (sql: string) => SqlValue[][];

/** `columns` has only the column that names a row's owner. */
export interface FencedTable extends RowShape {
  readonly owner: 'group' | 'user';
  readonly type: 'text' | 'integer';
  /** A query for the rows of `:group`. */
  readonly select: SqlText;
}

export interface RuleStatement extends ActionStatement {
  /** What runs: `sql`, with its reads fenced. */
  readonly text: SqlText;
  /** That of `sql`. */
  readonly effect: Effect;
}

export interface Rule {
  /** The roles, or the query, that admit a caller. Null if any user may call. */
  readonly allow: readonly string[] | SqlText | null;
  readonly createsGroup: boolean;
  /** Includes `group`. */
  readonly args: ReadonlyMap<string, ActionArgument>;
  readonly statements: readonly RuleStatement[];
  readonly unfenced: readonly string[];
  /** Caches the result of `Rules.check`. */
  problem?: string | null;
  /** Caches the result of `Rules.runsOnDevices`. */
  runsOnDevices?: boolean;
}

export interface Rules {
  readonly version: number;
  /** Whether this is the reduced definition of a device, whose results are provisional. */
  readonly isDevice: boolean;
  readonly tables: ReadonlyMap<string, FencedTable>;
  readonly cascades: readonly string[];
  /** The case-folded shadow tables of all virtual tables. */
  readonly shadows: readonly string[];
  /** The query for the roles of a group and a user. Null on a device that does not receive them. */
  readonly roles: SqlText | null;
  readonly actions: ReadonlyMap<string, Rule>;
  readonly quotaBytes: number | undefined;
  /** The tables that count towards a quota. A device only checks their keys. */
  readonly counted: ReadonlyMap<string, CountedTable>;
  /** Why `share` would refuse the tables or this action under the current schema, or null. */
  check(action: string): string | null;
  /** Whether devices receive an action that has passed `check`. */
  runsOnDevices(action: string): boolean;
}

type Checks = Pick<Rules, 'check' | 'runsOnDevices'>;

const ON_DEVICE: Checks = { check: () => null, runsOnDevices: () => true };

/** The version and the JSON of the stored definition, or nothing. */
export function readStored(rows: Rows): SqlValue[] {
  return (rows(HAS_SHARING)[0] && rows(READ_SHARING)[0]) ?? [];
}

/** Returns the problem instead if the definition is missing or invalid. `json` replaces the stored definition. */
export function readRules(rows: Rows, level: number, json?: string): Rules | string {
  return orProblem(() => {
    const text = json ?? readStored(rows)[1];
    demand(typeof text === 'string', 'the database has no sharing definition');
    return resolve(rows, JSON.parse(text), level);
  });
}

function orProblem<T>(run: () => T): T | string {
  try {
    return run();
  } catch (error) {
    const isOfSql = error instanceof SqlError && error.kind === 'sql';
    if (isOfSql || isNotReady(error)) return (error as Error).message;
    // The messages of these differ between runtimes.
    if (error instanceof TypeError || error instanceof SyntaxError) return MALFORMED;
    throw error;
  }
}

/** Throws `NOT_READY`, which delays a queued call instead of rejecting it. */
export function demand(condition: unknown, problem: string = MALFORMED): asserts condition {
  if (!condition) throw new QuorliteError('NOT_READY', problem);
}

export function isNotReady(error: unknown): boolean {
  return error instanceof QuorliteError && error.code === 'NOT_READY';
}

/** Below level 7, it reads a definition as release 0.6 does, which ignores `cascades` and refuses `newGroupIf`. */
function resolve(
  rows: Rows,
  definition: SharingDefinition & { device?: true },
  level: number,
): Rules {
  const isLevel7 = level >= Since.sharingCascades;
  const fencesReads = level >= Since.fencedReads;
  const { version, members, quotaBytes } = definition;
  const cascades = (isLevel7 && definition.cascades?.map(textOf)) || [];
  const isDevice = definition.device === true;
  demand(Number.isSafeInteger(version) && version > 0 && Number.isSafeInteger(quotaBytes ?? 0));
  const schema = rows(
    "SELECT name, iif(rootpage, '', sql) FROM sqlite_schema WHERE type = 'table'",
  );
  const virtualSql = new Map(schema as [string, string][]);

  const tables = new Map<string, FencedTable>();
  for (const [name, table] of Object.entries(definition.tables)) {
    if (isDevice && table.columns.length === 0) continue;
    demand(virtualSql.get(name) === '', `${name} is not an ordinary table`);
    const fenced = resolveTable(rows, name, table);
    if (fenced !== null) tables.set(name, fenced);
  }
  const groupType = [...tables.values()].find(({ owner }) => owner === 'group')?.type ?? 'text';

  let roles: SqlText | null = null;
  const [table, user, role] = [members.table, members.user, members.role].map(textOf) as [
    string,
    string,
    string,
  ];
  const listed = definition.tables[table];
  if (!isDevice || [user, role].every((column) => listed?.columns.includes(column))) {
    roles = sqlOf(
      `SELECT CAST(${quotedName(role)} AS TEXT) FROM ${quotedName(table)} WHERE ${quotedName(listed!.group!)} = :group AND ${quotedName(user)} = :user`,
    );
  }

  const actions = new Map<string, Rule>();
  for (const [name, action] of Object.entries(definition.actions)) {
    const fence = (sql: string): string =>
      fencesReads ? runQueries(fencedSql(sql, action, definition), rows) : sql;
    actions.set(name, resolveAction(action, groupType, isLevel7, fence));
  }
  const shadows = [...virtualSql].flatMap(([name, sql]) => (sql ? shadowTablesOf(name, sql) : []));
  const counted = new Map<string, CountedTable>();
  for (const [table, sql] of virtualSql) {
    const isIndex = INDEX_SHADOW.test(table) && shadows.includes(foldCase(table));
    if (sql || isIndex || UNCOUNTED.test(table)) continue;
    counted.set(table, countedTable(rows, table, storedColumns(rows, table)));
  }
  const checks = isDevice ? ON_DEVICE : checksOf(rows, { ...definition, cascades }, fencesReads);
  return {
    version,
    isDevice,
    tables,
    cascades,
    shadows,
    roles,
    actions,
    quotaBytes,
    counted,
    ...checks,
  };
}

/** Actions are checked one by one, so that a new writer pays only for those that it runs. */
function checksOf(rows: Rows, definition: SharingDefinition, fencesReads: boolean): Checks {
  let schema: Schema | undefined;
  return {
    runsOnDevices: (action) => !whyOnline(definition.actions[action]!, definition, schema!),
    check: (action) =>
      orProblem(() => {
        const problems: string[] = [];
        const report = (problem: string): void => void problems.push(problem);
        schema ??= runQueries(readSchema(Object.keys(definition.tables), KINDS), rows);
        runQueries(checkTables(definition, schema, report), rows);
        const given = definition.actions[action]!;
        const triggers = runQueries(checkAction(given, definition, schema, report), rows);
        if (fencesReads && problems.length === 0)
          runQueries(checkUnfencedUses(given, triggers, definition, schema, report), rows);
        return problems[0] ?? null;
      }),
  };
}

/** Null for a table whose rows have no owner. */
function resolveTable(rows: Rows, table: string, { group, user }: SharedTable): FencedTable | null {
  const column = group ?? user;
  if (column === undefined) return null;

  const found = storedColumns(rows, table).find(([, name]) => name === column);
  demand(found, `${table} has no stored column ${textOf(column)}`);
  const [id, , declared] = found as [number, string, string];
  const owner = column === group ? 'group' : 'user';
  const isInteger = /INT/i.test(declared);
  return {
    owner,
    type: isInteger ? 'integer' : 'text',
    select: sqlOf(`SELECT 1 FROM ${quotedName(table)} WHERE ${quotedName(column)} = :group`),
    hasRowid: false,
    columns: [{ id, isReal: false, hasDefault: false }],
  };
}

export function storedColumns(rows: Rows, table: string): SqlValue[][] {
  return rows(`PRAGMA table_xinfo(${quotedText(table)})`).filter((row) => row[6] !== VIRTUAL);
}

function resolveAction(
  action: SharingAction,
  groupType: FencedTable['type'],
  isLevel7: boolean,
  fence: (sql: string) => string,
): Rule {
  const { allow, unfenced = [] } = action;
  const args = new Map<string, ActionArgument>();
  for (const [name, given] of Object.entries(action.args ?? {})) {
    const argument = argumentOf(given);
    textOf(argument.type);
    demand(ARGUMENT_NAME.test(name) && Number.isFinite(argument.maxBytes ?? 0));
    args.set(name, argument);
  }
  if (allow !== 'self') args.set('group', { type: groupType });
  const statements = statementsOfAction(action).map((statement) => {
    const { sql, expect = {} } = statement;
    demand(Object.values(expect).every(Number.isFinite));
    const given = sqlOf(sql);
    const fenced = fence(sql);
    return { ...statement, text: fenced === sql ? given : sqlOf(fenced), effect: given.effect };
  });
  const isOpen = allow === 'self' || allow === 'new-group';
  const isNew = createsGroup(action);
  demand(isLevel7 || isOpen || !isNew);
  return {
    allow: isOpen ? null : Array.isArray(allow) ? allow : sqlOf(conditionOf(action)!),
    createsGroup: isNew,
    args,
    statements,
    unfenced: unfenced.map(textOf),
  };
}

function sqlOf(sql: string): SqlText {
  const [verb = ''] = firstTokens(textOf(sql), 0, 1);
  demand(ABOUT_ROWS.test(verb), 'an action can only query and change rows');
  return new SqlText(sql, new Uint8Array(0));
}

function textOf(value: unknown): string {
  demand(typeof value === 'string' && value.isWellFormed());
  return value;
}
