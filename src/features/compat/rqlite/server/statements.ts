/**
 * Splits the SQL strings of an rqlite request into statements, and binds values by name where
 * given, otherwise by position.
 */

import { hasQuotesInValues, requoteValues } from '../../../../sql/double-quotes.ts';
import { findEndOfStatement } from '../../../../sql/statements.ts';
import { skipBlank, Tokens } from '../../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { MAX_PARAMS } from '../../../../wire/json/values.ts';
import type { Steps } from '../../../../wire/long-result.ts';
import type { SqlInput } from '../../../../wire/value.ts';
import { type Item, isScalar, readItem } from './body.ts';

export interface Part {
  /** Mutated when a double-quoted literal is rewritten. */
  sql: string;
  readonly params: readonly SqlInput[];
  /** Position of the result. Of several statements in one string, the last provides it. */
  readonly item: number;
}

const MAX_STATEMENTS = 500_000;
/** Characters scanned between clock checks. */
const STEP = 65_536;
/** SQL without these characters is one statement with positional parameters. */
const NOT_PLAIN = /[;:@$#]/;
const STARTS_PLAIN = /^[a-z]/i;
/** A parameter prefix without a name, which SQLite rejects. */
const NAMELESS = /^[:@$#]:*$/;

/** Fast path of `readParts` for one plain statement. Returns null for any other request. */
export function plainParts(list: readonly unknown[]): Part[] | null {
  const element = list[0];
  const isList = Array.isArray(element);
  const sql: unknown = isList ? element[0] : element;
  if (list.length !== 1 || typeof sql !== 'string' || !isPlain(sql) || hasQuotesInValues(sql))
    return null;
  if (isList && element.length > MAX_PARAMS) return null;
  const params: unknown[] = isList ? element.slice(1) : [];
  return params.every(isScalar) ? [{ sql, params, item: 0 }] : null;
}

function isPlain(sql: string): boolean {
  return sql.length <= STEP && STARTS_PLAIN.test(sql) && !NOT_PLAIN.test(sql);
}

/**
 * Returns all statements in order. Statements longer than `sqlBytes` will fail, so they are not
 * scanned. Throws `BAD_REQUEST` or `ENTRY_TOO_LARGE`.
 */
export function* readParts(list: readonly unknown[], sqlBytes: number): Steps<Part[]> {
  const parts: Part[] = [];
  for (let position = 0; position < list.length; position++) {
    if (position > 0) yield;
    const given = yield* readItem(list[position], position);
    const { sql, values, named } = given;
    const item = (parts.at(-1)?.item ?? -1) + 1;
    if (named || !isPlain(sql)) yield* split(given, item, parts, sqlBytes);
    else add(parts, { sql, params: values, item });
  }
  for (const part of parts) {
    if (part.sql.length <= sqlBytes && hasQuotesInValues(part.sql))
      part.sql = yield* requoteValues(part.sql);
    if (parts.length > 1) yield;
  }
  return parts;
}

function add(parts: Part[], part: Part): void {
  if (parts.push(part) <= MAX_STATEMENTS) return;
  throw new QuorliteError(
    'ENTRY_TOO_LARGE',
    `a request may have at most ${MAX_STATEMENTS} statements`,
    {
      hint: 'send several requests, or use /db/load',
    },
  );
}

function* split(
  { sql: text, values, named }: Item,
  item: number,
  parts: Part[],
  sqlBytes: number,
): Steps<void> {
  const left = values.toReversed();
  for (let from = yield* beginOfNext(text, 0); from < text.length;) {
    const end = yield* findEndOfStatement(text, from, STEP);
    const whole = { sql: text.slice(from, end), params: [] };
    const binds = (named || left.length > 0) && end - from <= sqlBytes;
    const { sql, params } = binds ? yield* bind(whole.sql, named, left) : whole;
    from = yield* beginOfNext(text, end);
    // Surplus values make the last statement fail.
    add(parts, { sql, params: from < text.length ? params : [...params, ...left.reverse()], item });
  }
}

function* beginOfNext(text: string, from: number): Steps<number> {
  for (let at = from; ;) {
    yield;
    const until = Math.min(at + STEP, text.length);
    at = skipBlank(text, at, true, until);
    if (at < until || at >= text.length) return at;
  }
}

/**
 * Replaces every parameter with `?`, popping values from `left`. A missing value makes the
 * statement fail later.
 */
function* bind(text: string, named: Item['named'], left: SqlInput[]): Steps<Omit<Part, 'item'>> {
  /** SQLite's parameter number for each name, and for each occurrence. */
  const numbers = new Map<string, number>();
  const occurrences: number[] = [];
  const values: (SqlInput | undefined)[] = [];
  let [sql, copied, count] = ['', 0, 0];
  for (const tokens = new Tokens(text); tokens.token !== '' && occurrences.length <= MAX_PARAMS;) {
    const { at, kind } = tokens;
    const name = tokens.next();
    if (kind === 'parameter' && !NAMELESS.test(name)) {
      const own = name[0] === '?' ? Number(name.slice(1)) : numbers.get(name);
      const number = own || count + 1;
      if (number > MAX_PARAMS) break;
      count = Math.max(count, number);
      numbers.set(name, number);
      occurrences.push(number);
      if (name[0] !== '?') values[number] = named?.get(name.slice(1));
      sql += `${text.slice(copied, at)}?`;
      copied = at + name.length;
    }
    yield;
  }
  for (let n = 1; n <= count && left.length > 0; n++)
    if (values[n] === undefined) values[n] = left.pop();
  const params = occurrences.map((number) => values[number]).filter((value) => value !== undefined);
  return { sql: sql + text.slice(copied), params };
}
