/**
 * Finds what an action reads or changes beyond the reach of the fence, without naming the table. SQLite decides whether a
 * statement reads a table: it does if it no longer compiles once that name is hidden.
 */

import { foldCase, quotedName } from '../../../../sql/names.ts';
import { kindAt } from '../../../../sql/tokenizer.ts';
import {
  createsGroup,
  type SharingAction,
  type SharingDefinition,
  statementsOfAction,
} from '../wire/definition.ts';
import { ANY_VALUE } from './actions.ts';
import { fencedSql, rowidColumns, withTableAs } from './fenced-sql.ts';
import { BEFORE_ALL_COLUMNS } from './online.ts';
import { attempt, type Querying, type Schema } from './schema.ts';
import {
  headOfTrigger,
  mayNameTable,
  type NamedToken,
  statementsOf,
  statementsOfTrigger,
  targetOf,
} from './sql-facts.ts';
import { noTable, type Report } from './tables.ts';
import { type FencedTable, fencedTable, testsOtherRows } from './trigger-conditions.ts';

/** Tables and table functions that have data of all groups, but no entry in the schema. */
const BUILT_IN = /^(sqlite_|pragma_|dbstat$|vector_top_k$)/;
const ROWID = /^(rowid|oid|_rowid_)$/;
const NO_TABLE = 'SELECT 1 FROM main.quorlite_probe';
const EQUALS = /^(==?|IS)$/;

type Tokens = readonly NamedToken[];

interface Subject {
  readonly action: SharingAction;
  readonly definition: SharingDefinition;
  readonly schema: Schema;
  readonly report: Report;
}

/** The action has passed `checkAction`, which has returned the `triggers` that it can fire. */
export function* checkUnfencedUses(
  action: SharingAction,
  triggers: ReadonlyMap<string, string>,
  definition: SharingDefinition,
  schema: Schema,
  report: Report,
): Querying<void> {
  const subject = { action, definition, schema, report };
  for (const table of action.reads ?? [])
    if (!schema.kinds.has(table) && !BUILT_IN.test(table)) report(noTable(table, schema));
  for (const [i, { sql }] of statementsOfAction(action).entries())
    yield* checkStatement(`run[${i}]`, sql, subject);
  for (const [name, sql] of triggers) yield* checkTrigger(`the trigger ${name}`, sql, subject);
}

function* checkStatement(place: string, sql: string, subject: Subject): Querying<void> {
  const { action, definition, report } = subject;
  const [tokens = []] = statementsOf(sql);
  checkVirtualTarget(place, tokens, subject);
  for (const table of yield* unnamedReads(tokens, subject)) {
    const problem = yield* whyNotFenced(table, tokens, subject);
    if (problem !== undefined) report(`${place} reads ${table}, ${problem}`, 'reads', table);
  }
  const fenced = yield* fencedSql(sql, action, definition);
  const program = fenced === sql ? [] : yield* explain(fenced);
  if (typeof program === 'string')
    report(`${place}: its reads cannot be fenced (${program})`, 'rewrite');
}

function* checkTrigger(place: string, sql: string, subject: Subject): Querying<void> {
  const head = headOfTrigger(sql);
  for (const tokens of statementsOfTrigger(sql)) {
    const isSafe = head.isAfter && (onlyAdds(tokens) || followsRow(tokens, head.table, subject));
    if (!isSafe) checkVirtualTarget(place, tokens, subject);
    checkCondition(place, tokens, head, subject);
    const [standalone = []] = statementsOf(outsideTrigger(tokens));
    for (const table of yield* unnamedReads(standalone, subject))
      subject.report(
        `${place} reads ${table}, and a trigger's reads are not fenced`,
        'reads',
        table,
      );
  }
}

function checkCondition(
  place: string,
  tokens: Tokens,
  head: ReturnType<typeof headOfTrigger>,
  subject: Subject,
): void {
  const target = targetOf(tokens);
  const changed = target && fencedIn(target.table, subject);
  if (target === undefined || changed === undefined) return;
  const name = spelled(target.table, subject.schema);
  if (subject.action.reads?.includes(name)) return;
  const table = fencedIn(head.table, subject);
  const row = table && { table, checked: head.isAfter ? ['old', 'new'] : ['old'] };
  if (!testsOtherRows(tokens, target, changed, row)) return;
  const problem = `${place} searches all rows of ${name}, because its WHERE neither compares ${changed.owner} with the owner of the trigger's row, nor consists of a primary key`;
  subject.report(problem, 'reads', name);
}

/** Undefined unless the fence checks the action's changes of this table. */
function fencedIn(
  folded: string,
  { action, definition, schema }: Subject,
): FencedTable | undefined {
  const name = spelled(folded, schema);
  if (action.unfenced?.includes(name)) return undefined;
  const key = [...(schema.columns.get(name) ?? [])].filter(([, column]) => column.key > 0);
  return fencedTable(
    name,
    definition.tables[name] ?? {},
    key.map(([column]) => column),
  );
}

/** The tables that a statement reads, except those that the definition lets it read whole. */
function* unnamedReads(
  tokens: Tokens,
  { action, definition, schema }: Subject,
): Querying<string[]> {
  const named = [...(action.reads ?? []), ...(action.unfenced ?? [])];
  const target = targetOf(tokens);
  const candidates = tokens.filter((_, at) => mayNameTable(tokens, at, target));
  // To change the rows of a view, SQLite first selects them.
  const isViewRead =
    target &&
    target.verb !== 'INSERT' &&
    schema.kinds.get(spelled(target.table, schema)) === 'view';
  const names = new Set(candidates.map(({ name }) => name));
  if (isViewRead) names.add(target.table);
  const found: string[] = [];
  for (const name of names) {
    const table = spelled(name, schema);
    if (!schema.kinds.has(table) && !BUILT_IN.test(name)) continue;
    if (named.includes(table) || definition.tables[table]?.everyone) continue;
    const isTarget = isViewRead && name === target.table;
    if (isTarget || !(yield* compiles(withTableAs(textOf(tokens), name, NO_TABLE))))
      found.push(table);
  }
  return found;
}

/** Also refuses a read that the fence would make useless, because a check that finds no row may admit every call. */
function* whyNotFenced(
  table: string,
  tokens: Tokens,
  { action, definition }: Subject,
): Querying<string | undefined> {
  const { group, user } = definition.tables[table] ?? {};
  if (group === undefined && user === undefined) return 'whose rows have no group or user';
  const readsOwnMemberships =
    table === definition.members.table && tokens.some(({ text }) => text === ':user');
  if (!readsOwnMemberships) {
    if (group && action.allow === 'self') return "but 'self' has no group";
    if (group && createsGroup(action)) return 'but a new group has no rows';
    const own = group ? ':group' : ':user';
    if (yield* asksForOtherOwner(table, (group ?? user)!, own, tokens))
      return `but it compares ${group ?? user} with another value than ${own}`;
  }
  if (hasAllColumns(tokens) && (yield* rowidColumns(table, tokens)).length > 0)
    return 'and uses both rowid and * or NATURAL. Name the columns instead';
  return undefined;
}

/** Whether the statement compares the table's `column` with a list, a literal or another parameter than `own`. */
function* asksForOtherOwner(
  table: string,
  column: string,
  own: string,
  tokens: Tokens,
): Querying<boolean> {
  function isOther(operator: NamedToken | undefined, value: NamedToken | undefined): boolean {
    if (operator === undefined || value === undefined || !EQUALS.test(operator.word)) return false;
    return /^(parameter|string|number)$/.test(kindAt(value.text, 0)) && value.text !== own;
  }
  for (const [at, token] of tokens.entries()) {
    if (token.name !== foldCase(column)) continue;
    const start = tokens[at - 1]?.word === '.' ? at - 2 : at;
    const isCompared =
      tokens[at + 1]?.word === 'IN' ||
      isOther(tokens[at + 1], tokens[at + 2]) ||
      isOther(tokens[start - 1], tokens[start - 2]);
    if (!isCompared) continue;
    // Other tables may have a column of this name. Only this one gets the marker.
    const marked = textOf(tokens.with(at, { ...token, text: 'quorlite_probe' }));
    const query = `SELECT *, 1 AS quorlite_probe FROM main.${quotedName(table)}`;
    if (yield* compiles(withTableAs(marked, foldCase(table), query))) return true;
  }
  return false;
}

function hasAllColumns(tokens: Tokens): boolean {
  return tokens.some(({ word }, at) => {
    const before = tokens[at - 1]?.word ?? '';
    const isStar = word === '*' && before !== 'RETURNING' && BEFORE_ALL_COLUMNS.test(before);
    return isStar || word === 'NATURAL';
  });
}

/** SQLite does not report the changed rows of a virtual table to the fence. */
function checkVirtualTarget(
  place: string,
  tokens: Tokens,
  { action, schema, report }: Subject,
): void {
  const target = targetOf(tokens);
  if (target === undefined) return;
  const table = spelled(target.table, schema);
  const isVirtual =
    schema.kinds.get(table) !== 'view' && ![...schema.byPage.values()].includes(table);
  if (isVirtual && !action.unfenced?.includes(table))
    report(`${place} changes the virtual table ${table}`, 'virtual', table);
}

/** An insert into the column with the name of an FTS5 table is a command, which can delete entries. */
function onlyAdds(tokens: Tokens): boolean {
  const target = targetOf(tokens);
  const isPlainInsert = tokens[0]?.word === 'INSERT' && tokens[1]?.word === 'INTO';
  return isPlainInsert && !tokens.some(({ name }, at) => at > target!.at && name === target!.table);
}

/** Whether a statement of an `AFTER` trigger on `name` uses the key or the owner of the row that the fence has checked. */
function followsRow(
  tokens: Tokens,
  name: string,
  { action, definition, schema }: Subject,
): boolean {
  const table = spelled(name, schema);
  if (action.unfenced?.includes(table)) return true;
  const used = tokens.filter((_, at) => isOfRow(tokens, at - 2)).map((token) => token.name);
  const { group, user } = definition.tables[table] ?? {};
  const owner = group ?? user;
  if (used.some((column) => ROWID.test(column) || (owner && column === foldCase(owner))))
    return true;
  const key = [...(schema.columns.get(table) ?? [])].filter(([, column]) => column.key > 0);
  return key.length > 0 && key.every(([column]) => used.includes(foldCase(column)));
}

/** Whether the tokens from `at` on are `new.COLUMN` or `old.COLUMN`. */
function isOfRow(tokens: Tokens, at: number): boolean {
  return /^(new|old)$/.test(tokens[at]?.name ?? '') && tokens[at + 1]?.word === '.';
}

/** Replaces what only a trigger may use: its row, and `RAISE`. */
function outsideTrigger(tokens: Tokens): string {
  const isRaise = (at: number): boolean =>
    tokens[at]?.word === 'RAISE' && tokens[at + 1]?.word === '(';
  const texts = tokens.map(({ text }, at) => {
    if (isOfRow(tokens, at)) return ANY_VALUE;
    if (isOfRow(tokens, at - 1) || isOfRow(tokens, at - 2)) return '';
    if (isRaise(at)) return 'coalesce';
    return isRaise(at - 2) ? 'NULL, NULL' : text;
  });
  return texts.join(' ');
}

/** The name as the schema spells it, if it has such a table. */
function spelled(folded: string, { kinds }: Schema): string {
  for (const name of kinds.keys())
    if (name.length === folded.length && foldCase(name) === folded) return name;
  return folded;
}

function textOf(tokens: Tokens): string {
  return tokens.map(({ text }) => text).join(' ');
}

function explain(sql: string): ReturnType<typeof attempt> {
  const [tokens = []] = statementsOf(sql);
  const unbound = tokens.map(({ text }) => (kindAt(text, 0) === 'parameter' ? ANY_VALUE : text));
  return attempt(`EXPLAIN ${unbound.join(' ')}`);
}

function* compiles(sql: string): Querying<boolean> {
  return typeof (yield* explain(sql)) !== 'string';
}
