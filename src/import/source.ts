/** What a format has to give to be imported: statements and rows, in order, the same each time that it is read. */
import type { BoundValue } from '../wire/value.ts';
import type { ImportFile, ImportOptions, ImportPreview } from './contract.ts';

const PIECE_BYTES = 65_536;

/** One statement of SQL. */
export interface SourceStatement {
  readonly kind: 'statement';
  readonly sql: string;
  /** Where it begins in the file, from 1; 0 where there are no lines. */
  readonly line: number;
}

/** Some rows of equal width. They are appended to a table of the database unless a statement before them creates theirs. */
export interface SourceRows {
  readonly kind: 'rows';
  readonly table: string;
  /** Null: all of the table, in its order. */
  readonly columns: readonly string[] | null;
  /** Whether `columns` may include generated columns of a table that the input creates. Their values are ignored. */
  readonly hasGenerated?: boolean;
  readonly rows: readonly (readonly BoundValue[])[];
  /** The line of each. */
  readonly lines: readonly number[];
}

/** What a source consists of. */
export type SourcePart = SourceStatement | SourceRows;

/** An open input. */
export interface Source<Part = SourcePart> {
  /** From the beginning. Throws `BAD_REQUEST`, with file and line, for what cannot be read. */
  parts(): AsyncIterable<Part>;
  /** File and line, where the lines of several files are counted through. */
  readonly placeOf?: ((line: number) => string) | undefined;
  readonly notes?: readonly string[] | undefined;
  readonly preview?: ImportPreview | undefined;
}

/** What a source may ask of the database. */
export interface Target {
  /** The columns that can be written, null when there is no such table. */
  columnsOf(table: string): Promise<ImportPreview['columns'] | null>;
  /** Names of its generated columns. */
  generatedOf(table: string): Promise<readonly string[]>;
}

/** Opens a file in one format; `options.format` is filled in. */
export type OpenSource = (
  file: ImportFile,
  options: ImportOptions,
  target: Target,
) => Promise<Source>;

/** The bytes of a file from its beginning. */
export async function* piecesOf(file: ImportFile): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < file.size; at += PIECE_BYTES) yield await file.read(at, PIECE_BYTES);
}
