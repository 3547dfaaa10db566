/** The rows of `sqlite_schema`, and their tokens. */

import type { Writer } from '../../../../wasm/engine.ts';
import { HOST_FUEL } from '../../../../wasm/limits.ts';
import { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { endOfToken, skipBlank } from '../../../state-machine/database/sql-text.ts';

/** After an edit, a field may have any type. */
export interface Definition {
  readonly rowid: number;
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly rootPage: number | null;
  /** Null for the index of a constraint. */
  readonly sql: string | null;
}

type Row = [number, string, string, string, number | null, string | null];

/** The definitions of the main database that meet a SQL condition. The command is charged for their length. */
export function readDefinitions(writer: Writer, condition: string = 'true'): Definition[] {
  const query = `SELECT rowid, type, name, tbl_name, rootpage, sql FROM main.sqlite_schema WHERE ${condition} ORDER BY rowid`;
  return new Trusted(writer).run<Row>(query).map(([rowid, type, name, table, rootPage, sql]) => {
    writer.useFuel(HOST_FUEL.call + (sql?.length ?? 0) * HOST_FUEL.byte);
    return { rowid, type, name, table, rootPage, sql };
  });
}

export interface Token {
  readonly text: string;
  /** The same in upper case. */
  readonly word: string;
  readonly at: number;
}

export function tokensIn(sql: string): Token[] {
  const tokens: Token[] = [];
  for (let at = skipBlank(sql, 0); at < sql.length;) {
    const text = sql.slice(at, endOfToken(sql, at));
    tokens.push({ text, word: text.toUpperCase(), at });
    at = skipBlank(sql, at + text.length);
  }
  return tokens;
}
