/** What an export can be asked for, and how the files of a folder follow each other in one stream. */

/** A SQLite file, a dump as `sqlite3` writes it, CSV, CSV with tabs, JSON lines. */
export const EXPORT_FORMATS = ['sqlite', 'sql', 'csv', 'tsv', 'jsonl'] as const;

/** The file format of an export. */
export type ExportFormat = (typeof EXPORT_FORMATS)[number];

/** The contents and format of an export. */
export interface ExportForm {
  /** The file format. Default: `'sqlite'`. */
  readonly format?: ExportFormat | undefined;
  /**
   * Exports only these tables, with their indexes and triggers. `csv`, `tsv` and `jsonl` export a
   * single table unless `folder` is set.
   */
  readonly tables?: readonly string[] | undefined;
  /**
   * For `csv` and `tsv`: escapes values that a spreadsheet would treat as formulas. Escaped values
   * differ from the originals when imported again.
   */
  readonly spreadsheet?: boolean | undefined;
  /**
   * For `csv`, `tsv` and `jsonl`: exports `schema.sql` and one file per table in a single stream.
   * Each file is preceded by its name, enclosed in two 0xFF bytes.
   */
  readonly folder?: boolean | undefined;
}

/** Stands before and behind the name of a file in a folder: UTF-8 has no such byte. */
export const FILE_MARK = 0xff;

/** The file of a folder that has all but the rows of ordinary tables. */
export const SCHEMA_FILE = 'schema.sql';

/** Whether a file of this format is the rows of one table. */
export function holdsOneTable(format: ExportFormat): format is 'csv' | 'tsv' | 'jsonl' {
  return format !== 'sqlite' && format !== 'sql';
}

/** A table's name as that of a file on any system; `decodeURIComponent` gives it back. */
export function fileNameOf(table: string): string {
  return table.replace(
    /^[-. ]|^(?=(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)).|[\p{Cc}%/\\:*?"<>|]/giu,
    (char) =>
      char > '~' ? encodeURI(char) : `%${(char.charCodeAt(0) + 256).toString(16).slice(1)}`,
  );
}
