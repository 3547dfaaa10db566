/** The tokens of a statement with their places and their depth in parentheses. */
import { endOfToken, skipBlank } from '../../../state-machine/sql-text.ts';

/** One token. */
export interface Token {
  /** As it stands there, but in upper case: a name in quotes is no keyword. */
  readonly word: string;
  readonly from: number;
  readonly to: number;
  /** Parentheses around it; one of them does not count for itself. */
  readonly depth: number;
}

/** Up to the first semicolon. */
export function* tokensOf(sql: string): Generator<Token, void> {
  let depth = 0;
  for (let from = skipBlank(sql, 0, true); from < sql.length && sql[from] !== ';'; ) {
    const to = endOfToken(sql, from);
    const word = sql.slice(from, to).toUpperCase();
    if (word === ')') depth--;
    yield { word, from, to, depth };
    if (word === '(') depth++;
    from = skipBlank(sql, to);
  }
}

/** The name that a token spells, without its quotes. */
export function nameOf(sql: string, { from, to }: Token): string {
  const quote = sql[from]!;
  if (quote === '[') return sql.slice(from + 1, to - 1);
  if (!'"\'`'.includes(quote)) return sql.slice(from, to);
  return sql.slice(from + 1, to - 1).replaceAll(quote + quote, quote);
}
