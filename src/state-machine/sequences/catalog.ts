/** The sequences that a writer sees in its pages. All of it is a cache, so no result depends on when it was loaded. */
import type { Statement, Writer } from '../../../wasm/engine.ts';
import { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { RowidHook } from '../../../wasm/sqlite/rowid-hook.ts';
import { Trusted } from '../../../wasm/sqlite/trusted.ts';
import { foldCase, quotedName, quotedText } from '../../sql/names.ts';
import { Tokens } from '../../sql/tokenizer.ts';
import { SEQUENCES_TABLE } from '../../wire/sequences.ts';
import { NEXT_MAX } from './id-ranges.ts';

/** A row with a higher id does not move the sequence, so that it cannot use up all ids. */
export const FOLLOWED_MAX: bigint = 2n ** 62n;

export const TABLE: string = `main.${SEQUENCES_TABLE}`;
const NAMES = `SELECT name, next FROM ${TABLE} WHERE typeof(name) = 'text'`;

/** A table whose INTEGER PRIMARY KEY is its rowid. */
export interface NumberedTable {
  readonly name: string;
  readonly folded: string;
  readonly root: number;
  readonly hasAutoincrement: boolean;
  /** The queries behind `Catalog.highest` and `Catalog.counter`. */
  readonly highestSql: string;
  readonly counterSql: string;
}

export class Catalog {
  readonly writer: Writer;
  readonly hook: RowidHook;
  readonly inspector: Inspector;
  /** The folded names of the tables, by their form in `Statement.tables`. A table may be missing during its rebuild. */
  readonly names: Map<string, string[]> = new Map();
  readonly #tables = new Map<string, NumberedTable | null>();
  #update: Statement | null = null;
  #schema = -1;
  #generation = -1;

  constructor(writer: Writer) {
    this.writer = writer;
    this.hook = new RowidHook(writer);
    this.inspector = new Inspector(writer);
  }

  /** `schema` is that of the `CommandContext`. A database without sequences uses no fuel here. */
  refresh(schema: number): void {
    const { generation } = this.inspector;
    if (schema === this.#schema && generation === this.#generation) return;
    this.#schema = -1;
    this.names.clear();
    this.#tables.clear();
    this.hook.clear();
    this.#update?.finalize();
    this.#update = null;
    for (const [name] of this.hook.compiles(NAMES) ? this.inspector.rows(NAMES) : []) {
      const lower = (name as string).toLowerCase();
      this.names.set(lower, [...(this.names.get(lower) ?? []), foldCase(name as string)]);
    }
    this.#schema = schema;
    this.#generation = generation;
  }

  has(folded: string): boolean {
    return this.names.get(folded.toLowerCase())?.includes(folded) === true;
  }

  /** The folded names of all sequences. */
  get all(): string[] {
    return [...this.names.values()].flat();
  }

  /** Null unless the main database has such a table. */
  table(folded: string): NumberedTable | null {
    let table = this.#tables.get(folded);
    if (table === undefined) this.#tables.set(folded, (table = this.#find(folded)));
    return table;
  }

  #find(folded: string): NumberedTable | null {
    const { inspector } = this;
    const text = quotedText(folded);
    const [found] = inspector.rows(`SELECT name, rootpage, sql FROM main.sqlite_schema
      WHERE name = ${text} COLLATE NOCASE AND type = 'table' AND rootpage > 0`);
    if (found === undefined) return null;
    const [key] = inspector.rows(`PRAGMA main.table_info(${text})`).filter((row) => row[5] !== 0);
    // Any primary key other than the rowid has an index.
    const hasIndex = inspector
      .rows(`PRAGMA main.index_list(${text})`)
      .some((row) => row[3] === 'pk');
    if (key === undefined || hasIndex) return null;
    const [name, id] = [String(found[0]), quotedName(String(key[1]))];
    const autoincrement = `SELECT max(seq) + 1 FROM main.sqlite_sequence
      WHERE name = ${quotedText(name)} AND typeof(seq) = 'integer' AND seq <= ${FOLLOWED_MAX}`;
    const floor = this.hook.compiles(autoincrement) ? `ifnull((${autoincrement}), 1)` : '1';
    return {
      name,
      folded,
      root: Number(found[1]),
      hasAutoincrement: new Tokens(String(found[2])).pass('AUTOINCREMENT'),
      highestSql: `SELECT ${id} FROM main.${quotedName(name)} WHERE ${id} BETWEEN ? AND ? ORDER BY 1 DESC LIMIT 1`,
      counterSql: `SELECT max(iif(typeof(next) = 'integer' AND next <= ${NEXT_MAX}, next, 1), ${floor}, 1)
        FROM ${TABLE} WHERE name = ${text}`,
    };
  }

  /** The highest id of the table's rows in a range, or 0n. */
  highest(table: NumberedTable, first: bigint, last: bigint): bigint {
    return this.hook.integerOf(table.highestSql, first, last);
  }

  /** The stored counter. It is above the ids that AUTOINCREMENT has used. */
  counter(table: NumberedTable): bigint {
    return this.hook.integerOf(table.counterSql) || 1n;
  }

  /** The lowest id from `counter` on that is above the table's rows. */
  nextFree(table: NumberedTable, counter: bigint): bigint {
    const highest = this.highest(table, counter, FOLLOWED_MAX);
    let id = highest === 0n ? counter : highest + 1n;
    while (id > FOLLOWED_MAX && this.highest(table, id, id) !== 0n) id++;
    return id;
  }

  setCounter({ folded }: NumberedTable, next: bigint): void {
    this.#update ??= new Trusted(this.writer).prepare(
      `UPDATE ${TABLE} SET next = ? WHERE name = ?`,
    );
    this.#update.bindBigint(1, next);
    this.#update.bindText(2, folded);
    this.#update.step();
  }
}
