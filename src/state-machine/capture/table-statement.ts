/** Which table a statement creates, alters or drops, by its first words. SQLite has compiled it, so it is well-formed. */
import { Tokens } from '../../wire/sql-tokenizer.ts';
import { endOfStatement, firstTokens, skipBlank } from '../sql-text.ts';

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
  const tokens = new Tokens(sql);
  for (let words = WORDS_BEFORE[`${third} ${fourth}`] ?? 2; words > 0; words--) tokens.next();
  const name = tokens.name();
  const table = tokens.take('.') ? tokens.name() : name;
  return { verb, table, sql: sql.endsWith(';') ? sql.slice(0, -1) : sql };
}
