/**
 * Normalises SQL for the slow query log and traces: values become `?`, and comments are removed.
 */
import { endOfToken, kindAt, skipBlank } from './tokenizer.ts';

/** Maximum characters of input by default, and of output. */
const MAX_READ = 20_000;
const MAX_SHOWN = 2000;
/** Tokens that no value can follow. */
const BEFORE_NAME =
  /^(?:\.|as|column|exists|from|index|into|join|references|set|table|trigger|update|view)$/i;
/** A qualifier's dot, or a comparison with a parameter or a literal. */
const AFTER_NAME = /^\s*(?:\.(?!\d)|[=<>!]+\s*[?:@$'\d])/;
const LOOKAHEAD = 16;
/** The other values that a list may have. */
const LISTED_VALUE = /(?<=[(,] ?)(?:null|true|false|[-+] ?\?)(?= ?[,)])/gi;
/** Rows of VALUES that are the same. A row may contain calls. */
const REPEATED_ROWS = /(\((?:[^()]|\([^()]*\))*\))(?: ?, ?\1)+/g;
/** What is left of a list or a row at the end of truncated SQL. */
const CUT_LIST = /(?:(?<=\)) ?, ?(?:\([^()]*)?|(?<=\u2026)[ ,]*)$/;

/**
 * The first tokens of the SQL, with '?' for each token of the `hidden` kinds and ' ' for white
 * space and comments.
 */
function* maskedTokens(
  text: string,
  hidden: readonly string[],
  isCompiled: boolean,
  maxRead: number = MAX_READ,
): Generator<string> {
  const sql = text.slice(0, maxRead);
  let previous = '';
  for (let at = 0; at < sql.length;) {
    const start = skipBlank(sql, at);
    if (start > at) yield ' ';
    if (start === sql.length) return;
    at = endOfToken(sql, start);
    const isHidden =
      hidden.includes(kindAt(sql, start)) || (!isCompiled && mayBeString(sql, start, at, previous));
    if (!isCompiled) previous = previousWords(previous, sql.slice(start, at));
    yield isHidden ? '?' : sql.slice(start, at);
  }
}

/**
 * Whether the token from `start` to `end` may be a string in double quotes, as rqlite and MySQL allow. SQLite rejects
 * those, so in SQL that it has compiled every such token is a name. `previous` is from `previousWords`.
 */
export function mayBeString(sql: string, start: number, end: number, previous: string): boolean {
  if (sql[start] !== '"' || BEFORE_NAME.test(previous)) return false;
  return !AFTER_NAME.test(sql.slice(end, end + LOOKAHEAD));
}

/** The context for `mayBeString` after `token`. The FROM of `IS DISTINCT FROM` is followed by a value. */
export function previousWords(previous: string, token: string): string {
  return /^distinct$/i.test(previous) && /^from$/i.test(token) ? '' : token;
}

/**
 * Statements that differ only in their values or list lengths have the same shape. Unless the SQL `isCompiled`, names in
 * double quotes are hidden wherever they could be strings.
 */
export function shapeOf(
  sql: string,
  isCompiled: boolean = false,
  maxRead: number = MAX_READ,
): string {
  let shape = [...maskedTokens(sql, ['string', 'blob', 'number', 'parameter'], isCompiled, maxRead)]
    .join('')
    .replace(LISTED_VALUE, '?')
    .replace(/\?(?: ?, ?\?)+/g, '?, …')
    .replace(/(\bin ?\( ?\?)(?= ?\))/gi, '$1, …')
    .replace(REPEATED_ROWS, '$1')
    .trim();
  if (sql.length >= maxRead) shape = shape.replace(CUT_LIST, '');
  return shape.length > MAX_SHOWN ? `${shape.slice(0, MAX_SHOWN).toWellFormed()}…` : shape;
}

/** A statement that can be compiled without knowing its parameters. */
export interface Unbound {
  /** Each parameter is a plain `?`. */
  sql: string;
  parameters: number;
}

/** Splits SQL into statements without comments. Statements in a trigger's body are split too. */
export function unboundStatements(text: string): Unbound[] {
  const statements: Unbound[] = [{ sql: '', parameters: 0 }];
  for (const token of maskedTokens(text, ['parameter'], true)) {
    const last = statements.at(-1)!;
    if (token === '?') last.parameters++;
    if (token === ';') statements.push({ sql: '', parameters: 0 });
    else if (token !== ' ' || last.sql !== '') last.sql += token;
  }
  return statements.filter(({ sql }) => sql !== '');
}
