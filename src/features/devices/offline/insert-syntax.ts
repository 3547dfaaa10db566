/** The outline of an INSERT statement. Invalid SQL gives some outline, and fails when it runs. */
import { foldCase } from '../../../sql/names.ts';
import { type Token, tokensOf, unquoted } from '../../../sql/tokenizer.ts';

export interface Insert {
  /** Names are in lower case. */
  readonly table: string;
  /** Null without a column list; empty for DEFAULT VALUES. */
  readonly columns: readonly string[] | null;
  /** The offset of the VALUES or SELECT. */
  readonly sourceAt: number;
  /** The expressions of each row of VALUES, or the result columns of a SELECT up to its first `*`. */
  readonly rows: readonly (readonly Token[])[][];
  /** Whether `rows` are all the rows, whatever the data: VALUES, a SELECT without FROM, or one aggregate. */
  readonly hasFixedRows: boolean;
  readonly hasStar: boolean;
  /** Whether it may insert fewer rows without failing. */
  readonly maySkip: boolean;
  readonly tokens: readonly Token[];
}

/** Returns null for any other statement. */
export function parseInsert(sql: string): Insert | null {
  if (!/\binto\b/i.test(sql)) return null;
  const tokens = [...tokensOf(sql)];
  let at = tokens.findIndex(({ word }) => word === 'INTO') + 1;
  if (at === 0) return null;
  const take = (word: string): boolean => tokens[at]?.word === word && ++at > 0;
  /** Reads the items in the parentheses at the current position, if there are any. */
  function items(): Token[][] | null {
    if (!take('(')) return null;
    const found: Token[][] = [[]];
    for (; (tokens[at]?.depth ?? 0) > 0; at++) {
      if (tokens[at]!.word === ',' && tokens[at]!.depth === 1) found.push([]);
      else found.at(-1)!.push(tokens[at]!);
    }
    at++;
    return found;
  }

  if (tokens[at + 1]?.word === '.') at += 2;
  const table = nameOf(sql, tokens[at++]);
  if (take('AS')) at++;
  const listed = items()?.map(([token]) => nameOf(sql, token)) ?? null;
  const sourceAt = tokens[at]?.from ?? sql.length;
  const outer = tokens.slice(at).filter(({ depth, word }) => depth === 0 && !/^['"`[]/.test(word));
  const [source = ''] = outer
    .map(({ word }) => word)
    .join(' ')
    .split(/ (?:ON CONFLICT|RETURNING) /);
  const columns = take('DEFAULT') ? [] : listed;
  const rows: Token[][][] = [];
  if (take('VALUES')) {
    do rows.push(items() ?? []);
    while (take(','));
  } else if (take('SELECT')) rows.push(resultColumns(tokens, at));
  const hasFixedRows =
    rows.length > 0 &&
    !/\b(UNION|EXCEPT|INTERSECT|GROUP|OVER)\b/.test(source) &&
    (!/\bFROM\b/.test(source) || rows[0]!.some(isAggregate));
  const hasStar = /(SELECT|DISTINCT|ALL|[.,]) \*/.test(source);
  const maySkip = tokens.some(
    ({ word, depth }) => depth === 0 && /^(IGNORE|CONFLICT|SELECT)$/.test(word),
  );
  return { table, columns, sourceAt, rows, hasFixedRows, hasStar, maySkip, tokens };
}

/** A token as a name in lower case. */
export function nameOf(sql: string, token: Token | undefined): string {
  return token ? foldCase(unquoted(sql.slice(token.from, token.to))) : '';
}

export function stringsIn(sql: string): string[] {
  return [...tokensOf(sql)].flatMap(({ from, to }) =>
    sql[from] === "'" ? [unquoted(sql.slice(from, to))] : [],
  );
}

export function calls(tokens: readonly Token[], functions: RegExp): boolean {
  return tokens.some(({ word }, at) => tokens[at + 1]?.word === '(' && functions.test(word));
}

/** Whether an expression may name a column. Most keywords count as names. */
export function readsColumn(tokens: readonly Token[]): boolean {
  return tokens.some(
    ({ word }, at) =>
      /^(?!X')[A-Z_"`[\u0080-\uffff]/.test(word) &&
      !/^(AS|NULL|TRUE|FALSE|CURRENT_(DATE|TIME|TIMESTAMP))$/.test(word) &&
      tokens[at - 1]?.word !== 'AS' &&
      tokens[at + 1]?.word !== '(',
  );
}

export function readsTable({ tokens }: Insert): boolean {
  return tokens.some(
    ({ word }, at) =>
      /^(FROM|JOIN)$/.test(word) && !/^(\(|JSON|GENERATE_)/.test(tokens[at + 1]?.word ?? ''),
  );
}

/** `max` and `min` are aggregates only with one argument. */
function isAggregate(expression: readonly Token[]): boolean {
  const text = expression.map(({ word }) => (word[0] === "'" ? '' : word)).join(' ');
  return !/\b(SELECT|OVER)\b/.test(text) && /\b(MAX|MIN|COUNT|SUM|TOTAL|AVG) \([^,(]*\)/.test(text);
}

/** The expressions from `from` on, up to the first `*`. */
export function resultColumns(tokens: readonly Token[], from: number): Token[][] {
  const columns: Token[][] = [[]];
  for (const token of tokens.slice(from)) {
    const word = token.depth === 0 ? token.word : '';
    if (/^(FROM|WHERE|UNION|RETURNING)$/.test(word)) break;
    if (word === '*' && (columns.at(-1)!.at(-1)?.word ?? '.') === '.') break;
    if (word === ',') columns.push([]);
    else columns.at(-1)!.push(token);
  }
  return columns;
}

/** Numbers the parameters as SQLite does. */
export function parameterNumbers(sql: string, tokens: readonly Token[]): Map<Token, number> {
  const numbers = new Map<Token, number>();
  const named = new Map<string, number>();
  let largest = 0;
  for (const token of tokens) {
    if (!'?:@$'.includes(token.word[0]!)) continue;
    const text = sql.slice(token.from, token.to);
    const number = (text[0] === '?' ? Number(text.slice(1)) : named.get(text)) || largest + 1;
    named.set(text, number);
    numbers.set(token, number);
    largest = Math.max(largest, number);
  }
  return numbers;
}
