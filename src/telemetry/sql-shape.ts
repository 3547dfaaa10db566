/**
 * Normalises SQL for the slow query log and traces: values become `?`, and comments are removed.
 */
import { endOfToken, kindAt, skipBlank } from '../wire/sql-tokenizer.ts';

/** Maximum characters of input and of output. */
const MAX_READ = 20_000;
const MAX_SHOWN = 2000;

/**
 * The first tokens of the SQL, with '?' for each token of the `hidden` kinds and ' ' for white
 * space and comments.
 */
function* maskedTokens(text: string, hidden: readonly string[]): Generator<string> {
  const sql = text.slice(0, MAX_READ);
  for (let at = 0; at < sql.length; ) {
    const start = skipBlank(sql, at);
    if (start > at) yield ' ';
    if (start === sql.length) return;
    at = endOfToken(sql, start);
    yield hidden.includes(kindAt(sql, start)) ? '?' : sql.slice(start, at);
  }
}

/** Statements that differ only in their values or list lengths have the same shape. */
export function shapeOf(sql: string): string {
  const shape = [...maskedTokens(sql, ['string', 'blob', 'number', 'parameter'])]
    .join('')
    .replace(/\?(?: ?, ?\?)+/g, '?, …')
    .replace(/(\(\?(?:, …)?\))(?: ?, ?\1)+/g, '$1')
    .trim();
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
  for (const token of maskedTokens(text, ['parameter'])) {
    const last = statements.at(-1)!;
    if (token === '?') last.parameters++;
    if (token === ';') statements.push({ sql: '', parameters: 0 });
    else if (token !== ' ' || last.sql !== '') last.sql += token;
  }
  return statements.filter(({ sql }) => sql !== '');
}
