/** Derives from a logged DELETE, UPDATE or DROP TABLE what a table restore needs to undo it. */

import { bytesToHex } from '@noble/hashes/utils.js';
import { foldCase, quotedText } from '../../sql/names.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { rowWriteOf } from '../../sql/row-writes.ts';
import { statementsOf } from '../../sql/statements.ts';
import { kindAt, Tokens, tokensOf } from '../../sql/tokenizer.ts';
import type { DecodedStatement } from '../../wire/operation.ts';
import type { TableChange } from '../backup-contract.ts';

const MAX_SQL_LENGTH = 20_000;
/** As in the log listing, longer values and further parameters are never shown. */
export const MAX_VALUE = 1000;
export const MAX_PARAMS = 100;
/** A condition with one of these would select other rows when it runs again. */
const VOLATILE =
  /'(?:now|subsec(?:ond)?)'|\bcurrent_(?:date|time)|\b(?:random(?:blob)?|(?:total_)?changes|last_insert_rowid)\s*\(|\b(?:date|time|datetime|julianday|unixepoch)\s*\(\s*\)|\bstrftime\s*\(\s*'[^']*'\s*\)/i;

type Params = DecodedStatement['params'];

/** `sql` is one statement. Without `params`, a condition that has parameters is omitted. */
export function tableChangeOf(sql: string, params: Params): TableChange | null {
  const tokens = new Tokens(sql);
  let action: TableChange['action'];
  if (tokens.take('DELETE', 'FROM')) action = 'delete';
  else if (tokens.take('DROP', 'TABLE')) action = 'drop';
  else if (tokens.take('UPDATE')) action = 'update';
  else return null;
  if (tokens.take('OR')) tokens.next();
  tokens.take('IF', 'EXISTS');
  let table = tokens.name();
  if (tokens.take('.')) table = tokens.name();
  const hasAlias = tokens.take('AS');
  const hasCondition = action !== 'drop' && !hasAlias && sql.length <= MAX_SQL_LENGTH;
  const where = hasCondition ? conditionOf(sql, tokens.at, params) : null;
  const isExact = where !== null && where.length <= MAX_SQL_LENGTH && !VOLATILE.test(where);
  return { action, table, ...(isExact && { where }) };
}

/** The statements of an entry so far. A restore evaluates a condition on the state before all of them. */
export class EarlierWrites {
  /** Parsed only on demand, because most entries do not match a search. */
  readonly #scripts: string[] = [];
  readonly #tables = new Set<string>();

  add(script: string): void {
    this.#scripts.push(script);
  }

  /** Whether they name a table as their target that `where`, a condition on `table`, may read. */
  affect(table: string, where: string): boolean {
    for (const script of this.#scripts.splice(0)) {
      for (const { sql } of statementsOf(script)) {
        const change = tableChangeAt(sql);
        const written = change?.table ?? rowWriteOf(sql).table;
        if (written !== '') this.#tables.add(written);
        if (change?.verb === 'rename') this.#tables.add(change.to);
      }
    }
    return this.#tables.has(foldCase(table)) || (this.#tables.size > 0 && hasSubquery(where));
  }
}

/** A subquery may read any table, because the log does not show which names are views. */
function hasSubquery(condition: string): boolean {
  let previous = '';
  for (const { word } of tokensOf(condition)) {
    if (word === 'SELECT' || (previous === 'IN' && word !== '(')) return true;
    previous = word;
  }
  return false;
}

/** The WHERE clause with the values of its parameters. Null if it alone does not select the rows. */
function conditionOf(sql: string, tableEnd: number, params: Params): string | null {
  const numbers = new Map<string, number>();
  let count = 0;
  let condition: string | null = null;
  let previous = { word: '', to: 0 };
  let hasEnded = false;
  for (const token of tokensOf(sql)) {
    const { word, from, to, depth } = token;
    const clause = depth === 0 && from >= tableEnd ? word : '';
    if (clause === 'LIMIT' || (clause === 'FROM' && previous.word !== 'DISTINCT')) return null;
    hasEnded ||= clause === 'RETURNING';
    const isInCondition = condition !== null && !hasEnded;
    let text: string | null = sql.slice(from, to);
    if (kindAt(sql, from) === 'parameter') {
      const number =
        text === '?'
          ? count + 1
          : Number(/^\?(\d+)$/.exec(text)?.[1] ?? numbers.get(text) ?? count + 1);
      numbers.set(text, number);
      count = Math.max(count, number);
      text = number > MAX_PARAMS ? null : literalOf(boundValue(params, text, number));
    }
    if (isInCondition && text === null) return null;
    if (isInCondition) condition += (from > previous.to ? ' ' : '') + text;
    else if (clause === 'WHERE') condition = '';
    previous = token;
  }
  return condition?.trim() ?? '1';
}

function boundValue(params: Params, name: string, number: number): unknown {
  if (Array.isArray(params)) return params[number - 1];
  const named = new Map(Object.entries(params ?? {}));
  return named.get(named.has(name) ? name : name.slice(1));
}

/** Null for a value that is missing, too long, or the result of another statement. */
function literalOf(value: unknown): string | null {
  if (value === undefined) return null;
  if (value === null) return 'NULL';
  if (typeof value === 'string')
    return value.length > MAX_VALUE || value.includes('\0') ? null : quotedText(value);
  if (value instanceof Uint8Array)
    return value.length > MAX_VALUE ? null : `x'${bytesToHex(value)}'`;
  if (typeof value === 'object')
    return '$real' in value ? numberLiteral(Number(value.$real).toExponential()) : null;
  const isReal = typeof value === 'number' && !Number.isSafeInteger(value);
  return numberLiteral(isReal ? value.toExponential() : String(value));
}

/** Two minus signs would start a comment. */
function numberLiteral(text: string): string {
  const finite = text.replace('Infinity', '9e999');
  return finite.startsWith('-') ? `(${finite})` : finite;
}
