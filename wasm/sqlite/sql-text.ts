/**
 * The engine host's inspection of SQL before SQLite compiles it, with the frozen `ENGINE_DIALECT`.
 */
import { ENGINE_DIALECT } from '../../src/sql/dialects.ts';
import { StatementScan } from '../../src/sql/statements.ts';
import { endOfToken, skipBlank, Tokens } from '../../src/sql/tokenizer.ts';

function skip(sql: string, at: number, semicolons: boolean): number {
  return skipBlank(sql, at, semicolons, sql.length, ENGINE_DIALECT);
}

/** A cursor over the tokens from `at` on. */
export function tokensAt(sql: string, at: number): Tokens {
  return new Tokens(sql, at, ENGINE_DIALECT);
}

/** Whether only white space, comments and semicolons follow `at`. */
export function isBlank(sql: string, at: number): boolean {
  return skip(sql, at, true) >= sql.length;
}

/** The offset of the first semicolon from `at` on, outside of quotes and comments, or the length of the text. */
export function statementEnd(sql: string, at: number): number {
  const scan = new StatementScan(at, ENGINE_DIALECT);
  return scan.toSemicolon(sql) ? scan.at - 1 : sql.length;
}

/** The statement at `from`, up to its first semicolon. Checks read this instead of the whole rest of a script. */
export function headOf(sql: string, from: number): string {
  return sql.slice(from, statementEnd(sql, skip(sql, from, true)));
}

/** Whether the statement at `from` defines columns: CREATE TABLE without `AS SELECT`, or ALTER TABLE. */
export function definesColumns(sql: string, from: number, allowsTemp: boolean): boolean {
  const words = leadingWords(sql, from, 8);
  const isTemp = allowsTemp && (words[1] === 'TEMP' || words[1] === 'TEMPORARY');
  words.splice(isTemp ? 1 : 7, 1);
  if (words[1] !== 'TABLE') return false;
  return words[0] === 'ALTER' || (words[0] === 'CREATE' && words.indexOf('AS', 3) < 0);
}

export function definesViewOrTrigger(sql: string, from: number): boolean {
  return /^CREATE (?:TEMP |TEMPORARY )?(?:VIEW|TRIGGER)\b/.test(
    leadingWords(sql, from, 3).join(' '),
  );
}

/** The offset of the first generated column, and their number up to the next semicolon. */
export interface GeneratedColumns {
  readonly first: number;
  readonly count: number;
}

/** The next `AS (` from `at` on, with those that follow it in its statement; `first` is Infinity when there is none. */
export function nextGenerated(sql: string, at: number): GeneratedColumns {
  let first = Number.POSITIVE_INFINITY;
  let count = 0;
  let after = false;
  for (let start = skip(sql, at, false); start < sql.length;) {
    const end = endOfToken(sql, start, ENGINE_DIALECT);
    const char = sql[start];
    if (char === ';' && count > 0) break;
    if (after && char === '(') {
      count++;
      first = Math.min(first, start);
    }
    after = end - start === 2 && isAs(sql, start);
    start = skip(sql, end, false);
  }
  return { first, count };
}

function isAs(sql: string, at: number): boolean {
  return sql.slice(at, at + 2).toUpperCase() === 'AS';
}

/** Counts named parameters, up to one more than `most`. Matches inside quotes count too. */
export function countNamedParameters(sql: string, most: number): number {
  let found = 0;
  for (const _ of sql.matchAll(/[:@$#][\w$\u0080-\uffff]/g)) if (++found > most) break;
  return found;
}

/** The first `count` words of the statement at `at`, upper case, without a leading EXPLAIN [QUERY PLAN]. */
export function leadingWords(sql: string, at: number, count: number): string[] {
  const words: string[] = [];
  const tokens = tokensAt(sql, skip(sql, at, true));
  while (words.length < count + 3) {
    const { kind } = tokens;
    if (kind !== 'word' && kind !== 'string' && kind !== 'name') break;
    words.push(tokens.next().toUpperCase());
  }
  if (words[0] === 'EXPLAIN') words.splice(0, words[1] === 'QUERY' && words[2] === 'PLAN' ? 3 : 1);
  return words.slice(0, count);
}

/** Whether the word SELECT occurs twice, even in a name, string or comment. */
export function repeatsSelect(sql: string): boolean {
  return /select.*?select/is.test(sql);
}
