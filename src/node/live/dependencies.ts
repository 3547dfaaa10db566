/**
 * Finds the tables that a query depends on, and whether it also depends on the clock or on
 * randomness, from its compiled SQLite program. If the program is inconclusive, the query depends
 * on every write.
 */

import { contentTableOf, ownerOfShadow } from '../../sql/full-text.ts';
import type { ReadableState, ReadRequest } from '../../state-machine/contract.ts';
import { selectAllOf } from '../../state-machine/database/sql-text.ts';
import {
  TOP_K_CALL,
  VECTOR_SCHEMA,
  VectorSources,
} from '../../state-machine/reads/vector-sources.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Rows } from '../../wire/live.ts';
import type { QueryRequest } from '../contract.ts';

/** A statement with its parameters and the caller's limits. */
export type Query = Pick<ReadRequest, 'sql' | 'params'> &
  Pick<QueryRequest, 'database' | 'scope' | 'timeZone' | 'deadlineMs' | 'maxRows' | 'maxBytes'>;

/** The dependencies of a query. Valid until the schema changes. */
export interface Sources {
  /** Lower-case names. '' means the schema, and null means every write. */
  readonly tables: readonly (string | null)[];
  /** The result may change even if the tables do not. */
  readonly isVolatile: boolean;
}

/** Size of the cache of sources, and the longest SQL string that it holds. */
const MAX_CACHED_QUERIES = 1024;
const MAX_CACHED_SQL_LENGTH = 16_384;
const UNLIMITED = { deadlineMs: Infinity, maxRows: Infinity, maxBytes: Infinity };
const UNKNOWN: Sources = { tables: [null], isVolatile: true };
/** All date functions count, because 'now' may come from a parameter or a row. */
const VOLATILE =
  /^(random|uuid|current_|date|time|julianday|unixepoch|strftime|changes|total_changes|last_insert)/;
const SCHEMA =
  "SELECT rootpage, tbl_name, iif(rootpage, '', sql) FROM sqlite_schema WHERE type IN ('table', 'index')";

/**
 * Index of the last entry that may have changed a table, including an entry that is being applied.
 */
export function changedAt(machine: ReadableState, table: string | null): LogIndex {
  return table === null ? machine.applied.index : machine.tableChangedAt(table);
}

/** Whether a table may have changed since `index`. */
export function hasChanged(machine: ReadableState, table: string | null, index: LogIndex): boolean {
  return machine.applied.index > index && changedAt(machine, table) > index;
}

/** Computes and caches the sources of queries for one version of the schema. */
export class Dependencies {
  readonly #machine: ReadableState;
  readonly #index: LogIndex;
  /** Table names by the root pages of the tables and their indexes. */
  readonly #byPage = new Map<unknown, string>([[1, '']]);
  /** The CREATE statement of each virtual table. */
  readonly #virtual = new Map<string, string>();
  readonly #cache = new Map<string, Sources>();
  #vectors: VectorSources | undefined;

  constructor(machine: ReadableState) {
    this.#machine = machine;
    this.#index = machine.applied.index;
    for (const [page, table, sql] of this.#read({ sql: SCHEMA })) {
      const name = String(table).toLowerCase();
      if (page) this.#byPage.set(page, name);
      else this.#virtual.set(name, String(sql));
    }
  }

  /** Whether `machine` still has this schema. */
  holdFor(machine: ReadableState): boolean {
    return machine === this.#machine && !hasChanged(machine, '', this.#index);
  }

  /** Throws only retryable errors. An invalid query reports its error when it runs. */
  of(query: Query): Sources {
    let sources = this.#cache.get(query.sql);
    if (sources) return sources;
    try {
      const tables = new Set<string | null>(['']);
      const isVolatile =
        this.#collect(query, tables) || this.#machine.callsLocalFunction?.(query.sql) === true;
      sources = { tables: [...tables], isVolatile };
    } catch (error) {
      if ((error as QuorliteError).retryable) throw error;
      return UNKNOWN;
    }
    if (this.#cache.size >= MAX_CACHED_QUERIES) this.#cache.clear();
    if (query.sql.length <= MAX_CACHED_SQL_LENGTH) this.#cache.set(query.sql, sources);
    return sources;
  }

  /** Adds the tables that a query opens; returns whether it is volatile. */
  #collect(query: Query, tables: Set<string | null>): boolean {
    let isVolatile = false;
    const virtual = new Set<unknown>();
    for (const [, opcode, , page, , operand] of this.#program(query)) {
      if (opcode === 'Function') isVolatile ||= VOLATILE.test(String(operand));
      else if (opcode === 'VOpen') virtual.add(operand);
      else if (opcode === 'OpenRead' || opcode === 'ReopenIdx') this.#addPage(page, tables);
    }
    // The program identifies virtual tables only by address.
    for (const name of virtual.size > 0 ? this.#machine.tablesRead(query.sql) : []) {
      if (!this.#virtual.has(name) && !/^(jsonb?_(each|tree)|generate_series)$/.test(name))
        continue;
      virtual.delete(this.#addressIn(selectAllOf(name)));
      if (this.#addVirtual(name, tables)) isVolatile = true;
    }
    if (virtual.size > 0) this.#addSearched(query.sql, tables, virtual);
    if (virtual.size === 0 && !/\bpragma\b/i.test(query.sql)) return isVolatile;
    tables.add(null);
    return true;
  }

  /** The address of the virtual table that `sql` opens. */
  #addressIn(sql: string): unknown {
    return this.#program({ sql }).find((row) => row[1] === 'VOpen')?.[5];
  }

  /** Adds the tables that `vector_top_k` searches, and removes its address from `virtual`. */
  #addSearched(sql: string, tables: Set<string | null>, virtual: Set<unknown>): void {
    this.#vectors ??= new VectorSources(this.#read({ sql: VECTOR_SCHEMA }));
    const searched = this.#vectors.of(sql);
    if (searched === null) return;
    for (const table of searched) tables.add(table.toLowerCase());
    virtual.delete(this.#addressIn(TOP_K_CALL));
  }

  #addPage(page: unknown, tables: Set<string | null>): void {
    const name = this.#byPage.get(page);
    // Writes to these tables are not tracked by name.
    const isHidden =
      name === undefined ||
      /^(sqlite|quorlite)_/.test(name) ||
      this.#virtual.has(ownerOfShadow(name));
    tables.add(isHidden ? null : name);
  }

  #addVirtual(name: string, tables: Set<string | null>): boolean {
    if (tables.has(name)) return false;
    tables.add(name);
    const sql = this.#virtual.get(name) ?? '';
    if (/fts5vocab/i.test(sql)) tables.add(null);
    const content = contentTableOf(sql);
    return content !== null && this.#collect({ sql: selectAllOf(content) }, tables);
  }

  #program({ sql, params }: Query): Rows {
    return this.#read({ sql: `EXPLAIN ${sql}`, params });
  }

  #read(query: Query): Rows {
    // A statement that is too large to compile here fails, and then depends on every write.
    const request: ReadRequest = { ...query, ...UNLIMITED, compileMode: 'inline' };
    const quick = this.#machine.readNow(request);
    if (quick) return quick.rows;
    const rows: never[] = [];
    // A cursor that reaches its end, or fails, frees its reader.
    this.#machine.openRead(request).next(rows, Infinity, Infinity);
    return rows;
  }
}
