/** What the checks read from the SQL of statements, tables and triggers, because `EXPLAIN` does not show it. */

import { foldCase } from '../../../../sql/names.ts';
import { type Token, tokensOf, unquoted } from '../../../../sql/tokenizer.ts';

const FIRST_WORD = /^(SELECT|VALUES|WITH|INSERT|REPLACE|UPDATE|DELETE)$/;
const AFTER_ASSIGNMENTS = /^(FROM|WHERE|RETURNING|ORDER|LIMIT|ON)$/;

/** Case-folded. */
export type ColumnName = readonly [table: string, column: string];

export interface NamedToken extends Token {
  /** Unquoted and case-folded. */
  readonly name: string;
  /** As written. */
  readonly text: string;
}

/** The table or view that a statement changes. Its names are case-folded. */
export interface Target {
  readonly verb: 'INSERT' | 'UPDATE' | 'DELETE';
  readonly table: string;
  /** The name that qualifies its columns. */
  readonly alias: string;
  /** The position of the table's name among the tokens. */
  readonly at: number;
}

/** Splits at semicolons, so a trigger's head stays with its first statement. */
export function* statementsOf(sql: string): Generator<NamedToken[]> {
  for (let rest = sql; ;) {
    const tokens = [...tokensOf(rest)].map((token) => {
      const text = rest.slice(token.from, token.to);
      return { ...token, text, name: foldCase(unquoted(text)) };
    });
    if (tokens.length === 0) return;
    yield tokens;
    rest = rest.slice(tokens.at(-1)!.to);
  }
}

/** The statements of a trigger's body, after its `WHEN` clause as a query. */
export function statementsOfTrigger(trigger: string): NamedToken[][] {
  const [first = [], ...others] = statementsOf(trigger);
  const begin = first.findIndex(
    ({ word }, at) => word === 'BEGIN' && FIRST_WORD.test(first[at + 1]?.word ?? ''),
  );
  // The last one is `END`.
  const statements = [first.slice(begin + 1), ...others.slice(0, -1)];
  const when = first.slice(0, begin).findIndex(({ word }) => word === 'WHEN');
  if (when < 0) return statements;
  const select = { ...first[when]!, word: 'SELECT', text: 'SELECT', name: 'select' };
  return [[select, ...first.slice(when + 1, begin)], ...statements];
}

/** Undefined for a query. */
export function targetOf(tokens: readonly NamedToken[]): Target | undefined {
  // These are reserved words. `REPLACE` is not, but `INTO` follows it.
  let at = tokens.findIndex(
    ({ word, depth }) => depth === 0 && /^(INTO|UPDATE|DELETE)$/.test(word),
  );
  if (at < 0) return undefined;
  const { word } = tokens[at++]!;
  if (word === 'DELETE') at++;
  else if (tokens[at]?.word === 'OR') at += 2;
  if (tokens[at + 1]?.word === '.') at += 2;
  const table = tokens[at]?.name;
  if (table === undefined) return undefined;
  const alias = (tokens[at + 1]?.word === 'AS' ? tokens[at + 2]?.name : undefined) ?? table;
  return { verb: word === 'INTO' ? 'INSERT' : (word as Target['verb']), table, alias, at };
}

/** False if the token certainly names no table that its statement reads. */
export function mayNameTable(
  tokens: readonly NamedToken[],
  at: number,
  target: Target | undefined,
): boolean {
  return at !== target?.at && tokens[at + 1]?.word !== '.';
}

export function wordsOf(sql: string): string[] {
  return [...statementsOf(sql)].flat().map(({ word }) => word);
}

/** The columns in the `SET` clauses of updates and upserts. */
export function* assignedColumns(sql: string): Generator<ColumnName> {
  for (const tokens of statementsOf(sql)) {
    let table = '';
    let part: 'column' | 'value' | null = null;
    for (const [i, { word, name, depth }] of tokens.entries()) {
      const before = tokens[i - 1]?.word;
      if (part === 'column') {
        if (word[0] === '=') part = 'value';
        else if (!'(,)'.includes(word)) yield [table, name];
      } else if (word === 'INTO' || (word === 'UPDATE' && before !== 'DO')) {
        const at = tokens[i + 1]?.word === 'OR' ? i + 3 : i + 1;
        table = tokens[tokens[at + 1]?.word === '.' ? at + 2 : at]!.name;
      } else if (depth === 0) {
        if (word === 'SET' || (word === ',' && part === 'value')) part = 'column';
        else if (AFTER_ASSIGNMENTS.test(word) && before !== 'DISTINCT') part = null;
      }
    }
  }
}

/** Each generated column of a `CREATE TABLE`, with the names in its expression. All are case-folded. */
export function generatedColumns(sql: string): Map<string, string[]> {
  const [tokens = []] = statementsOf(sql);
  const columns = new Map<string, string[]>();
  let column = '';
  for (const [i, { word, depth }] of tokens.entries()) {
    if ((depth === 0 && word === '(') || (depth === 1 && word === ','))
      column = tokens[i + 1]!.name;
    if (depth !== 1 || word !== 'AS') continue;
    const end = tokens.findIndex((token, at) => at > i + 1 && token.depth === 1);
    const names = tokens.slice(i + 2, end).map(({ name }) => name);
    columns.set(column, names);
  }
  return columns;
}

/** The case-folded table or view of a trigger, and whether it is an `AFTER` trigger. */
export function headOfTrigger(trigger: string): { table: string; isAfter: boolean } {
  const [tokens = []] = statementsOf(trigger);
  const event = tokens.findIndex(({ word }) => /^(INSERT|UPDATE|DELETE)$/.test(word));
  const on = tokens.findIndex(({ word }) => word === 'ON');
  const table = tokens[tokens[on + 2]?.word === '.' ? on + 3 : on + 1]?.name ?? '';
  return { table, isAfter: tokens[event - 1]?.word === 'AFTER' };
}

/** Whether a trigger computes the text of a `RAISE` for an existing row that the fence has not yet seen. */
export function raisesBeforeFence(trigger: string): boolean {
  const words = wordsOf(trigger);
  const event = words.findIndex((word) => /^(INSERT|UPDATE|DELETE)$/.test(word));
  return words[event] !== 'INSERT' && words[event - 1] !== 'AFTER' && computesRaise(trigger);
}

/** Whether the text of a `RAISE` is not a string literal. */
function computesRaise(trigger: string): boolean {
  const words = wordsOf(trigger);
  return words.some((word, i) => {
    const [open, kind, comma, text, close] = words.slice(i + 1, i + 6);
    const hasText = word === 'RAISE' && open === '(' && kind !== 'IGNORE' && comma === ',';
    return hasText && !(text![0] === "'" && close === ')');
  });
}
