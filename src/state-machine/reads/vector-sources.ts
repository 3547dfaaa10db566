/**
 * Finds the tables that a statement reads through `vector_top_k`. Neither the authorizer nor the
 * compiled program shows them, because the index is named by a value. Access decisions depend on the
 * result, so it errs towards more tables.
 */
import type { SqlValue } from '../../../wasm/engine.ts';
import { foldCase } from '../../sql/names.ts';
import { Tokens } from '../../sql/tokenizer.ts';

export const TOP_K = 'vector_top_k';
/** A call that compiles, to find the address of the virtual table. */
export const TOP_K_CALL: string = `SELECT * FROM ${TOP_K}('', '', 1)`;
/** The query whose rows `VectorSources` needs. */
export const VECTOR_SCHEMA = `SELECT type, name, tbl_name, sql FROM sqlite_schema
  WHERE type IN ('view', 'trigger') OR (type = 'index' AND instr(lower(sql), 'libsql_vector_idx'))`;

/** Valid for one schema version. Keys are folded names. */
export class VectorSources {
  /** The table of each vector index. */
  readonly #tables = new Map<string, string>();
  readonly #views = new Map<string, string>();
  /** The lower-case name of each trigger's table, as the authorizer reports it, and the trigger. */
  readonly #triggers: [table: string, sql: string][] = [];

  constructor(rows: Iterable<readonly SqlValue[]>) {
    for (const [type, name, table, sql] of rows as Iterable<[string, string, string, string]>) {
      if (type === 'index') this.#tables.set(foldCase(name), table);
      else if (type === 'view') this.#views.set(foldCase(name), sql);
      else this.#triggers.push([table.toLowerCase(), sql]);
    }
  }

  /**
   * The tables that `sql`, its views, and the triggers of the `written` tables may search. Null if
   * none of them uses `vector_top_k`. Unless a call names an index with a string literal, it may
   * search any table that has a vector index.
   */
  of(sql: string, written: readonly string[] = []): Set<string> | null {
    const fired = this.#triggers.filter(([table]) => written.includes(table));
    const texts = new Set([sql, ...fired.map(([, text]) => text)]);
    let found: Set<string> | null = null;
    // The iteration also visits the views that it adds.
    for (const text of texts) {
      for (const tokens = new Tokens(text); tokens.token !== '';) {
        const name = foldCase(tokens.name());
        const view = this.#views.get(name);
        if (view !== undefined) texts.add(view);
        if (name !== TOP_K) continue;
        found ??= new Set();
        for (const table of this.#searchedBy(new Tokens(text, tokens.at))) found.add(table);
      }
    }
    return found;
  }

  /** `call` is positioned after the function's name. */
  #searchedBy(call: Tokens): Iterable<string> {
    // A column such as `vector_top_k.id`. The call itself is elsewhere in the statement.
    if (call.token === '.') return [];
    if (!call.take('(') || call.kind !== 'string') return this.#tables.values();
    const index = foldCase(call.name());
    if (call.token !== ',') return this.#tables.values();
    const names = [index, index.replace(/^main\./, '')];
    const tables = names.flatMap((name) => this.#tables.get(name) ?? []);
    return tables.length > 0 ? tables : this.#tables.values();
  }
}
