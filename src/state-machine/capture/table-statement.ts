/** Which table a statement creates, alters or drops, by its first words. SQLite has compiled it, so it is well-formed. */
import { endOfStatement, endOfToken, firstTokens, skipBlank } from '../sql-text.ts';

/** How many words stand before the name, where there is a condition. */
const WORDS_BEFORE: { readonly [words: string]: number } = { 'IF EXISTS': 4, 'IF NOT': 5 };

/** A statement about a table. */
export interface TableStatement {
  /** CREATE, ALTER or DROP. */
  readonly verb: string;
  readonly table: string;
  /** The statement alone. */
  readonly sql: string;
}

/** The statement of `text` at `from`; null when it is of another kind. */
export function tableStatement(text: string, from: number): TableStatement | null {
  const [verb, subject, third, fourth] = firstTokens(text, from, 4);
  if (verb === undefined || subject !== 'TABLE') return null;
  const sql = text.slice(skipBlank(text, from, true), endOfStatement(text, from));
  // For SQLite blanks beyond ASCII are letters, but for the byte-order mark.
  const plain = sql.replace(/[^\S\t-\r \ufeff]/g, '_');
  let at = 0;
  function next(): string {
    const start = skipBlank(plain, at);
    // `endOfToken` cuts long words.
    const word = /^[\w$\u0080-\uffff]+/.exec(sql.slice(start));
    at = word === null ? endOfToken(sql, start) : start + word[0].length;
    return sql.slice(start, at);
  }
  for (let words = WORDS_BEFORE[`${third} ${fourth}`] ?? 2; words > 0; words--) next();
  const name = next();
  const table = unquoted(next() === '.' ? next() : name);
  return { verb, table, sql: sql.endsWith(';') ? sql.slice(0, -1) : sql };
}

function unquoted(name: string): string {
  const quote = name[0]!;
  if (quote === '[') return name.slice(1, -1);
  return '"\'`'.includes(quote) ? name.slice(1, -1).replaceAll(quote + quote, quote) : name;
}
