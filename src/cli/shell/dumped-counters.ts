/**
 * How the AUTOINCREMENT counters of a dump are restored: `INSERT INTO sqlite_sequence VALUES('t',7)`. Nobody may write
 * to that table. So a row with this number is put into the table that the dump creates, and taken out again: SQLite
 * remembers the number, also when a constraint keeps the row out.
 */
import { folded, quotedName } from '../../wire/sql-names.ts';
import { Tokens } from '../../wire/sql-tokenizer.ts';

/** Names of the number of a row; a column may have taken one. */
const ROWID = ['rowid', '_rowid_', 'oid'] as const;

/** The counters that one transaction sets, for tables that it creates. */
export class DumpedCounters {
  /** What tables with AUTOINCREMENT call the number of a row, by their folded names. */
  readonly #tables = new Map<string, string>();
  /** Statements that set the counters. They belong in front of triggers, which they would set off. */
  readonly statements: string[] = [];

  /** Whether the statement sets counters, and is to be left out. Any other way to write to them stays, and is refused. */
  take(text: string): boolean {
    const tokens = new Tokens(text);
    if (tokens.take('CREATE', 'TABLE')) this.#created(tokens);
    if (this.#tables.size === 0) return false;
    const isDelete = tokens.take('DELETE', 'FROM');
    if (!isDelete && !tokens.take('INSERT', 'INTO')) return false;
    if (folded(tokens.name()) !== 'sqlite_sequence') return false;
    if (isDelete) return isAtEnd(tokens);
    tokens.take('(', 'NAME', ',', 'SEQ', ')');
    if (!tokens.take('VALUES', '(') || tokens.kind !== 'string') return false;
    const name = tokens.name();
    const counter = tokens.take(',') ? tokens.next() : '';
    const rowid = this.#tables.get(folded(name));
    if (rowid === undefined || !/^\d+$/.test(counter)) return false;
    if (!tokens.take(')') || !isAtEnd(tokens)) return false;
    this.statements.push(
      `INSERT OR IGNORE INTO ${quotedName(name)} (${rowid}) VALUES (${counter});`,
      // A row that was there before has changed nothing.
      `DELETE FROM ${quotedName(name)} WHERE ${rowid} = ${counter} AND changes() = 1;`,
    );
    return true;
  }

  #created(tokens: Tokens): void {
    tokens.take('IF', 'NOT', 'EXISTS');
    const name = folded(tokens.name());
    const words = new Set<string>();
    while (tokens.token !== '') words.add(folded(tokens.name()));
    const rowid = ROWID.find((word) => !words.has(word));
    if (words.has('autoincrement') && rowid !== undefined) this.#tables.set(name, rowid);
  }
}

function isAtEnd({ token }: Tokens): boolean {
  return token === '' || token === ';';
}
