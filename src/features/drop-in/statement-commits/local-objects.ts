/**
 * Writes that use objects which exist only on the driver's connection. TEMP tables and views are copied to the replicas for
 * the duration of the commit. Functions, virtual tables and TEMP triggers of the application are refused.
 */

import { foldCase, quotedName, quotedText } from '../../../sql/names.ts';
import { tokensOf, unquoted } from '../../../sql/tokenizer.ts';
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import type { Compiled, Facts } from '../compiler.ts';
import type { LocalDatabase } from '../engine/database.ts';
import { needsPages } from '../errors.ts';

export interface CopyStatement {
  readonly sql: string;
  readonly values: readonly BoundValue[];
}

interface TempObject {
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly sql: string;
}

/** Tables that describe the connection instead of the database. */
const OF_CONNECTION = ['sqlite_temp_master', 'pragma_table_list', 'pragma_function_list'];
const ROWID_NAMES = ['_rowid_', 'rowid', 'oid'];

/** The functions in the definitions of a statement's tables and their indexes, which the authorizer does not report. */
function schemaFunctions(local: LocalDatabase, { sources, tables }: Facts): Set<string> {
  const names = [...sources, ...tables].map(quotedText);
  const definitions = `SELECT sql FROM main.sqlite_schema WHERE type IN ('table', 'index') AND sql NOT NULL AND tbl_name COLLATE NOCASE IN (${names})`;
  const found = new Set<string>();
  for (const [sql] of local.rows(definitions) as string[][]) {
    const tokens = [...tokensOf(sql!)];
    for (const [at, { from, to, depth, word }] of tokens.entries()) {
      const isName = tokens[at - 1]?.word === 'REFERENCES';
      const isOperator = /^(?:LIKE|GLOB|REGEXP)$/.test(word);
      if (isOperator || (depth > 0 && !isName && tokens[at + 1]?.word === '('))
        found.add(foldCase(unquoted(sql!.slice(from, to))));
    }
  }
  return found;
}

/** Throws if replicas could not run this write. */
export function refuseLocalObjects(local: LocalDatabase, { facts, changesRows }: Compiled): void {
  const isInSchema = (schema: string, condition: string, name: string): boolean =>
    local.rows(
      `SELECT 1 FROM ${schema}.sqlite_schema WHERE ${condition} AND name = ${quotedText(name)} COLLATE NOCASE`,
    ).length > 0;
  if (facts.isAltered) {
    throw needsPages(
      'a write that the authorizer changes with SQLITE_IGNORE',
      'leave those columns out of the statement, or return SQLITE_DENY',
    );
  }
  const inSchema = local.applicationNames.size > 0 ? schemaFunctions(local, facts) : null;
  for (const name of local.applicationNames) {
    const isCalled = facts.functions.has(name) || inSchema!.has(name);
    if (isCalled || (facts.sources.has(name) && !isInSchema('main', '1', name))) {
      throw needsPages(
        `a write that uses ${name}, which the application defines,`,
        'compute the values with a SELECT or in JavaScript, and pass them as parameters',
      );
    }
  }
  for (const name of facts.programs) {
    if (isInSchema('temp', "type = 'trigger'", name))
      throw needsPages(`a write that fires the TEMP trigger ${name}`, 'use an ordinary trigger');
  }
  const own = changesRows && OF_CONNECTION.find((name) => facts.sources.has(name));
  if (own) throw needsPages(`a write that reads ${own}`, 'pass its values as parameters');
  for (const name of facts.databases) {
    if (name !== 'main' && name !== 'temp')
      throw needsPages(`a write that uses the attached database ${name}`, 'use a TEMP table');
  }
}

/** The TEMP objects that the replicas have at some point of a log, as the statements that drop them. */
export type TempCopies = ReadonlyMap<string, string>;

/** The statements that create the TEMP objects that `sql` may use, apart from the `copied` ones. */
export function copyTempObjects(
  local: LocalDatabase,
  sql: string,
  copied: TempCopies,
  hasChangedLike: boolean,
): { statements: CopyStatement[]; copies: TempCopies } {
  const objects = local
    .rows(
      'SELECT type, name, tbl_name, sql FROM temp.sqlite_schema WHERE sql NOT NULL ORDER BY rowid',
    )
    .map(([type, name, table, sql]) => ({ type, name, table, sql }) as TempObject);
  const statements: CopyStatement[] = [];
  const copies = new Map(copied);
  // The authorizer does not report every table, so any name in the SQL counts.
  const texts = objects.length === 0 ? [] : [sql];
  for (const text of texts) {
    for (const { from, to } of tokensOf(text)) {
      const token = foldCase(unquoted(text.slice(from, to)));
      if (copies.has(token)) continue;
      for (const object of objects) {
        const { type, name, table } = object;
        if (foldCase(table) !== token || type === 'trigger') continue;
        if (type !== 'index') copies.set(token, `DROP ${type} IF EXISTS temp.${quotedName(name)}`);
        if (type === 'view') texts.push(object.sql);
        // Replicas compute stored columns again, with the current setting.
        if (hasChangedLike && type === 'table' && /\bLIKE\b.*\bSTORED\b/is.test(object.sql)) {
          throw needsPages(
            `after PRAGMA case_sensitive_like, a write that uses the TEMP table ${name}`,
            'replace its stored generated column with an ordinary one',
          );
        }
        copyObject(local, object, statements);
      }
    }
  }
  return { statements, copies };
}

function copyObject(local: LocalDatabase, object: TempObject, into: CopyStatement[]): void {
  const { type, name, sql } = object;
  if (sql.startsWith('CREATE VIRTUAL'))
    throw needsPages(`a write that uses the TEMP virtual table ${name}`, 'use an ordinary one');
  // SQLite stores the definition without TEMP. An index follows its table by itself.
  into.push({ sql: type === 'index' ? sql : sql.replace('CREATE ', 'CREATE TEMP '), values: [] });
  if (type !== 'table') return;
  const table = `temp.${quotedName(name)}`;
  const declared = local.rows(
    `SELECT name, hidden FROM pragma_table_xinfo(${quotedText(name)}, 'temp')`,
  ) as [string, bigint][];
  const names = declared.flatMap(([column, hidden]) => (hidden ? [] : quotedName(column)));
  // If columns hide all three names, no statement can read the row id.
  const rowid = ROWID_NAMES.find((one) => declared.every(([column]) => foldCase(column) !== one));
  const hasRowid = `SELECT 1 FROM pragma_table_list(${quotedText(name)}) WHERE schema = 'temp' AND NOT wr`;
  const columns = rowid && local.rows(hasRowid).length > 0 ? [rowid, ...names] : names;
  let rawRows: SqlValue[][] | undefined;
  for (const [at, row] of local.rows(`SELECT ${columns} FROM ${table} NOT INDEXED`).entries()) {
    const marks = columns.map(() => '?');
    const values = row.map((value, column): BoundValue => {
      if (typeof value === 'number') return { $real: value };
      if (typeof value !== 'string' || !value.includes('\ufffd')) return value;
      // Text that is not UTF-8 does not survive as a string.
      const casts = columns.map((name) => `CAST(${name} AS BLOB)`);
      rawRows ??= local.rows(`SELECT ${casts} FROM ${table} NOT INDEXED`);
      marks[column] = 'CAST(? AS TEXT)';
      return rawRows[at]![column]!;
    });
    into.push({ sql: `INSERT INTO ${table} (${columns}) VALUES (${marks})`, values });
  }
}
