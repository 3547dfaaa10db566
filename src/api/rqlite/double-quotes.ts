/**
 * Texts in double quotes, which rqlite takes and our SQLite does not, get single ones before they reach the log. That is done where no
 * column can be meant, and where SQLite has said that there is none of that name.
 */

import type { QuorliteError } from '../../wire/error.ts';
import type { Steps } from '../../wire/long-result.ts';
import { endOfToken, skipBlank, unquoted } from '../../wire/sql-tokenizer.ts';

/** Characters of a text; changing the quotes of a longer one could hold up the loop. */
const MAX_TEXT = 65_536;
const INSERT = /^(?:INSERT|REPLACE)\b/i;
const VALUES = /\bVALUES\b/i;
const NO_COLUMN = 'no such column: "';

/** Whether `requoteValues` may find something. */
export function hasQuotesInValues(sql: string): boolean {
  if (!sql.includes('"') || !INSERT.test(sql)) return false;
  const at = sql.search(VALUES);
  return at > 0 && sql.includes('"', at);
}

/** An INSERT with single quotes around what stands alone in a row of its VALUES. */
export function* requoteValues(sql: string): Steps<string> {
  let [result, copied, depth, before, isInRows] = ['', 0, 0, '', false];
  for (let at = 0; at < sql.length; ) {
    const end = endOfToken(sql, at);
    const token = sql.slice(at, end);
    const next = skipBlank(sql, end);
    if (token === '(') depth++;
    else if (token === ')') depth--;
    else if (depth === 0 && token !== ',') isInRows = token.toUpperCase() === 'VALUES';
    const isAlone = (before === '(' || before === ',') && (sql[next] === ',' || sql[next] === ')');
    if (isInRows && depth === 1 && isAlone && token[0] === '"' && token.length <= MAX_TEXT) {
      result += sql.slice(copied, at) + literal(unquoted(token));
      copied = end;
    }
    before = token;
    at = next;
    yield;
  }
  return result + sql.slice(copied);
}

/** The statement with single quotes around what `error` is about; null for any other error. */
export function requoteRefused(sql: string, { message, offset }: QuorliteError): string | null {
  if (offset === undefined || sql[offset] !== '"' || !message.startsWith(NO_COLUMN)) return null;
  const end = endOfToken(sql, offset);
  if (end - offset > MAX_TEXT) return null;
  const content = unquoted(sql.slice(offset, end));
  // The name may stand in a trigger or a view. Long messages are cut short.
  const expected = `${NO_COLUMN}${content}" - `;
  if (!message.startsWith(expected) && !expected.startsWith(message.slice(0, -1))) return null;
  // With blanks, so that it joins neither an x before it nor a text behind it.
  return `${sql.slice(0, offset)} ${literal(content)} ${sql.slice(end)}`;
}

function literal(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}
