/**
 * Restores the AUTOINCREMENT counters of a dump (`INSERT INTO sqlite_sequence VALUES('t',7)`). A row
 * with that rowid is inserted into the new table and deleted again; SQLite records the rowid even if a
 * constraint rejects the row. This keeps the counters of other tables.
 */
import { foldCase, quotedName } from '../../../sql/names.ts';
import { Tokens } from '../../../sql/tokenizer.ts';

/** Aliases of the rowid. A column may shadow any of them. */
const ROWID = ['rowid', '_rowid_', 'oid'] as const;

/** The counters that one transaction sets, for tables that it creates. */
export class AutoincrementCounters {
  /** The usable rowid alias of each AUTOINCREMENT table, by case-folded table name. */
  readonly #tables = new Map<string, string>();
  /** They must run before triggers are created, or they would fire them. */
  readonly statements: string[] = [];

  /**
   * Returns true if the statement sets counters and must be omitted. Other writes to
   * `sqlite_sequence` stay in the script.
   */
  take(text: string): boolean {
    const tokens = new Tokens(text);
    if (tokens.take('CREATE', 'TABLE')) this.#created(tokens);
    if (this.#tables.size === 0) return false;
    const isDelete = tokens.take('DELETE', 'FROM');
    if (!isDelete && !tokens.take('INSERT', 'INTO')) return false;
    if (foldCase(tokens.name()) !== 'sqlite_sequence') return false;
    if (isDelete) return isAtEnd(tokens);
    tokens.take('(', 'NAME', ',', 'SEQ', ')');
    if (!tokens.take('VALUES', '(') || tokens.kind !== 'string') return false;
    const name = tokens.name();
    const counter = tokens.take(',') ? tokens.next() : '';
    const rowid = this.#tables.get(foldCase(name));
    if (rowid === undefined || !/^\d+$/.test(counter)) return false;
    if (!tokens.take(')') || !isAtEnd(tokens)) return false;
    this.statements.push(
      `INSERT OR IGNORE INTO ${quotedName(name)} (${rowid}) VALUES (${counter});`,
      // `changes()` protects a row that already existed.
      `DELETE FROM ${quotedName(name)} WHERE ${rowid} = ${counter} AND changes() = 1;`,
    );
    return true;
  }

  #created(tokens: Tokens): void {
    tokens.take('IF', 'NOT', 'EXISTS');
    const name = foldCase(tokens.name());
    const words = new Set<string>();
    while (tokens.token !== '') words.add(foldCase(tokens.name()));
    const rowid = ROWID.find((word) => !words.has(word));
    if (words.has('autoincrement') && rowid !== undefined) this.#tables.set(name, rowid);
  }
}

function isAtEnd({ token }: Tokens): boolean {
  return token === '' || token === ';';
}
