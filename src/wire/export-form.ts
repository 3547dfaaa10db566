/** What an export can be asked for, and how the files of a folder follow each other in one stream. */

/** A SQLite file, a dump as `sqlite3` writes it, CSV, CSV with tabs, JSON lines. */
export const EXPORT_FORMATS = ['sqlite', 'sql', 'csv', 'tsv', 'jsonl'] as const;

/** One of them. */
export type ExportFormat = (typeof EXPORT_FORMATS)[number];

/** What an export holds, and how it is written. */
export interface ExportForm {
  /** Default `sqlite`. */
  readonly format?: ExportFormat | undefined;
  /** Only these, with their indexes and triggers. `csv`, `tsv` and `jsonl` hold one table, unless they are a `folder`. */
  readonly tables?: readonly string[] | undefined;
  /** For `csv` and `tsv`: no text becomes a formula. Texts are changed for that, so they do not come back equal. */
  readonly spreadsheet?: boolean | undefined;
  /** For `csv`, `tsv` and `jsonl`: `schema.sql` and a file for each table, each behind its name between two bytes 0xFF. */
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
