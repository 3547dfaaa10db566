/**
 * Writes to `sqlite_schema` under `PRAGMA writable_schema`. An edit may change the SQL of a table or index, and add,
 * change or delete views and triggers. The result must be a schema that CREATE statements could have made, and the stored
 * rows must match it.
 */
import { SqlError, type Writer } from '../../../../wasm/engine.ts';
import { Inspector } from '../../../../wasm/sqlite/inspector.ts';
import { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { foldCase, quotedName, quotedText } from '../../../sql/names.ts';
import { unquoted } from '../../../sql/tokenizer.ts';
import { isCrash, isLimit, publicError } from '../../../state-machine/database/errors.ts';
import { type CommandContext, refuseOversized } from '../../../state-machine/database/executor.ts';
import { skipBlank } from '../../../state-machine/database/sql-text.ts';
import { QuorliteError } from '../../../util/error.ts';
import { type Definition, readDefinitions, tokensIn } from './definitions.ts';

const RESERVED = /^(sqlite|quorlite)_/i;
/** The name under which a definition is compiled beside the existing one. */
const TRIAL_NAME = '"edited definition"';
const TABLES = "SELECT name, type, wr, ncol FROM pragma_table_list WHERE schema = 'main'";

type Shape = [name: string, kind: string, isWithoutRowid: number, columns: number];

/** Whether a statement was refused only because it writes to the schema table of the main database. */
export function isRefusedSchemaEdit(error: unknown): boolean {
  return error instanceof SqlError && error.message.startsWith('writing to sqlite_master is not');
}

/** Runs `edit`, checks its result and reloads the schema. After an error, the caller must roll back and reload. */
export function editSchema(context: CommandContext, edit: () => void): void {
  const { writer, capture } = context;
  const trusted = new Trusted(writer);
  const before = readDefinitions(writer);
  const shapes = shapesOf(trusted);
  let changed: Definition[] = [];
  // Until the reload, the connection has the old schema.
  asRefusal(() =>
    trusted.editSchemaAsUser(() => {
      edit();
      changed = changesOf(before, readDefinitions(writer));
      // A table is checked before it is loaded, which has no limits.
      for (const one of changed) if (one.type === 'table') compileDefinition(context, one);
    }),
  );
  context.schema++;
  asRefusal(() => {
    for (const one of changed) if (one.type !== 'table') compileDefinition(context, one);
    const now = shapesOf(trusted);
    const stored = changed.filter(({ rootPage }) => rootPage);
    for (const table of new Set(stored.map(({ table }) => foldCase(table))))
      checkTable(writer, before, shapes.get(table)!, now.get(table)!);
  });
  for (const { type, name } of changed) if (type === 'table') capture?.tableRedefined(name);
}

/** By folded name. */
function shapesOf(trusted: Trusted): Map<string, Shape> {
  return new Map(trusted.run<Shape>(TABLES).map((shape) => [foldCase(shape[0]), shape]));
}

/** Returns the new and changed definitions, after checking that all pages still belong to the same objects. */
function changesOf(before: readonly Definition[], after: readonly Definition[]): Definition[] {
  const old = new Map(before.map((one) => [keyOf(one), one]));
  const seen = new Set<string>();
  const changed: Definition[] = [];
  for (const one of after) {
    const { type, name, table, rootPage, sql } = one;
    if (![type, name, table, sql ?? ''].every(isPlainText)) throw refusal('a field is not text');
    const key = keyOf(one);
    if (seen.has(key)) throw refusal(`two objects are named ${name}`);
    seen.add(key);
    const previous = old.get(key);
    const isInPlace =
      previous?.type === type &&
      previous.name === name &&
      previous.table === table &&
      previous.rootPage === rootPage;
    if (isInPlace && previous.sql === sql) continue;
    if (RESERVED.test(name) || RESERVED.test(table)) throw refusal(`${name} is reserved`);
    if (!isInPlace && !(hasNoPages(one) && (previous === undefined || hasNoPages(previous))))
      throw refusal(`only the SQL of a table or index can change, but ${name} is new or has moved`);
    if (type === 'table' && !rootPage) throw refusal(`${name} is a virtual table`);
    changed.push(one);
  }
  const lost = before.find((one) => !seen.has(keyOf(one)) && !isDeletable(one));
  if (lost !== undefined) throw refusal(`the ${lost.type} ${lost.name} is missing`);
  return changed;
}

/** Triggers have names of their own. */
function keyOf({ type, name }: Definition): string {
  return `${type === 'trigger'} ${foldCase(name)}`;
}

/** A string that shows all its bytes, to us and to SQLite's parser. */
function isPlainText(value: unknown): boolean {
  return typeof value === 'string' && !value.includes('\0') && !value.includes('\ufffd');
}

function hasNoPages({ type, rootPage }: Definition): boolean {
  return (type === 'view' || type === 'trigger') && (rootPage === 0 || rootPage === null);
}

function isDeletable(one: Definition): boolean {
  return hasNoPages(one) && !RESERVED.test(one.name);
}

/** Applies the rules and limits of an ordinary CREATE statement, by compiling the definition under another name. */
function compileDefinition(context: CommandContext, { type, name, sql }: Definition): void {
  const tokens = tokensIn(sql ?? '');
  const kindAt = type === 'index' && tokens[1]?.word === 'UNIQUE' ? 2 : 1;
  const nameAt = kindAt + (tokens[kindAt + 1]?.word === 'IF' ? 4 : 1);
  const isName = (at: number): boolean =>
    foldCase(unquoted(tokens[at]?.text ?? '')) === foldCase(name);
  const isCreate = tokens[0]?.word === 'CREATE' && tokens[kindAt]?.word === type.toUpperCase();
  if (!isCreate || !isName(nameAt) || tokens[nameAt + 1]?.text === '.')
    throw refusal(`the SQL of ${name} does not create that ${type}`);
  if (/libsql_vector_idx/i.test(sql!)) throw refusal(`${name} is a vector index`);
  // A CHECK constraint may qualify a column with the name of its table.
  const isQualifier = (at: number): boolean =>
    type === 'table' && isName(at) && tokens[at + 1]?.text === '.';
  let trial = `CREATE ${tokens
    .slice(1, kindAt + 1)
    .map(({ text }) => text)
    .join(' ')} `;
  for (let i = nameAt; i < tokens.length; i++) {
    const isRenamed = i === nameAt || isQualifier(i);
    trial += isRenamed ? `${TRIAL_NAME} ` : sql!.slice(tokens[i]!.at, tokens[i + 1]?.at);
  }
  refuseOversized(context, trial, 0);
  const { statement, next } = context.writer.prepareNext(trial, 0);
  statement?.finalize();
  // The edit stores the SQL as it is.
  if (statement !== null && new Inspector(context.writer).isTooDeep(statement))
    throw refusal(`group the long chains of AND or OR in the SQL of ${name} with parentheses`);
  // SQLite would ignore the rest, but it would run when a dump is restored.
  if (skipBlank(trial, next, true) < trial.length)
    throw refusal(`the SQL of ${name} has several statements`);
}

/** Checks the rows and indexes of a table against its new definition. `rows` are those of the schema table. */
function checkTable(
  writer: Writer,
  rows: readonly Definition[],
  [, , wasWithoutRowid, columnsBefore]: Shape,
  [name, kind, isWithoutRowid, columns]: Shape,
): void {
  const trusted = new Trusted(writer);
  if (kind !== 'table') throw refusal(`${name} belongs to a virtual table`);
  if (isWithoutRowid !== wasWithoutRowid || columns < columnsBefore)
    throw refusal(`the stored rows of ${name} have another layout`);
  const hasRow = (object: string): boolean => rows.some((one) => one.name === object);
  const [table] = readDefinitions(writer, `type = 'table' AND name = ${quotedText(name)}`);
  if (
    tokensIn(table!.sql!).some(({ word }) => word === 'AUTOINCREMENT') &&
    !hasRow('sqlite_sequence')
  )
    throw refusal('AUTOINCREMENT needs the table sqlite_sequence');
  const indexes = trusted.run<[number, string, number, string, number]>(
    `PRAGMA main.index_list(${quotedText(name)})`,
  );
  for (const [, index, , origin] of indexes) {
    if (!hasRow(index) && !(isWithoutRowid && origin === 'pk'))
      throw refusal(`a new constraint of ${name} needs an index`);
  }
  const partial = indexes.filter(([, , , , isPartial]) => isPartial).map(([, index]) => index);
  const [[verdict]] = trusted.run(`PRAGMA main.integrity_check(${quotedText(name)})`) as [[string]];
  // A partial index may have surplus entries. SQLite reports them from version 3.55, after all other faults.
  const hasSurplus = partial.some((index) => verdict === `wrong # of entries in index ${index}`);
  if (verdict !== 'ok' && !hasSurplus) throw refusal(verdict);
  for (const index of partial) trusted.run(`REINDEX main.${quotedName(index)}`);
}

/** Reports the errors of SQLite as a refusal of the edit. */
function asRefusal(run: () => void): void {
  try {
    run();
  } catch (error) {
    if (!(error instanceof SqlError) || isCrash(error) || isLimit(error)) throw error;
    throw refusal(publicError(error).message);
  }
}

function refusal(why: string): QuorliteError {
  return new QuorliteError(
    'SQL_NOT_ALLOWED',
    `this edit of sqlite_schema is not allowed, and nothing was applied: ${why.slice(0, 1000)}`,
    { sqliteCode: 'SQLITE_AUTH', hint: 'use ALTER TABLE, or rebuild the table' },
  );
}
