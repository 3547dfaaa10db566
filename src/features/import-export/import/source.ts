/** The interface of an import format: statements and rows, in the same order on every pass. */

import type { ImportFile, ImportPreview } from '../../../client/import-contract.ts';
import type { BoundValue } from '../../../wire/value.ts';
import type { ClusterClient } from './cluster-client.ts';

export const PIECE_BYTES = 65_536;

/** The advice for a damaged database. In the builds of Debian and conda-forge, `.recover` fails. */
export const RECOVER =
  'import the output of sqlite3 FILE .recover, using the sqlite3 from sqlite.org';

export interface SourceStatement {
  readonly kind: 'statement';
  readonly sql: string;
  /** First line, 1-based; 0 in a format without lines. */
  readonly line: number;
}

/** Rows of equal width, for an existing table or one that an earlier statement creates. */
export interface SourceRows {
  readonly kind: 'rows';
  readonly table: string;
  /** Null means all columns, in table order. */
  readonly columns: readonly string[] | null;
  /** Whether `columns` may include generated columns of a table that the input creates. Their values are ignored. */
  readonly hasGenerated?: boolean;
  readonly rows: readonly (readonly BoundValue[])[];
  /** The line of each row. */
  readonly lines: readonly number[];
}

export type SourcePart = SourceStatement | SourceRows;

/** An open input. */
export interface Source<Part = SourcePart> {
  /** Restarts on each call. Throws `BAD_REQUEST`, with file and line, for bad input. */
  parts(): AsyncIterable<Part>;
  /** Formats a line number as file and line, if line numbers run on across several files. */
  readonly placeOf?: ((line: number) => string) | undefined;
  readonly notes?: readonly string[] | undefined;
  readonly preview?: ImportPreview | undefined;
  /** The existing table whose rows are deleted before the input's are inserted. */
  readonly replacedRows?: string | undefined;
  /** The columns of that table that SQLite would fill in some row. Complete once `parts` has been read. */
  readonly filledColumns?: ReadonlySet<string> | undefined;
}

/** A column of an existing table. */
export interface TargetColumn {
  readonly name: string;
  readonly type: string;
  /** Whether it is NOT NULL or an integer primary key. */
  readonly isRequired?: boolean;
}

/** The schema queries that a source may make. */
export interface Target {
  /** Returns the writable columns; null if the table does not exist. */
  columnsOf(table: string): Promise<readonly TargetColumn[] | null>;
  /** Returns the names of the generated columns. */
  generatedOf(table: string): Promise<readonly string[]>;
}

/** Wraps a file so that reads yield to the event loop, even if its bytes are in memory. */
export function yieldingFile(cluster: ClusterClient, { name, size, read }: ImportFile): ImportFile {
  return {
    name,
    size,
    read: (offset, length) => cluster.yieldIfDue().then(() => read(offset, length)),
  };
}

/** Yields the file's bytes in chunks. */
export async function* piecesOf(file: ImportFile): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += PIECE_BYTES) yield await file.read(at, PIECE_BYTES);
}
