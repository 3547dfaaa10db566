/**
 * Splits SQL into statements. A statement ends at a semicolon outside of tokens and comments. A trigger's body contains
 * semicolons, so a trigger ends only at `; END ;`, as in `sqlite3_complete`.
 */
import { type Dialect, SQLITE_DIALECT } from './dialects.ts';
import {
  commentCloser,
  endOfToken,
  firstTokens,
  isWordChar,
  offsetAfter,
  skipBlank,
} from './tokenizer.ts';

const BRACKET = 0x5b;

const SEMICOLON = 1;
const QUOTE = 2;
const COMMENT = 3;
/** The characters that are a semicolon or start something that can contain one; 0 for all others. */
const STOPS = Uint8Array.from(
  { length: 128 },
  (_, code) =>
    [';', '\'"`[', '-/', ':@$#'].findIndex((chars) => chars.includes(String.fromCharCode(code))) +
    1,
);

/**
 * A resumable search for the end of one statement. The text may grow between calls, provided that each version of it
 * ends with a semicolon.
 */
export class StatementScan {
  /** The offset that the search has reached. */
  at: number;
  readonly #from: number;
  readonly #dialect: Dialect;
  /** The mark that closes the quote or comment that is open at `at`, or ''. */
  #closer = '';
  /** The offset after the last semicolon in a trigger's body, or -1. */
  #part = -1;

  /** `from` is the offset of the statement's first token. */
  constructor(from: number, dialect: Dialect = SQLITE_DIALECT) {
    this.at = from;
    this.#from = from;
    this.#dialect = dialect;
  }

  /** Advances past the semicolon that ends the statement. Returns false if there is none before `until`. */
  toEnd(sql: string, until: number = sql.length): boolean {
    while (this.toSemicolon(sql, until)) {
      if (this.#part < 0 ? !this.#isTrigger(sql) : this.#isEndOfBody(sql)) return true;
      this.#part = this.at;
    }
    return false;
  }

  /** Advances past the next semicolon, also in a trigger's body. Returns false if there is none before `until`. */
  toSemicolon(sql: string, until: number = sql.length): boolean {
    let at = this.#closer === '' ? this.at : this.#close(sql, this.#closer, this.at);
    while (at < until) {
      const code = sql.charCodeAt(at);
      const stop = code > 127 ? 0 : STOPS[code];
      if (stop === 0) {
        at++;
      } else if (stop === SEMICOLON) {
        this.at = at + 1;
        return true;
      } else if (stop === QUOTE) {
        // A doubled quote closes one string and opens the next, which hides the same semicolons.
        if (code === sql.charCodeAt(at + 1) && code !== BRACKET) at += 2;
        else at = this.#close(sql, code === BRACKET ? ']' : sql[at]!, at + 1);
      } else if (stop === COMMENT) {
        const closer = commentCloser(sql, at);
        at = closer === '' ? at + 1 : this.#close(sql, closer, at + 2);
      } else if (this.#startsParameter(sql, at)) {
        const end = endOfToken(sql, at);
        // The parameter may continue when the text grows.
        if (end === sql.length) break;
        at = end;
      } else {
        at++;
      }
    }
    this.at = at;
    return false;
  }

  /** The offset after `closer`. If the text has none, the quote or comment stays open. */
  #close(sql: string, closer: string, at: number): number {
    const end = offsetAfter(sql, closer, at);
    this.#closer = end < 0 ? closer : '';
    return end < 0 ? sql.length : end;
  }

  #isTrigger(sql: string): boolean {
    // Most statements are INSERT, SELECT, UPDATE or DELETE.
    if ('ISUDisud'.includes(sql[this.#from]!)) return false;
    const dialect = this.#dialect;
    const { beforeTrigger } = dialect;
    const [first = ''] = firstTokens(sql, this.#from, 1, dialect);
    if (!beforeTrigger.has(first)) return first === 'TRIGGER' && !dialect.isExact;
    const words = firstTokens(sql, this.#from, beforeTrigger.size + 1, dialect);
    return words.find((word) => !beforeTrigger.has(word)) === 'TRIGGER';
  }

  #isEndOfBody(sql: string): boolean {
    const word = skipBlank(sql, this.#part, false, sql.length, this.#dialect);
    if (sql.slice(word, word + 3).toUpperCase() !== 'END') return false;
    return skipBlank(sql, word + 3, false, sql.length, this.#dialect) === this.at - 1;
  }

  #startsParameter(sql: string, at: number): boolean {
    if (!this.#dialect.isExact) return false;
    if (sql[at] !== '$') return true;
    // A byte-order mark is white space before a word, and a letter inside one.
    while (sql[at - 1] === '\ufeff') at--;
    return at <= this.#from || !isWordChar(sql.charCodeAt(at - 1));
  }
}

/** The offset after the statement at `from`, including its semicolon; `until` if it does not end before that. */
export function endOfStatement(
  sql: string,
  from: number,
  until: number = sql.length,
  dialect: Dialect = SQLITE_DIALECT,
): number {
  const scan = new StatementScan(skipBlank(sql, from, true, until, dialect), dialect);
  return scan.toEnd(sql, until) ? scan.at : until;
}

/** The statements of a script, each from its first token. The last needs no semicolon. */
export function statementsOf(text: string): { readonly sql: string }[] {
  const statements = [];
  for (let from = skipBlank(text, 0, true); from < text.length;) {
    const end = endOfStatement(text, from);
    statements.push({ sql: text.slice(from, end) });
    from = skipBlank(text, end, true);
  }
  return statements;
}

/** Like `endOfStatement`, but yields after about every `slice` characters. */
export function* findEndOfStatement(
  sql: string,
  from: number,
  slice: number,
  dialect: Dialect = SQLITE_DIALECT,
): Generator<void, number, void> {
  const scan = new StatementScan(skipBlank(sql, from, true, sql.length, dialect), dialect);
  for (let until = from; ; yield) {
    until = Math.min(Math.max(until, scan.at) + slice, sql.length);
    if (scan.toEnd(sql, until)) return scan.at;
    if (until === sql.length) return until;
  }
}

/** Complete statements, and the text after the last one. */
export interface SplitText {
  /** Trimmed, with their leading comments and their semicolons. Empty statements are left out. */
  readonly statements: readonly string[];
  /** An unfinished statement or comment; '' if only white space and closed comments remain. */
  readonly rest: string;
}

/**
 * Splits a text at the semicolons that end statements.
 *
 * @example
 * splitStatements("SELECT ';'; SELECT"); // { statements: ["SELECT ';';"], rest: 'SELECT' }
 */
export function splitStatements(text: string): SplitText {
  const statements: string[] = [];
  let begin = 0;
  for (;;) {
    const scan = new StatementScan(skipBlank(text, begin, true));
    const first = scan.at;
    // Leave out empty statements, but keep the comments after them.
    for (let at = begin; at < first; at = skipBlank(text, at, true, at + 1)) {
      if (text[at] === ';') begin = at + 1;
    }
    if (!scan.toEnd(text)) break;
    statements.push(text.slice(begin, scan.at).trim());
    begin = scan.at;
  }
  const rest = text.slice(begin).trim();
  // The appended token is reached only if no block comment is open.
  return { statements, rest: skipBlank(`${rest}\n?`, 0, true) === rest.length + 1 ? '' : rest };
}
