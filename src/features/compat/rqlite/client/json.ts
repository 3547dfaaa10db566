/** Encodes statements and decodes results in rqlite's JSON, without losing integer precision. */

import { bytesToHex } from '@noble/hashes/utils.js';
import { endOfToken, firstTokens, skipBlank } from '../../../../sql/tokenizer.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import type { DecodedStatement } from '../../../../wire/operation.ts';
import type { StatementResult } from '../../../../wire/result.ts';
import type { BoundValue, Ref, SqlValue } from '../../../../wire/value.ts';

/** One execution of a statement. */
export type Sent = { readonly sql: string; readonly params?: DecodedStatement['params'] };

/** `digits` holds a number that `JSON.parse` might round. */
type Cell = null | boolean | number | string | number[] | { readonly digits: string };

/** rqlite's result of one statement. */
export interface Result {
  readonly error?: string;
  /** Since rqlite 10.6. */
  readonly error_v2?: { readonly sqlite?: { readonly extended_code: number } };
  readonly last_insert_id?: Cell;
  readonly rows_affected?: number;
  readonly columns?: readonly string[];
  readonly types?: readonly string[];
  readonly values?: readonly (readonly Cell[])[];
}

/** rqlite's response body. */
export interface RqliteResponse {
  readonly results: readonly Result[];
  readonly error?: string;
  readonly raft_index?: number;
}

/**
 * Builds a request body. Throws `BAD_REQUEST` or `NOT_SUPPORTED` for values that would not arrive
 * unchanged.
 */
export function statementsJson(statements: readonly Sent[]): string {
  const texts = statements.map(({ sql, params = [] }) => {
    if (Array.isArray(params))
      return `[${[JSON.stringify(inOrder(sql)), ...params.map(valueJson)].join()}]`;
    const fields = Object.entries(params).map(
      ([name, value]) => `${JSON.stringify(name.replace(/^[:@$]/, ''))}:${valueJson(value)}`,
    );
    return `[${JSON.stringify(sql)},{${fields.join()}}]`;
  });
  return `[${texts.join()}]`;
}

/** Rewrites `$2` as `?2`. rqlite would bind the first value to it if it appears first. */
function inOrder(sql: string): string {
  if (!/\$\d/.test(sql)) return sql;
  let text = '';
  for (let at = 0; at < sql.length;) {
    const end = Math.max(skipBlank(sql, at), endOfToken(sql, at));
    text += sql.slice(at, end).replace(/^\$(?=[1-9]\d*$)/, '?');
    at = end;
  }
  return text;
}

function valueJson(value: BoundValue | Ref): string {
  if (typeof value === 'string' && value.length % 2 === 1 && /^x'[0-9a-f]*'$/i.test(value)) {
    throw badRequest(
      "rqlite would store a string like x'01' as a blob: pass its bytes to CAST(? AS TEXT)",
    );
  }
  if (typeof value === 'string' || value === null) return JSON.stringify(value);
  if (value instanceof Uint8Array) return value.length === 0 ? '[]' : `"x'${bytesToHex(value)}'"`;
  if (typeof value === 'bigint' || Number.isSafeInteger(value)) return String(value);
  if (typeof value === 'object' && '$ref' in value) {
    throw new QuorliteError(
      'NOT_SUPPORTED',
      'rqlite does not support ref(): use last_insert_rowid() or a subquery',
    );
  }
  const real = typeof value === 'number' ? value : value.$real;
  if (!Number.isFinite(real)) throw badRequest('rqlite does not accept Infinity as a parameter');
  return real.toExponential();
}

/** Returns null if the body is not an rqlite response. */
export function parseResponse(text: string): RqliteResponse | null {
  try {
    const response = JSON.parse(/\d{16}/.test(text) ? withDigits(text) : text);
    if (typeof response.error === 'string') return { results: [], error: response.error };
    return response.results.every(isResult) ? response : null;
  } catch {
    return null;
  }
}

/** May also throw for an invalid result. */
function isResult(result: Result): boolean {
  const { error = '', columns, types = [], values = [], last_insert_id: id = 0 } = result;
  return (
    typeof result === 'object' &&
    [[error], columns ?? [], types].every((texts) =>
      texts.every((one) => typeof one === 'string'),
    ) &&
    Number.isInteger(result.rows_affected ?? 0) &&
    Number.isInteger(result.error_v2?.sqlite?.extended_code ?? 0) &&
    isCell(id) &&
    values.every((row) => row.every(isCell))
  );
}

function isCell(cell: Cell): boolean {
  if (Array.isArray(cell)) return cell.every(Number.isInteger);
  return typeof cell !== 'object' || cell === null || /^-?\d+$/.test(cell.digits);
}

function withDigits(json: string): string {
  let isInString = false;
  return json.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') isInString = !isInString;
    return !isInString && /^-?\d{16,19}$/.test(token) ? `{"digits":"${token}"}` : token;
  });
}

/** The first word, in upper case. */
export function verbOf(sql: string): string {
  return firstTokens(sql, 0, 1)[0] ?? '';
}

/**
 * rqlite repeats the counts of an earlier write for a statement that has none, and omits them if
 * there are rows.
 */
export function resultOf(result: Result, sql: string): StatementResult {
  const { columns: names, types = [], values = [], last_insert_id: id = 0 } = result;
  const verb = verbOf(sql);
  const inserts = verb === 'INSERT' || verb === 'REPLACE' || verb === 'WITH';
  const counts = inserts || verb === 'UPDATE' || verb === 'DELETE';
  const rowsAffected = counts ? (result.rows_affected ?? values.length) : 0;
  return {
    rowsAffected,
    lastInsertRowid: inserts && rowsAffected > 0 ? (cellValue(id) as number | bigint) : 0,
    columns: names?.map((name, at) => ({ name, decltype: types[at]?.toUpperCase() || null })),
    rows: values.map((row) => row.map((cell, at) => cellValue(cell, types[at]))),
  };
}

/** Go writes a large REAL like an integer. */
function cellValue(cell: Cell, type: string = ''): SqlValue {
  if (typeof cell === 'boolean') return Number(cell);
  if (typeof cell !== 'object' || cell === null) return cell;
  if (Array.isArray(cell)) return Uint8Array.from(cell);
  const [number, integer] = [Number(cell.digits), BigInt(cell.digits)];
  const isReal = /real|floa|doub/.test(type) || integer !== BigInt.asIntN(64, integer);
  return isReal || Number.isSafeInteger(number) ? number : integer;
}
