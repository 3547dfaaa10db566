/**
 * Rewrites double-quoted string literals, which rqlite and D1 accept and our SQLite build rejects, before
 * they reach the log. A token is rewritten only where it cannot be a column, or where SQLite has
 * reported that no such column exists.
 */

import type { QuorliteError } from '../util/error.ts';
import { quotedText } from './names.ts';
import { endOfToken, skipBlank, unquoted } from './tokenizer.ts';

/** Longer literals are not rewritten, because that could block the event loop. */
const MAX_TEXT = 65_536;
const INSERT = /^(?:INSERT|REPLACE)\b/i;
const VALUES = /\bVALUES\b/i;
const NO_COLUMN = 'no such column: "';

/** A cheap test of whether `requoteValues` might change anything. */
export function hasQuotesInValues(sql: string): boolean {
  if (!sql.includes('"') || !INSERT.test(sql)) return false;
  const at = sql.search(VALUES);
  return at > 0 && sql.includes('"', at);
}

/** Rewrites double-quoted tokens that are whole values in the VALUES rows of an INSERT. */
export function* requoteValues(sql: string): Generator<void, string, void> {
  let [result, copied, depth, before, isInRows] = ['', 0, 0, '', false];
  for (let at = 0; at < sql.length;) {
    const end = endOfToken(sql, at);
    const token = sql.slice(at, end);
    const next = skipBlank(sql, end);
    if (token === '(') depth++;
    else if (token === ')') depth--;
    else if (depth === 0 && token !== ',') isInRows = token.toUpperCase() === 'VALUES';
    const isAlone = (before === '(' || before === ',') && (sql[next] === ',' || sql[next] === ')');
    if (isInRows && depth === 1 && isAlone && token[0] === '"' && token.length <= MAX_TEXT) {
      result += sql.slice(copied, at) + quotedText(unquoted(token));
      copied = end;
    }
    before = token;
    at = next;
    yield;
  }
  return result + sql.slice(copied);
}

/** Rewrites the token of a "no such column" error. Returns null for any other error. */
export function requoteRefused(sql: string, { message, offset }: QuorliteError): string | null {
  if (offset === undefined || sql[offset] !== '"' || !message.startsWith(NO_COLUMN)) return null;
  const end = endOfToken(sql, offset);
  if (end - offset > MAX_TEXT) return null;
  const content = unquoted(sql.slice(offset, end));
  // The error may refer to a trigger or a view instead. Long messages are truncated.
  const expected = `${NO_COLUMN}${content}" - `;
  if (!message.startsWith(expected) && !expected.startsWith(message.slice(0, -1))) return null;
  // The spaces stop the literal from merging with a preceding x or a following string.
  return `${sql.slice(0, offset)} ${quotedText(content)} ${sql.slice(end)}`;
}
