/**
 * Fences the reads of an action's statement, by rewriting its SQL. The result decides log entries, so a change needs a
 * feature level.
 *
 * A common table expression with the name of a fenced table hides that table from the whole statement, so SQLite's own name
 * resolution covers every join and subquery. Only the table that the statement changes cannot be hidden. It gets a condition.
 */

import { foldCase, quotedName, quotedText } from '../../../../sql/names.ts';
import {
  type SharedTable,
  type SharingAction,
  type SharingDefinition,
  statementsOfAction,
} from '../wire/definition.ts';
import type { Querying } from './schema.ts';
import { mayNameTable, type NamedToken, statementsOf, type Target, targetOf } from './sql-facts.ts';

const ROWID_NAMES = ['rowid', 'oid', '_rowid_'];
const AFTER_CONDITION = /^(RETURNING|ORDER|LIMIT|ON)$/;

/** Replaces the SQL between two offsets. */
type Edit = readonly [from: number, to: number, text: string];

/** Returns `sql` itself if it reads no fenced table. */
export function* fencedSql(
  sql: string,
  action: SharingAction,
  definition: SharingDefinition,
): Querying<string> {
  const { unfenced = [], reads = [] } = action;
  const [tokens = []] = statementsOf(sql);
  const target = targetOf(tokens);
  const queries = new Map<string, string>();
  const edits: Edit[] = [];
  for (const [name, table] of Object.entries(definition.tables)) {
    if (table.everyone || unfenced.includes(name)) continue;
    const folded = foldCase(name);
    if (target?.table === folded) edits.push(...fenceTarget(tokens, target, table, action));
    if (!mayRead(tokens, target, folded) || reads.includes(name)) continue;
    const columns = ['*', ...(yield* rowidColumns(name, tokens))];
    const where = visibleRows(name, action, definition);
    queries.set(folded, `SELECT ${columns} FROM main.${quotedName(name)} WHERE ${where}`);
  }
  return edited(sql, [...hideTables(tokens, queries), ...edits]);
}

/** The tables of which the fence hides rows from an action's queries. */
export function fencedReads(action: SharingAction, { tables }: SharingDefinition): string[] {
  const named = [...(action.unfenced ?? []), ...(action.reads ?? [])];
  const statements = statementsOfAction(action).flatMap(({ sql }) => [...statementsOf(sql)]);
  return Object.keys(tables)
    .filter((name) => !tables[name]!.everyone && !named.includes(name))
    .filter((name) =>
      statements.some((tokens) => mayRead(tokens, targetOf(tokens), foldCase(name))),
    );
}

function mayRead(
  tokens: readonly NamedToken[],
  target: Target | undefined,
  table: string,
): boolean {
  return tokens.some(({ name }, at) => name === table && mayNameTable(tokens, at, target));
}

/** Makes a statement read `query` wherever it reads the case-folded `table`. */
export function withTableAs(sql: string, table: string, query: string): string {
  const [tokens = []] = statementsOf(sql);
  return edited(sql, hideTables(tokens, new Map([[table, query]])));
}

/** A subquery has no rowid, so it needs a column for each such name in the statement. */
export function* rowidColumns(table: string, tokens: readonly NamedToken[]): Querying<string[]> {
  const used = ROWID_NAMES.filter((one) => tokens.some(({ name }) => name === one));
  if (used.length === 0) return [];
  // A table WITHOUT ROWID is its own index.
  if ((yield `SELECT 1 FROM pragma_index_info(${quotedText(table)})`).length > 0) return [];
  const columns = yield `SELECT name FROM pragma_table_xinfo(${quotedText(table)})`;
  return used
    .filter((one) => !columns.some(([name]) => foldCase(name as string) === one))
    .map((one) => `${one} AS ${one}`);
}

/** The caller's own memberships are visible too, so that an action can check their role in a second group. */
function visibleRows(
  name: string,
  action: SharingAction,
  { tables, members }: SharingDefinition,
): string {
  const owned = ownedRows(name, tables[name]!, action);
  return name === members.table ? `${owned} OR ${quotedName(members.user)} = :user` : owned;
}

function ownedRows(alias: string, { group, user }: SharedTable, { allow }: SharingAction): string {
  const column = `${quotedName(alias)}.${quotedName(group ?? user!)}`;
  if (group === undefined) return `${column} = :user`;
  return allow === 'self' ? '0' : `${column} = :group`;
}

function hideTables(tokens: readonly NamedToken[], queries: ReadonlyMap<string, string>): Edit[] {
  if (queries.size === 0) return [];
  const list = [...queries].map(
    ([table, query]) => `${quotedName(table)} AS NOT MATERIALIZED (${query})`,
  );
  const [first, second] = tokens as [NamedToken, NamedToken?];
  const { to } = second?.word === 'RECURSIVE' ? second : first;
  const edits: Edit[] = [
    first.word === 'WITH' ? [to, to, ` ${list}, `] : [first.from, first.from, `WITH ${list} `],
  ];
  // With its database, a name would reach the table itself.
  const target = targetOf(tokens);
  for (const [at, { name, from }] of tokens.entries()) {
    const isQualified = tokens[at - 1]?.word === '.' && tokens[at - 2]?.name === 'main';
    if (isQualified && queries.has(name) && at !== target?.at)
      edits.push([tokens[at - 2]!.from, from, ' ']);
  }
  return edits;
}

/** Otherwise the fence's refusal would reveal that another owner's row meets the statement's condition. */
function fenceTarget(
  tokens: readonly NamedToken[],
  target: Target,
  table: SharedTable,
  action: SharingAction,
): Edit[] {
  const owned = ownedRows(target.alias, table, action);
  const clauses = tokens.slice(target.at);
  if (target.verb !== 'INSERT') {
    const { where, end } = conditionOf(clauses, /^(RETURNING|ORDER|LIMIT)$/);
    if (where === undefined) return [[end, end, ` WHERE ${owned}`]];
    return [
      [where, where, ` ${owned} AND (`],
      [end, end, ')'],
    ];
  }
  // An upsert must not silently skip a conflict with another owner's row, so that row always reaches the fence.
  return clauses.flatMap(({ word, depth }, at): Edit[] => {
    if (word !== 'UPDATE' || depth > 0) return [];
    const { where, end } = conditionOf(clauses.slice(at), AFTER_CONDITION);
    if (where === undefined) return [];
    return [
      [where, where, ` CASE WHEN ${owned} THEN (`],
      [end, end, ') ELSE 1 END'],
    ];
  });
}

/** The offsets after the keyword `WHERE`, and after the last token before one of the keywords `next`. */
function conditionOf(
  tokens: readonly NamedToken[],
  next: RegExp,
): { where: number | undefined; end: number } {
  const length = tokens.findIndex(
    ({ word, depth }, at) => at > 0 && depth === 0 && next.test(word),
  );
  const own = length < 0 ? tokens : tokens.slice(0, length);
  const where = own.find(({ word, depth }) => depth === 0 && word === 'WHERE');
  return { where: where?.to, end: own.at(-1)!.to };
}

function edited(sql: string, edits: readonly Edit[]): string {
  let result = '';
  let copied = 0;
  for (const [from, to, text] of edits.toSorted(([a], [b]) => a - b)) {
    result += sql.slice(copied, from) + text;
    copied = to;
  }
  return result + sql.slice(copied);
}
