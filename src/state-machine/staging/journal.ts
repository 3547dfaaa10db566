/** Where an unfinished import is written down: in tables, so that it outlives leaders and restarts like all rows. */
import type { Trusted } from '../../../wasm/sqlite/trusted.ts';
import { QuorliteError } from '../../wire/error.ts';
import {
  type Begin,
  type ImportState,
  JOURNAL,
  STAGED,
  STAGED_SCHEMA,
  SYSTEM_TABLES,
} from '../../wire/import-steps.ts';

/** Steps that run when the import is published, in pieces that are no longer than a value may be. */
export const DEFERRED = '"quorlite_import:deferred"';
/** Stands before the names of tables that an import has replaced. */
export const REPLACED = 'quorlite_import:replaced:';
/** Adds a `SchemaRow`. */
export const ADD_TO_SCHEMA = 'INSERT INTO sqlite_schema VALUES (?, ?, ?, ?, ?)';

/** What is known of the import. */
export interface Journal {
  readonly id: string;
  readonly state: ImportState;
  readonly slices: number;
}

/** Whether the database has a table. */
export function hasTable(sql: Trusted, name: string): boolean {
  return sql.run("SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?", name).length > 0;
}

/** Null when no import is unfinished. */
export function readJournal(sql: Trusted): Journal | null {
  if (!hasTable(sql, JOURNAL)) return null;
  const [id, state, slices] = sql.run<[string, ImportState, number]>(
    `SELECT id, state, slices FROM ${JOURNAL}`,
  )[0]!;
  return { id, state, slices };
}

/** Throws `CONFLICT` when the import with this id is there no more. */
export function journalOf(sql: Trusted, id: string): Journal {
  const journal = readJournal(sql);
  if (journal?.id === id && journal.state !== 'discarded') return journal;
  throw importConflict('somebody else has finished or discarded this import meanwhile');
}

/** What does not go with the state of the import. */
export function importConflict(message: string): QuorliteError {
  return new QuorliteError('CONFLICT', message, { retryable: false });
}

/** Creates the tables that every import has. */
export function createJournal(sql: Trusted, { id, name, checksum }: Begin): void {
  sql.run(`CREATE TABLE ${JOURNAL} (id, name, state, slices, checksum, counts)`);
  sql.run(`INSERT INTO ${JOURNAL} VALUES (?, ?, 'loading', 0, ?, NULL)`, id, name, checksum);
  sql.run(`CREATE TABLE ${STAGED_SCHEMA} (type, name, tbl_name, sql, keys)`);
  sql.run(`CREATE TABLE ${DEFERRED} (slice, piece, bytes, PRIMARY KEY (slice, piece))`);
  for (const [table, columns] of SYSTEM_TABLES)
    sql.run(`CREATE TABLE ${STAGED}${table} (${columns})`);
}
