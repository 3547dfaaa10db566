/**
 * Estimates from a statement's text what compiling it will cost, in linear time. See
 * docs/decisions/0008-limits-of-compiling.md.
 */
import { endOfToken, kindAt, skipBlank } from './tokenizer.ts';

/**
 * The number of different names in a statement times the length of all its names. SQLite
 * needs about 0.25 s to look up that many.
 */
export const NAME_WORK_MAX = 500_000_000;

/** `NAME_WORK_MAX` applies from this length of a statement on. No shorter one comes near it. */
export const NAME_WORK_MIN_LENGTH = 30_000;

/** Searching one entry of SQLite's list of parameters takes as long as comparing this many characters. */
const PARAMETER_WORK = 4;

/** The items of a list that `withoutLists` retains. SQLite plans `IN` with fewer differently. */
const KEPT_ITEMS = 3;

/** Stored in the outcomes of log entries, so it must not change. */
export const TOO_MANY_NAMES =
  'a statement with so many different or long names is not allowed, because compiling it takes too long: use fewer common table expressions, windows and named parameters, or shorter names';

/**
 * Whether one statement exceeds `NAME_WORK_MAX`. SQLite finds a name by comparing it with every
 * name of its kind, so the work is at most the number of different names times the length of all
 * names. Keywords count as names. The result decides the outcome of log entries.
 */
export function hasTooManyNames(sql: string): boolean {
  const names = new Set<string>();
  const parameters = new NumberedParameters();
  let nameChars = 0;
  // SQLite accepts a string as the name of a common table expression or a window.
  let definitions = 0;
  let stringChars = 0;
  let isAfterAs = false;
  for (let at = skipBlank(sql, 0), end = 0; at < sql.length; at = skipBlank(sql, end)) {
    end = endOfToken(sql, at);
    const kind = kindAt(sql, at);
    if (isAfterAs && opensDefinition(sql, at, end)) definitions++;
    isAfterAs = isWord(sql, at, end, 'AS');
    if (kind === 'string') stringChars += end - at;
    else if (sql[at] === '?') parameters.add(Number(sql.slice(at + 1, end)));
    else if (kind === 'word' || kind === 'name' || kind === 'parameter') {
      if (isConstantWord(sql, at, end)) continue;
      nameChars += end - at;
      if (names.add(sql.slice(at, end)).size * nameChars > NAME_WORK_MAX) return true;
    }
  }
  return names.size * nameChars + definitions * stringChars + parameters.work > NAME_WORK_MAX;
}

/** Follows SQLite, which searches its list for `?NNN` unless the number is the highest so far. */
class NumberedParameters {
  work = 0;
  readonly #positions = new Map<number, number>();
  #highest = 0;

  /** `number` is 0 for a plain `?`. */
  add(number: number): void {
    if (number === 0) {
      this.#highest++;
      return;
    }
    const position = this.#positions.get(number) ?? this.#positions.size;
    this.#positions.set(number, position);
    if (number > this.#highest) this.#highest = number;
    else this.work += PARAMETER_WORK * position;
  }
}

function opensDefinition(sql: string, at: number, end: number): boolean {
  return sql[at] === '(' || isWord(sql, at, end, 'NOT') || isWord(sql, at, end, 'MATERIALIZED');
}

function isWord(sql: string, at: number, end: number, word: string): boolean {
  return end - at === word.length && sql.slice(at, end).toUpperCase() === word;
}

function isConstantWord(sql: string, at: number, end: number): boolean {
  return (
    isWord(sql, at, end, 'NULL') || isWord(sql, at, end, 'TRUE') || isWord(sql, at, end, 'FALSE')
  );
}

/**
 * The statement with only the first items of each list of plain values after `IN` or `VALUES`.
 * SQLite compiles such lists in linear time, so what remains determines the cost.
 */
export function withoutLists(sql: string): string {
  let outline = '';
  let copied = 0;
  for (let at = skipBlank(sql, 0); at < sql.length;) {
    const end = endOfToken(sql, at);
    const next = skipBlank(sql, end);
    const isIn = sql[next] === '(' && isWord(sql, at, end, 'IN');
    const isList = isIn || isWord(sql, at, end, 'VALUES');
    at = next;
    if (!isList) continue;
    // `at` advances from the separator before an item to the one after it.
    if (!isIn) at = end - 1;
    let items = 0;
    let cutFrom = 0;
    do {
      const after = afterItem(sql, skipBlank(sql, at + 1));
      if (after < 0) break;
      at = after;
      if (++items === KEPT_ITEMS) cutFrom = at;
    } while (sql[at] === ',');
    if (items === 0) at = next;
    if (items <= KEPT_ITEMS) continue;
    outline += `${sql.slice(copied, cutFrom)} `;
    copied = at;
  }
  return outline + sql.slice(copied);
}

/** The offset of the token after the value or the row of values at `at`; -1 if there is neither. */
function afterItem(sql: string, at: number): number {
  if (sql[at] !== '(') return afterValue(sql, at);
  do at = afterValue(sql, skipBlank(sql, at + 1));
  while (at >= 0 && sql[at] === ',');
  return at >= 0 && sql[at] === ')' ? skipBlank(sql, at + 1) : -1;
}

/** Named parameters are not plain values, because SQLite searches for their names. */
function afterValue(sql: string, from: number): number {
  const at = sql[from] === '-' ? from + 1 : from;
  if (at >= sql.length) return -1;
  const kind = kindAt(sql, at);
  const end = endOfToken(sql, at);
  const isLiteral = kind === 'number' || kind === 'string' || kind === 'blob';
  return isLiteral || sql[at] === '?' || isConstantWord(sql, at, end) ? skipBlank(sql, end) : -1;
}
