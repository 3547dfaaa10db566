/** Compiles the statements of an action, and checks that the fence can hold for everything that they change. */

import { foldCase } from '../../../../sql/names.ts';
import { kindAt, skipBlank, tokensOf } from '../../../../sql/tokenizer.ts';
import { didYouMean } from '../../../../util/did-you-mean.ts';
import {
  conditionOf,
  createsGroup,
  type SharedTable,
  type SharingAction,
  type SharingDefinition,
  statementsOfAction,
} from '../wire/definition.ts';
import { attempt, type ForeignKey, type Querying, type Rows, type Schema } from './schema.ts';
import { assignedColumns, type ColumnName, raisesBeforeFence } from './sql-facts.ts';
import { groupType, noTable, type Report } from './tables.ts';

const QUERY_OR_CHANGE = /^(SELECT|VALUES|WITH|INSERT|REPLACE|UPDATE|DELETE)$/;
/** Marks a `Delete` instruction that is a part of an UPDATE. */
const OPFLAG_ISUPDATE = 4;
/** Replaces a parameter. SQLite would compile a plain NULL as a request for a new rowid. */
export const ANY_VALUE = 'CAST(NULL AS TEXT)';
const ROWID = /^(rowid|oid|_rowid_)$/;

/** Returns the SQL of the triggers that the action can fire, by name. */
export function* checkAction(
  action: SharingAction,
  definition: SharingDefinition,
  schema: Schema,
  report: Report,
): Querying<Map<string, string>> {
  const { allow, args = {} } = action;
  const parameters = [':user', ...Object.keys(args).map((name) => `:${name}`)];
  if (allow !== 'self') parameters.push(':group');
  if (createsGroup(action) && groupType(definition, schema) !== 'TEXT')
    report("'new-group' needs TEXT group columns");
  const condition = conditionOf(action);
  if (condition !== undefined) {
    const [key] = Object.keys(allow);
    const program = yield* compile(condition, parameters, (problem) =>
      report(`${key}: ${problem}`),
    );
    if (program.some(([, opcode, , writes]) => opcode === 'Transaction' && writes))
      report(`${key} must be a query: move changes to run`);
    if (!createsGroup(action) && ![...tokensOf(condition)].some(({ word }) => word === ':GROUP'))
      report('if must use :group', 'if');
  }
  const statements = statementsOfAction(action);
  if (statements.filter(({ returns }) => returns).length > 1)
    report('only one statement can have returns');
  const programs: Rows[] = [];
  for (const [i, { sql }] of statements.entries())
    programs.push(yield* compile(sql, parameters, (problem) => report(`run[${i}]: ${problem}`)));
  const program = programs.flat();
  checkFence(programs, action, definition, schema, report);
  if (allow === 'self') checkSelf(programs, action, definition, schema, report);

  const assigned = statements.flatMap(({ sql }, i) =>
    programs[i]!.length > 0 ? [...assignedColumns(sql)] : [],
  );
  const comments = new Set(program.map(([, opcode, , , , p4]) => opcode === 'Init' && p4));
  const fired = new Map(
    [...schema.triggers].filter(([name]) => comments.has(`-- TRIGGER ${name}`)),
  );
  for (const [name, sql] of fired) {
    assigned.push(...assignedColumns(sql));
    if (raisesBeforeFence(sql))
      report(`the RAISE in ${name} could quote another group's row`, 'raise');
  }
  checkKeyChanges(assigned, action, definition, schema, report);
  checkCounters(program, assigned, schema, report);
  return fired;
}

/** Returns the instructions of a statement, with those of its triggers and cascades. An invalid statement has none. */
function* compile(sql: string, parameters: readonly string[], report: Report): Querying<Rows> {
  const tokens = [...tokensOf(sql)];
  const isAllowed = QUERY_OR_CHANGE.test(tokens[0]?.word ?? '');
  if (!isAllowed || skipBlank(sql, tokens.at(-1)!.to, true) < sql.length) {
    report('must be one SELECT, INSERT, UPDATE or DELETE');
    return [];
  }
  const unbound = tokens.map(({ from, to }) => {
    const token = sql.slice(from, to);
    if (kindAt(sql, from) !== 'parameter') return token;
    if (parameters.includes(token)) return ANY_VALUE;
    if (token === ':group') report("'self' has no :group; allow a list of roles");
    else
      report(
        `unknown parameter ${token}${didYouMean(token, parameters) || '; declare it in args, and write it as :name'}`,
      );
    return 'NULL';
  });
  const program = yield* attempt(`EXPLAIN ${unbound.join(' ')}`);
  if (typeof program !== 'string') return program;
  report(program);
  return [];
}

function writtenTables(program: Rows, { byPage }: Schema): Set<string | undefined> {
  const written = new Set<string | undefined>();
  for (const [, opcode, p1, p2] of program) {
    if (opcode === 'OpenWrite') written.add(byPage.get(p2));
    else if (opcode === 'Clear') written.add(byPage.get(p1));
  }
  return written;
}

/** Without a group, the fence refuses every row of a group table. Triggers and cascades may change no row, so they pass. */
function checkSelf(
  programs: readonly Rows[],
  { unfenced = [] }: SharingAction,
  { tables }: SharingDefinition,
  schema: Schema,
  report: Report,
): void {
  // The addresses start again at 0 in each trigger and cascade.
  const direct = programs.flatMap((rows) => rows.filter(([address], i) => Number(address) === i));
  for (const table of writtenTables(direct, schema)) {
    if (table === undefined || !tables[table]?.group || unfenced.includes(table)) continue;
    report(`'self' has no group, so it cannot write ${table}`, 'self', table);
  }
}

/** Leaves out the subprograms of foreign key actions. Unlike those of triggers, they begin without a comment. */
function withoutForeignKeyActions(program: Rows): Rows {
  let isKept = true;
  return program.filter(([, opcode, , , , comment], i) => {
    if (opcode === 'Init' && i > 0) isKept = Boolean(comment);
    return isKept;
  });
}

function checkFence(
  programs: readonly Rows[],
  { unfenced = [] }: SharingAction,
  { tables, cascades = [] }: SharingDefinition,
  schema: Schema,
  report: Report,
): void {
  const program = programs.flat();
  const bySql = writtenTables(programs.flatMap(withoutForeignKeyActions), schema);
  const open = [...unfenced, ...cascades];
  const deleted = new Set<unknown>();
  for (const [, opcode, , p2, , p4] of program)
    if (opcode === 'Delete' && !((p2 as number) & OPFLAG_ISUPDATE)) deleted.add(p4);
  for (const table of unfenced) if (!schema.kinds.has(table)) report(noTable(table, schema));
  for (const table of writtenTables(program, schema)) {
    if (table === undefined || table === 'sqlite_sequence') continue;
    const hasOwner = tables[table]?.group ?? tables[table]?.user;
    const [permitted, remedy] = bySql.has(table)
      ? [unfenced, 'owner' as const]
      : [open, 'cascades' as const];
    if (!hasOwner && !permitted.includes(table))
      report(`it can write ${table}, whose rows have no group or user`, remedy, table);
    if (!deleted.has(table)) continue;
    for (const key of schema.foreignKeys.filter(({ parent }) => parent === foldCase(table))) {
      const { child, onDelete } = key;
      const yields = /CASCADE|SET NULL/.test(onDelete) && open.includes(child);
      if (yields || keepsOwner(key, onDelete, tables[child], tables[table])) continue;
      report(`rows of ${child} can block its deletions from ${table}`, 'DELETE', child);
    }
  }
}

/** A reference blocks a change of its parent's key just as it blocks a deletion. */
function checkKeyChanges(
  assigned: readonly ColumnName[],
  { unfenced = [] }: SharingAction,
  { tables, cascades = [] }: SharingDefinition,
  schema: Schema,
  report: Report,
): void {
  const changed = [...assigned];
  const checked = new Set<unknown>();
  for (const [parent, column] of changed) {
    const table = Object.keys(tables).find((name) => foldCase(name) === parent) ?? parent;
    for (const [generated, inputs] of schema.generated.get(parent) ?? []) {
      if (!inputs.includes(column) || checked.has(inputs)) continue;
      checked.add(inputs);
      changed.push([parent, generated]);
    }
    for (const key of schema.foreignKeys) {
      const { child, onUpdate, pairs } = key;
      const pair = pairs.find(([, to]) => to === column || ROWID.test(column));
      if (key.parent !== parent || pair === undefined || checked.has(pair)) continue;
      checked.add(pair);
      if (onUpdate === 'CASCADE') changed.push([foldCase(child), pair[0]]);
      const owner = tables[child]?.group ?? tables[child]?.user;
      const ownerName = foldCase(owner ?? '');
      const isOwner =
        pair[0] === ownerName || schema.generated.get(foldCase(child))?.has(ownerName);
      // The caller would choose the new owner of the child's rows.
      const setsOwner = isOwner && onUpdate !== 'SET NULL';
      const mayCascade = cascades.includes(child) && !setsOwner;
      // `checkFence` has reported a table without an owner that the action may not write.
      const isFenced = owner && !unfenced.includes(child) && !mayCascade;
      const yields = /CASCADE|SET NULL/.test(onUpdate) && !isFenced;
      if (yields || keepsOwner(key, onUpdate, tables[child], tables[table])) continue;
      const remedy = setsOwner ? 'pair' : 'UPDATE';
      report(`rows of ${child} can block its updates of ${table}.${column}`, remedy, child);
    }
  }
}

/** After the largest integer, `AUTOINCREMENT` fails every insert that needs a new id. */
function checkCounters(
  program: Rows,
  assigned: readonly ColumnName[],
  { counters }: Schema,
  report: Report,
): void {
  const withGivenId = new Set<unknown>();
  for (const [i, [, opcode, , rowid]] of program.entries()) {
    // `MemMax` advances the counter. Only an id that the SQL supplies needs a check of its type.
    if (opcode !== 'MemMax' || program[i - 1]![1] !== 'MustBeInt') continue;
    const insert = program
      .slice(i)
      .find(([, later, , , key]) => later === 'Insert' && key === rowid);
    withGivenId.add(insert?.[5]);
  }
  for (const [table, id] of counters) {
    const isUpdated = assigned.some(
      ([name, column]) =>
        name === foldCase(table) && (column === foldCase(id) || ROWID.test(column)),
    );
    if (isUpdated || withGivenId.has(table)) report(`it sets ${table}.${id}`, 'counter');
  }
}

/** Whether a child row always has the owner of its parent. */
export function keepsOwner(
  { pairs }: ForeignKey,
  onChange: string,
  child?: SharedTable,
  parent?: SharedTable,
): boolean {
  const kind = child?.group ? 'group' : 'user';
  const [from, to] = [child?.[kind], parent?.[kind]];
  if (!from || !to || onChange.startsWith('SET')) return false;
  return pairs.some((pair) => pair[0] === foldCase(from) && pair[1] === foldCase(to));
}
