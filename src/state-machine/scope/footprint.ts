/**
 * Finds the tables that a statement reads and writes, through views, triggers, foreign keys and
 * virtual tables. SQLite's authorizer reports most of them, but misses joins with USING and `INSERT
 * … SELECT *`. The compiled program is therefore inspected too, since it must open every table that
 * it uses.
 */
import type { Statement } from '../../../wasm/engine.ts';
import type { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { shadowTablesOf } from '../../sql/full-text.ts';
import { foldCase } from '../../sql/names.ts';
import * as Since from '../../wire/since.ts';
import { pragmaAt } from '../database/pragmas.ts';
import { firstTokens, selectAllOf, skipBlank } from '../database/sql-text.ts';
import { TOP_K, TOP_K_CALL, VECTOR_SCHEMA, VectorSources } from '../reads/vector-sources.ts';
import { sourceAtLevel } from '../replay/virtual-tables.ts';
import { ConflictClauses, type Evasion } from './conflict-clauses.ts';
import { writeAt } from './write-syntax.ts';

export interface Footprint {
  readonly read: Set<string>;
  readonly written: Set<string>;
  /** The part of the statement that cannot be restricted to tables, or null. */
  beyond: string | null;
}

const ABOUT_ROWS = /^(SELECT|VALUES|WITH|INSERT|REPLACE|UPDATE|DELETE)$/;
/** PRAGMAs that only describe the schema, and the substitute for those without a result. */
const OF_SCHEMA =
  /^(table_(x?info|list)|index_(x?info|list)|foreign_key_list|(user|schema)_version|application_id|no_answer)$/;
const OF_JSON = /^jsonb?_(each|tree)$/;
const SCHEMA =
  "SELECT rootpage, tbl_name, type, iif(rootpage, '', sql) FROM sqlite_schema WHERE type != 'trigger'";

/** Valid for one schema version. */
export class Footprints {
  readonly #inspector: Inspector;
  /** Tables by their root pages and those of their indexes. */
  readonly #byPage = new Map<unknown, string>([[1, 'sqlite_schema']]);
  /**
   * Tables by the lower-case names that the authorizer reports. Empty for a view, whose tables it
   * reports too.
   */
  readonly #byName = new Map<string, string[]>();
  /** The CREATE statement of each virtual table. */
  readonly #virtual = new Map<string, string>();
  /** From feature level 3 on: virtual tables by the folded names of their shadow tables, which need the same rights. */
  readonly #owners = new Map<string, string>();
  readonly #keysAreOff: boolean;
  #vectors: VectorSources | undefined;
  #clauses: ConflictClauses | undefined;
  /** The feature level whose rules apply. */
  readonly level: number;

  constructor(inspector: Inspector, level: number) {
    this.level = level;
    this.#inspector = inspector;
    this.#keysAreOff = inspector.value('PRAGMA foreign_keys') === 0;
    inspector.each(SCHEMA, (at) => {
      const [page, table, type, sql] = at.row() as [number, string, string, string];
      const alike = this.#byName.get(table.toLowerCase()) ?? [];
      this.#byName.set(table.toLowerCase(), type === 'table' ? [...alike, table] : alike);
      if (page) this.#byPage.set(page, table);
      else if (type === 'table') this.#virtual.set(table, sql);
    });
    for (const [table, sql] of level < Since.virtualTableSources ? [] : this.#virtual) {
      for (const shadow of shadowTablesOf(table, sql)) this.#owners.set(shadow, table);
    }
  }

  /** Throws `SqlError`. */
  of(statement: Statement): Footprint {
    const found: Footprint = { read: new Set(), written: new Set(), beyond: null };
    if (statement.explain) return found;
    const text = this.#inspector.textOf(statement);
    const sql = text.slice(skipBlank(text, 0, true));
    found.beyond = this.#beyondIn(sql, statement.readonly);
    if (found.beyond === null) this.#collect(sql, found, new Set());
    return found;
  }

  /** The trigger that a write can evade with a conflict clause. `readsAll` is whether its token may read every table. Throws `SqlError`. */
  evasionBy(statement: Statement, readsAll: boolean): Evasion | null {
    if (this.level < Since.conflictClauses || statement.readonly || statement.explain) return null;
    const text = this.#inspector.textOf(statement);
    this.#clauses ??= new ConflictClauses(this.#inspector);
    const compiled = text.slice(skipBlank(text, 0, true));
    const { sql, from } = statement;
    const isRewritten = this.#inspector.isRewritten(statement);
    const given = isRewritten ? writeAt(sql, skipBlank(sql, from, true)) : compiled;
    // A refusal would reveal what a WHEN clause has read.
    const conditions = this.level < Since.triggerConditions ? 'none' : readsAll ? 'all' : 'row';
    return this.#clauses.evasionBy(compiled, given, conditions);
  }

  #beyondIn(sql: string, readonly: boolean): string | null {
    const pragma = pragmaAt(sql);
    // Metrics show the size too.
    if (pragma?.name === 'page_count' && this.level >= Since.visiblePageCount) return null;
    if (pragma !== null) return readonly && OF_SCHEMA.test(pragma.name) ? null : 'this PRAGMA';
    const [word = ''] = firstTokens(sql, 0, 1);
    if (!ABOUT_ROWS.test(word)) return word;
    return this.#keysAreOff && !readonly ? 'PRAGMA foreign_keys = OFF' : null;
  }

  #collect(sql: string, found: Footprint, followed: Set<string>): void {
    const { read, written } = this.#inspector.authorized(sql);
    for (const name of read) for (const table of this.#tablesOf(name)) found.read.add(table);
    for (const name of written) for (const table of this.#tablesOf(name)) found.written.add(table);
    // A program refers to virtual tables by address. Each must belong to a table that the
    // authorizer reported.
    const addresses = this.#readProgram(sql, found);
    for (const table of [...found.read]) {
      const owner = this.#owners.get(foldCase(table));
      if (owner === undefined) continue;
      found.read.add(owner);
      this.#collectSource(owner, found, followed);
    }
    if (addresses.size === 0) return;
    for (const table of [...read, ...written].flatMap((name) => this.#virtualOf(name))) {
      this.#deleteOpened(selectAllOf(table), addresses);
      this.#collectSource(table, found, followed);
    }
    if (addresses.size > 0 && this.level >= Since.extensions)
      this.#collectSearched(sql, written, found, addresses);
    if (addresses.size > 0) found.beyond = 'a virtual table of this statement';
  }

  #deleteOpened(sql: string, addresses: Set<unknown>): void {
    this.#inspector.each(`EXPLAIN ${sql}`, (at) => {
      if (at.column(1) === 'VOpen') addresses.delete(at.column(5));
    });
  }

  /** Adds the tables that `vector_top_k` searches. */
  #collectSearched(
    sql: string,
    written: readonly string[],
    found: Footprint,
    addresses: Set<unknown>,
  ): void {
    // A table or view of that name hides the function.
    if (this.#byName.has(TOP_K)) return;
    this.#vectors ??= new VectorSources(this.#inspector.rows(VECTOR_SCHEMA));
    const changed = [...found.written].map((table) => table.toLowerCase());
    const searched = this.#vectors.of(sql, [...written, ...changed]);
    if (searched === null) return;
    for (const table of searched) found.read.add(table);
    this.#deleteOpened(TOP_K_CALL, addresses);
  }

  /** Adds the content table of a virtual table. */
  #collectSource(table: string, found: Footprint, followed: Set<string>): void {
    const source = sourceAtLevel(this.#virtual.get(table) ?? '', this.level);
    if (source === null || followed.has(source)) return;
    this.#collect(selectAllOf(source), found, followed.add(source));
  }

  #tablesOf(name: string): readonly string[] {
    return this.#byName.get(name) ?? [];
  }

  #virtualOf(name: string): readonly string[] {
    if (this.#byName.has(name)) return this.#tablesOf(name).filter((one) => this.#virtual.has(one));
    const isOfSchema = name.startsWith('pragma_') && OF_SCHEMA.test(name.slice('pragma_'.length));
    // Where the function does not exist, this is the name of a common table expression.
    const isSeries = name === 'generate_series' && this.#inspector.hasTableFunction(name);
    return isOfSchema || isSeries || OF_JSON.test(name) ? [name] : [];
  }

  /**
   * Adds the tables that the program and its triggers open. Returns the addresses of its virtual
   * tables.
   */
  #readProgram(sql: string, found: Footprint): Set<unknown> {
    const addresses = new Set<unknown>();
    // AUTOINCREMENT opens `sqlite_sequence` once to read and once to write. Any further read is the
    // statement's own.
    let counterReads = 0;
    const open = (page: unknown, into: Set<string>): void => {
      const table = this.#byPage.get(page);
      if (table === undefined) found.beyond = 'a table outside the schema';
      else if (table === 'sqlite_sequence') counterReads += into === found.read ? 1 : -1;
      else into.add(table);
    };
    this.#inspector.each(`EXPLAIN ${sql}`, (at) => {
      const opcode = at.column(1);
      if (opcode === 'OpenRead' || opcode === 'ReopenIdx') open(at.column(3), found.read);
      else if (opcode === 'OpenWrite') open(at.column(3), found.written);
      else if (opcode === 'Clear') open(at.column(2), found.written);
      else if (opcode === 'VOpen' || opcode === 'VUpdate') addresses.add(at.column(5));
      // This function runs its own statements on the table that its argument names.
      else if (opcode === 'Function' && /^rtreecheck\(/.test(`${at.column(5)}`)) {
        found.beyond = 'rtreecheck()';
      }
    });
    if (counterReads > 0) found.read.add('sqlite_sequence');
    return addresses;
  }
}
