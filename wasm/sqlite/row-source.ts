/** What the change feed needs from a connection. The package's public types reach this file, so it names no WebAssembly type. */
import type { ByteWriter } from '../../src/wire/bytes.ts';
import type { Statement } from '../engine.ts';
import type { StoredColumn } from './record.ts';

/** Called for a row that is about to change, with whether it exists before and after. */
export type RowListener = (table: string, hasBefore: boolean, hasAfter: boolean) => void;

export interface RowShape {
  readonly hasRowid: boolean;
  readonly columns: readonly StoredColumn[];
}

/** The connection whose changes are captured: a replica's writer, or a drop-in driver's. */
export interface RowSource {
  /** The quoted name of an attached database. Default: the main one. */
  readonly schema?: string | undefined;
  /** False for a build of SQLite without the hook. */
  readonly reportsRows: boolean;
  /** Whether another database of the connection may have tables. */
  readonly hasTemp: boolean;
  /** For the listener: exhausts the statement's step budget. */
  interrupt?(): void;
  /** Runs an internal query, even during another statement, until `take` returns false. Returns whether it ran to completion. */
  query(sql: string, take: (row: Pick<Statement, 'row' | 'isReal'>) => unknown): boolean;
  /**
   * For the listener: appends the old and the new row, each as its rowid, if any, and its values.
   * Returns false if SQLite cannot provide them.
   */
  writeRows(out: ByteWriter, shape: RowShape, hasBefore: boolean, hasAfter: boolean): boolean;
}
