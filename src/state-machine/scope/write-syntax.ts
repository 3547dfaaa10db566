/**
 * Outlines of writes and triggers that SQLite has already compiled. They use SQLite's exact tokens, because a statement
 * could hide its conflict clause from an approximation. The results of log entries depend on them.
 */
import { ACCESS_DIALECT } from '../../sql/dialects.ts';
import { foldCase } from '../../sql/names.ts';
import { Tokens } from '../../sql/tokenizer.ts';

/** Case-folded tokens, with their quotes. */
type Words = readonly string[];

export interface WriteHead {
  readonly verb: 'insert' | 'update' | 'delete';
  /** The word after OR, or ''. */
  readonly clause: string;
  readonly table: string;
  /** The offsets of the verb with its clause. */
  readonly from: number;
  readonly to: number;
}

export interface Trigger {
  readonly name: string;
  readonly table: string;
  readonly event: string;
  readonly timing: 'before' | 'after' | 'instead';
  readonly words: Words;
  /** Null for a SELECT. */
  readonly steps: readonly (WriteHead | null)[];
}

/** These keywords cannot be names, and cannot occur in a WITH clause or an expression. */
const VERB = /^(insert|update|delete)$/;

function wordsOf(sql: string): string[] {
  const tokens = new Tokens(sql, 0, ACCESS_DIALECT);
  const words: string[] = [];
  while (tokens.token !== '') words.push(foldCase(tokens.next()));
  return words;
}

/** The end of the last token before any of these words. */
export function endBefore(sql: string, ...words: string[]): number {
  const tokens = new Tokens(sql, 0, ACCESS_DIALECT);
  let end = 0;
  while (tokens.token !== '' && !words.includes(foldCase(tokens.token))) {
    end = tokens.at + tokens.token.length;
    tokens.next();
  }
  return end;
}

/** The write at an offset of a script. A final comment stays, because it is part of a column's name. */
export function writeAt(sql: string, from: number): string {
  const tokens = new Tokens(sql, from, ACCESS_DIALECT);
  while (tokens.token !== '' && tokens.token !== ';') tokens.next();
  return sql.slice(from, tokens.at);
}

/** The conflict resolutions that a CREATE TABLE states. */
export function resolutionsIn(sql: string): string[] {
  const words = wordsOf(sql);
  return words.filter((_, at) => words[at - 2] === 'on' && words[at - 1] === 'conflict');
}

/** Whether a CREATE TABLE may have a key with ON CONFLICT REPLACE. */
export function hasReplacingKey(sql: string): boolean {
  return /(?<! null) on conflict replace /.test(wordsOf(sql).join(' '));
}

/** The head of the statement at an offset, or null if it is not a write. */
export function writeHeadOf(sql: string, at: number = 0): WriteHead | null {
  const tokens = new Tokens(sql, at, ACCESS_DIALECT);
  function skip(word: string): boolean {
    return foldCase(tokens.token) === word && tokens.next() !== '';
  }
  while (tokens.token !== '' && tokens.token !== ';') {
    const from = tokens.at;
    const word = foldCase(tokens.next());
    const isReplace = word === 'replace' && foldCase(tokens.token) === 'into';
    if (!isReplace && !VERB.test(word)) continue;
    const verb = isReplace ? 'insert' : (word as WriteHead['verb']);
    const stated = skip('or') ? foldCase(tokens.next()) : '';
    const to = tokens.at;
    skip(verb === 'delete' ? 'from' : 'into');
    const first = tokens.name();
    const table = foldCase(skip('.') ? tokens.name() : first);
    return { verb, clause: isReplace ? word : stated, table, from, to };
  }
  return null;
}

/** The same write with another conflict clause, or with none for ''. */
export function withClause(sql: string, { verb, from, to }: WriteHead, clause: string): string {
  return `${sql.slice(0, from)}${verb} ${clause && `or ${clause} `}${sql.slice(to)}`;
}

/** Parses a row of `sqlite_schema`, whose SQL has the trigger's name as its third token. */
export function parseTrigger(name: string, table: string, sql: string): Trigger {
  const words = wordsOf(sql);
  const eventAt = words.findIndex((word) => VERB.test(word));
  const timing = words[3] === 'after' || words[3] === 'instead' ? words[3] : 'before';
  const tokens = new Tokens(sql, 0, ACCESS_DIALECT);
  for (let at = 0; at <= eventAt; at++) tokens.next();
  const steps: (WriteHead | null)[] = [];
  for (let from = tokens.at; tokens.pass(';'); from = tokens.at) steps.push(writeHeadOf(sql, from));
  return { name, table: foldCase(table), event: words[eventAt]!, timing, words, steps };
}
