/**
 * Outlines of writes and triggers that SQLite has already compiled. They use SQLite's exact tokens, because a statement
 * could hide its conflict clause from an approximation. The results of log entries depend on them.
 */
import { ACCESS_DIALECT } from '../../sql/dialects.ts';
import { foldCase } from '../../sql/names.ts';
import { Tokens, unquoted } from '../../sql/tokenizer.ts';

/** Case-folded tokens, with their quotes. */
export type Words = readonly string[];

export interface WriteHead {
  readonly verb: 'insert' | 'update' | 'delete';
  /** The word after OR, or ''. */
  readonly clause: string;
  readonly table: string;
  /** The offsets of the verb with its clause, and the offset after the table. */
  readonly from: number;
  readonly to: number;
  readonly restAt: number;
}

export interface TriggerWrite extends WriteHead {
  readonly rest: Words;
}

export interface Trigger {
  readonly name: string;
  readonly table: string;
  readonly event: string;
  readonly timing: 'before' | 'after' | 'instead';
  readonly words: Words;
  /** Null for a SELECT. */
  readonly steps: readonly (TriggerWrite | null)[];
}

/** These keywords cannot be names, and cannot occur in a WITH clause or an expression. */
const VERB = /^(insert|update|delete)$/;

/** The words from an offset up to the next `end`. */
export function wordsOf(sql: string, from: number = 0, end: string = ''): string[] {
  const tokens = new Tokens(sql, from, ACCESS_DIALECT);
  const words: string[] = [];
  while (tokens.token !== '' && tokens.token !== end) words.push(foldCase(tokens.next()));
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
    return { verb, clause: isReplace ? word : stated, table, from, to, restAt: tokens.at };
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
  const steps: (TriggerWrite | null)[] = [];
  for (let from = tokens.at; tokens.pass(';'); from = tokens.at) {
    const head = writeHeadOf(sql, from);
    steps.push(head && { ...head, rest: wordsOf(sql, head.restAt, ';') });
  }
  return { name, table: foldCase(table), event: words[eventAt]!, timing, words, steps };
}

/** Splits at the separators outside parentheses. */
export function split(words: Words, ...separators: string[]): Words[] {
  const parts: string[][] = [[]];
  let depth = 0;
  for (const word of words) {
    if (word === '(') depth++;
    if (word === ')') depth--;
    if (depth === 0 && separators.includes(word)) parts.push([]);
    else parts.at(-1)!.push(word);
  }
  return parts;
}

/** The items of a list in parentheses, or null if `words` are anything else. */
export function listOf(words: Words): Words[] | null {
  const [, after] = split(words, ')');
  return words[0] === '(' && after?.length === 0 ? split(words.slice(1, -1), ',') : null;
}

/**
 * The expressions that a write assigns to a column: none if it omits the column, and null if they are unknown. `columns`
 * are those of an INSERT without a column list.
 */
export function assignedBy(write: TriggerWrite, column: string, columns: Words): Words[] | null {
  if (write.verb === 'update') {
    const assignments = split(split(write.rest.slice(1), 'from', 'where')[0]!, ',');
    if (assignments.some(([first]) => first === '(')) return null;
    return assignments.filter(([name]) => unquoted(name!) === column).map((one) => one.slice(2));
  }
  const [list = [], ...sources] = split(write.rest, 'values', 'select', 'with');
  if (list[0] === 'as') return null;
  const at = (listOf(list)?.map(([name]) => unquoted(name!)) ?? columns).indexOf(column);
  if (at < 0) return [];
  if (sources.length !== 1) return null;
  const source = split(split(sources[0]!, 'on', 'from', 'where')[0]!, ',');
  if (source.some((item) => item.at(-1) === '*')) return null;
  const rows = write.rest[list.length] === 'values' ? source.map(listOf) : [source];
  return rows.map((row) => row?.[at] ?? ['null']);
}
