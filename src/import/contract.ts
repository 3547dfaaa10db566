/** What an import is given, which options it has, and what it tells: before, while and after it loads. */

/** Bytes that can be read at any place, and more than once. */
export interface ImportFile {
  /** What messages call it. */
  readonly name: string;
  readonly size: number;
  /** Bytes that the caller may keep; fewer than `length` only at the end. */
  read(offset: number, length: number): Promise<Uint8Array>;
}

/** What can be imported. An import reads twice, so a stream is put aside first: into a temporary file where there are files. */
export type ImportInput =
  | Blob
  | Uint8Array
  | ArrayBuffer
  | ReadableStream<Uint8Array>
  | AsyncIterable<Uint8Array>
  | ImportFile;

/** `sql` is a dump or any other script. */
export type ImportFormat = 'sqlite' | 'sql' | 'csv' | 'tsv';

/** Options for CSV and TSV. */
export interface CsvOptions {
  /** The table that gets the rows; by default the file's name without its ending. */
  readonly table?: string | undefined;
  /** Whether the first row names the columns. Unless given it does, and one that looks like data or a title is refused. */
  readonly header?: boolean | undefined;
  /** One character. Unless given, comma, semicolon, tab and `|` are told by the first rows. */
  readonly delimiter?: string | undefined;
  /** What stands for NULL, without quotes. Default: an empty field. */
  readonly null?: string | undefined;
  /** Types of a new table's columns, in place of the guessed ones: `{ zip: 'TEXT' }` or `'zip=TEXT,age=INTEGER'`. */
  readonly types?: string | { readonly [column: string]: string } | undefined;
  /** The decimal mark. With it, marks between thousands are understood. */
  readonly decimal?: '.' | ',' | undefined;
  /** Of a file without a byte-order mark, such as `windows-1252`. Default UTF-8. */
  readonly encoding?: string | undefined;
  /** Lines above the header, such as a title. */
  readonly skipLines?: number | undefined;
  /** False: a quote is a character like any other. */
  readonly quotes?: boolean | undefined;
}

/** Options of `import`. */
export interface ImportOptions extends CsvOptions {
  /** What messages call the input. */
  readonly name?: string | undefined;
  /** Found out from the first bytes and the name unless given. */
  readonly format?: ImportFormat | undefined;
  /** The `-wal` file that lies beside a SQLite file. */
  readonly wal?: ImportInput | undefined;
  /** The CSV or TSV files of an exported folder, whose `schema.sql` is the input. */
  readonly tableFiles?: readonly ImportFile[] | undefined;
  /** What becomes of a table that the input creates and the database has already. Default `refuse`. */
  readonly existing?: 'refuse' | 'replace' | 'append' | undefined;
  /** Takes these tables and views alone. */
  readonly only?: readonly string[] | undefined;
  /** Leaves out these tables, indexes, views and triggers. */
  readonly skip?: readonly string[] | undefined;
  /** Takes rows of new tables whose foreign keys refer to nothing. */
  readonly allowDangling?: boolean | undefined;
  /** Raises the cluster settings that the input does not fit. */
  readonly raiseLimits?: boolean | undefined;
  /** Discards an unfinished import first. */
  readonly restart?: boolean | undefined;
  /** Reads and tells, and changes nothing. */
  readonly dryRun?: boolean | undefined;
  /** Called when the input was read, before anything is written. */
  readonly onPlan?: ((plan: ImportPlan) => void) | undefined;
  readonly onProgress?: ((progress: ImportProgress) => void) | undefined;
  /** Stops the import; the same call goes on from there. */
  readonly signal?: AbortSignal | undefined;
  /** How long the cluster may be silent. Default 60,000. */
  readonly timeoutMs?: number | undefined;
}

/** A table that the input creates or has rows for. */
export interface ImportTable {
  readonly name: string;
  readonly action: 'create' | 'replace' | 'append';
  /** Rows in the input. */
  readonly rows: number;
  /** Rows that the cluster has counted of them; absent before they are loaded. */
  readonly loaded?: number | undefined;
}

/** A cluster setting that is too low for the input. */
export interface ImportLimit {
  readonly setting: string;
  readonly is: number;
  readonly needs: number;
  /** What does not fit, and where it stands. */
  readonly why: string;
}

/** The first rows of a CSV file as they were understood. */
export interface ImportPreview {
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  readonly rows: readonly (readonly (string | null)[])[];
}

/** What reading the input has found. */
export interface ImportPlan {
  readonly format: ImportFormat;
  readonly tables: readonly ImportTable[];
  readonly limits: readonly ImportLimit[];
  /** What is left out, what was guessed, and what else people should know. */
  readonly notes: readonly string[];
  readonly preview?: ImportPreview | undefined;
}

/** How far an import is. */
export interface ImportProgress {
  readonly phase: 'reading' | 'loading' | 'checking' | 'publishing';
  readonly rows: number;
  /** Null while it reads. */
  readonly totalRows: number | null;
}

/** What an import did. */
export interface ImportResult extends ImportPlan {
  /** Rows that an earlier attempt had loaded. */
  readonly resumedRows: number;
  /** Index of the log entry with which all of it became visible; null after a dry run. */
  readonly index: number | null;
}
