/** Public types of `Client.import`: input, options, plan, progress and result. */

/** A file with random access. An import reads it more than once. */
export interface ImportFile {
  /** The name that messages use for the file. */
  readonly name: string;
  /** The size in bytes. */
  readonly size: number;
  /** Reads `length` bytes at `offset`, or fewer at the end of the file. The caller may keep the returned array. */
  read(offset: number, length: number): Promise<Uint8Array>;
}

/**
 * The data that `Client.import` accepts. An import reads its input twice, so a stream is buffered first: in a temporary
 * file on Node.js, Deno and Bun, otherwise in memory (at most 32 MiB).
 */
export type ImportInput =
  | Blob
  | Uint8Array
  | ArrayBuffer
  | ReadableStream<Uint8Array>
  | AsyncIterable<Uint8Array>
  | ImportFile;

/** The format of an import. `sqlite` is a database file; `sql` is a dump or any other script. */
export type ImportFormat = 'sqlite' | 'sql' | 'csv' | 'tsv' | 'json' | 'jsonl' | 'xlsx';

/**
 * Import options for CSV and TSV. `table`, `types` and `encoding` also apply to JSON. `table`, `types`, `header`,
 * `skipLines` and `null` also apply to Excel workbooks.
 */
export interface CsvOptions {
  /** The target table. Default: the file name without its extension. */
  readonly table?: string | undefined;
  /**
   * Whether the first row holds the column names. By default it does, and the import fails if that row looks like data
   * or a title.
   */
  readonly header?: boolean | undefined;
  /** The field delimiter, one character. Default: comma, semicolon, tab or `|`, detected from the first rows. */
  readonly delimiter?: string | undefined;
  /** The unquoted string that means NULL. Default: an empty field. */
  readonly null?: string | undefined;
  /**
   * Overrides the inferred column types of a new table: `{ zip: 'TEXT' }` or `'zip=TEXT,age=INTEGER'`. For a numeric column of
   * an existing table, it accepts conversions that lose digits, such as `007` to 7.
   */
  readonly types?: string | { readonly [column: string]: string } | undefined;
  /**
   * The decimal separator. If it is set, thousands separators are accepted too. Default: a point, or a comma in
   * columns of numbers such as `12,50`.
   */
  readonly decimal?: '.' | ',' | undefined;
  /** The encoding of a file without a byte-order mark, such as `shift_jis`. Default: UTF-8 or Windows-1252, detected. */
  readonly encoding?: string | undefined;
  /** The number of lines to skip before the header, such as a title. Default: 0. */
  readonly skipLines?: number | undefined;
  /**
   * Whether quotes enclose fields. By default they do, unless `escapes` is set, and the import fails if a quoted field
   * of a TSV file spans lines that are also complete rows.
   */
  readonly quotes?: boolean | undefined;
  /**
   * Whether to decode the backslash escapes of PostgreSQL's `COPY` and MySQL's `INTO OUTFILE`, with `\N` as NULL. By
   * default backslashes are kept, and the import fails if a TSV file has both `\N` and other escapes.
   */
  readonly escapes?: boolean | undefined;
  /** Fills the missing fields of short rows with NULL, and ignores empty fields after the last column. */
  readonly ragged?: boolean | undefined;
}

/** Options of `Client.import`. */
export interface ImportOptions extends CsvOptions {
  /** The file name of the input. It appears in messages, and determines the default `format` and `table`. */
  readonly name?: string | undefined;
  /** The input format. Default: detected from the first bytes and the name. */
  readonly format?: ImportFormat | undefined;
  /** The name of the sheet to import from an Excel workbook. Required if several sheets have data. */
  readonly sheet?: string | undefined;
  /** The `-wal` file of a SQLite file. The commits in it are imported too. */
  readonly wal?: ImportInput | undefined;
  /** The CSV, TSV or JSON Lines files of an exported directory. Pass its `schema.sql` as the input. */
  readonly tableFiles?: readonly ImportFile[] | undefined;
  /**
   * What to do with a table that already exists. Default: `append` for CSV, JSON and Excel, otherwise `refuse`. For those
   * three formats, `replace` keeps the table's definition and replaces its rows.
   */
  readonly existing?: 'refuse' | 'replace' | 'append' | undefined;
  /** Imports only these tables and views. */
  readonly only?: readonly string[] | undefined;
  /** Excludes these tables, indexes, views and triggers. An object that cannot be imported must be listed here. */
  readonly skip?: readonly string[] | undefined;
  /**
   * Copies the pages of a SQLite file into an empty database. That keeps every row, whatever its constraints or modules
   * are. The plan then lists no tables, progress counts pages instead of rows, and an interrupted import starts again.
   * With `existing: 'replace'`, the file replaces the whole database.
   */
  readonly pages?: boolean | undefined;
  /** With `'d1'`, SQL can have double-quoted strings, which definitions store in single quotes. Default: `'quorlite'`. */
  readonly dialect?: 'd1' | 'quorlite' | undefined;
  /** Accepts rows whose foreign keys refer to no parent row. */
  readonly allowDangling?: boolean | undefined;
  /** Raises the cluster settings that the input exceeds, instead of failing. */
  readonly raiseLimits?: boolean | undefined;
  /** Discards an unfinished import before starting. */
  readonly restart?: boolean | undefined;
  /** Checks the input and returns the plan without writing anything. */
  readonly dryRun?: boolean | undefined;
  /** Called after the input has been read and before anything is written. */
  readonly onPlan?: ((plan: ImportPlan) => void) | undefined;
  /** Called repeatedly with the current phase and row count. */
  readonly onProgress?: ((progress: ImportProgress) => void) | undefined;
  /** Aborts the import. Repeating the call resumes it. */
  readonly signal?: AbortSignal | undefined;
  /** How long to wait for an unresponsive cluster, in milliseconds. Default: 60,000. */
  readonly timeoutMs?: number | undefined;
}

/** A table that the input creates or contains rows for. */
export interface ImportTable {
  /** The table name. */
  readonly name: string;
  /** Whether the import creates the table, replaces it or its rows, or appends to it. */
  readonly action: 'create' | 'replace' | 'append';
  /** The number of rows in the input. */
  readonly rows: number;
  /** The number of loaded rows, as counted by the cluster. Absent until loading has finished. */
  readonly loaded?: number | undefined;
}

/** A cluster setting that is too low for the input. */
export interface ImportLimit {
  /** The name of the cluster setting. */
  readonly setting: string;
  /** Its current value. */
  readonly is: number;
  /** The value that the import needs. */
  readonly needs: number;
  /** Describes the data that exceeds the setting, and its position in the input. */
  readonly why: string;
}

/** The first rows of a CSV, TSV, JSON or Excel file, as the import parsed them. */
export interface ImportPreview {
  /** The name and type of each column. */
  readonly columns: readonly { readonly name: string; readonly type: string }[];
  /** The values, formatted for display. Long values are shortened, and NULL is `null`. */
  readonly rows: readonly (readonly (string | null)[])[];
}

/** The result of reading the input: what the import will do. */
export interface ImportPlan {
  /** The detected or specified format. */
  readonly format: ImportFormat;
  /** The tables that will be created, replaced or appended to. */
  readonly tables: readonly ImportTable[];
  /** The number of pages of the file. Present only with the option `pages`. */
  readonly pages?: number | undefined;
  /** The cluster settings that are too low for the input. See the option `raiseLimits`. */
  readonly limits: readonly ImportLimit[];
  /** Human-readable warnings, such as suspicious CSV values. */
  readonly notes: readonly string[];
  /** The first rows. Present only for a CSV, TSV, JSON or Excel file. */
  readonly preview?: ImportPreview | undefined;
}

/** The progress of an import, passed to `onProgress`. */
export interface ImportProgress {
  /** The current phase. `publishing` is the final transaction that makes the data visible. */
  readonly phase: 'reading' | 'loading' | 'checking' | 'publishing';
  /** The number of rows read or loaded so far. */
  readonly rows: number;
  /** The total number of rows, or null during the `reading` phase. */
  readonly totalRows: number | null;
}

/** The result of `Client.import`. */
export interface ImportResult extends ImportPlan {
  /** The number of rows that an earlier, interrupted attempt had already loaded. */
  readonly resumedRows: number;
  /** The log index at which the imported data became visible, or null after a dry run. */
  readonly index: number | null;
}
