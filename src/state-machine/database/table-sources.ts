/**
 * Finds all tables that a read depends on, for guards. SQLite's authorizer misses three kinds: tables
 * that are used only through USING or NATURAL, the content tables of virtual tables, and the tables
 * that `vector_top_k` searches.
 */
import { type Connection, SqlError, type SqlValue } from '../../../wasm/engine.ts';
import { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { ownerOfShadow } from '../../sql/full-text.ts';
import { foldCase } from '../../sql/names.ts';
import * as Since from '../../wire/since.ts';
import { TOP_K, VECTOR_SCHEMA, VectorSources } from '../reads/vector-sources.ts';
import { sourceAtLevel } from '../replay/virtual-tables.ts';
import { selectAllOf } from './sql-text.ts';

const SCHEMA =
  "SELECT rootpage, tbl_name, type, iif(rootpage, '', sql) FROM sqlite_schema WHERE type != 'trigger'";
const HIDING_JOIN = /using|natural/i;
const SEARCH = /vector_top_k/i;

/**
 * Valid for one schema version. Names are lower case. Its queries do not count towards a command's
 * limits.
 */
export class TableSources {
  readonly #inspector: Inspector;
  /** Tables by their root pages and those of their indexes. */
  readonly #byPage = new Map<SqlValue, string>();
  /** Each virtual table's name in its original case, and its CREATE statement. */
  readonly #virtual = new Map<string, readonly [written: string, sql: string]>();
  readonly #known = new WeakMap<readonly string[], string[]>();
  #viewsMayHide = false;
  #viewsMaySearch = false;
  /** False if a table or view of that name hides `vector_top_k`. */
  #hasTopK: boolean;
  #vectors: VectorSources | undefined;
  /** The feature level whose rules apply. */
  readonly level: number;

  constructor(connection: Connection, level: number) {
    this.level = level;
    this.#hasTopK = level >= Since.extensions;
    this.#inspector = new Inspector(connection);
    this.#inspector.each(SCHEMA, (at) => {
      const [page, table, type, sql] = at.row() as [number, string, string, string];
      if (page) this.#byPage.set(page, table.toLowerCase());
      else if (type === 'table') this.#virtual.set(table.toLowerCase(), [table, sql]);
      else this.#viewsMayHide ||= HIDING_JOIN.test(sql);
      this.#viewsMaySearch ||= SEARCH.test(sql);
      if (foldCase(table) === TOP_K) this.#hasTopK = false;
    });
  }

  /** All tables that `sql` reads. `named` are those that the authorizer reported. */
  of(sql: string, named: readonly string[]): string[] {
    let found = this.#known.get(named);
    if (found === undefined) this.#known.set(named, (found = this.#find(sql, named)));
    return found;
  }

  #find(sql: string, named: readonly string[]): string[] {
    const tables = new Set(named);
    if (this.#viewsMayHide || HIDING_JOIN.test(sql)) this.#addOpened(sql, tables);
    this.#addSearched(sql, tables);
    // The iteration also visits the tables that it adds.
    for (const name of tables) {
      const owner = ownerOfShadow(name);
      if (this.#virtual.has(owner)) tables.add(owner);
      const source = sourceAtLevel(this.#virtual.get(name)?.[1] ?? '', this.level);
      if (!source) continue;
      this.#addOpened(selectAllOf(source), tables);
      this.#addSearched(selectAllOf(source), tables);
    }
    return [...tables];
  }

  /** Replaces `vector_top_k` with the tables that it searches. */
  #addSearched(sql: string, tables: Set<string>): void {
    if (!this.#hasTopK || !(this.#viewsMaySearch || SEARCH.test(sql))) return;
    this.#vectors ??= new VectorSources(this.#inspector.rows(VECTOR_SCHEMA));
    tables.delete(TOP_K);
    for (const table of this.#vectors.of(sql) ?? []) tables.add(table.toLowerCase());
  }

  #addOpened(sql: string, tables: Set<string>): void {
    const opened = this.#opened(sql);
    for (const page of opened) {
      const name = this.#byPage.get(page);
      if (name !== undefined) tables.add(name);
    }
    if (!opened.some((one) => typeof one === 'string')) return;
    for (const [name, [written]] of this.#virtual) {
      if (this.#opened(selectAllOf(written)).some((one) => opened.includes(one))) tables.add(name);
    }
  }

  /**
   * The root pages and virtual table addresses that `sql` opens. Empty if its EXPLAIN does not
   * compile, as for some PRAGMAs.
   */
  #opened(sql: string): SqlValue[] {
    const opened: SqlValue[] = [];
    try {
      this.#inspector.each(`EXPLAIN ${sql}`, (at) => {
        const opcode = at.column(1);
        if (opcode === 'OpenRead' || opcode === 'ReopenIdx') opened.push(at.column(3));
        else if (opcode === 'VOpen') opened.push(at.column(5));
      });
    } catch (error) {
      if (!isRefusal(error)) throw error;
    }
    return opened;
  }
}

/** Whether the SQL is invalid or forbidden, as opposed to a failure of the engine. */
export function isRefusal(error: unknown): boolean {
  return error instanceof SqlError && (error.kind === 'sql' || error.kind === 'not-allowed');
}
