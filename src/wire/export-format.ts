/** Export formats, and the framing of several files in one stream. */

/** `sql` is a dump like that of the `sqlite3` shell. */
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

/** Encloses each file name in a folder stream. This byte never occurs in UTF-8. */
export const FILE_MARK = 0xff;

/** The file in a folder export that has everything except the rows of ordinary tables. */
export const SCHEMA_FILE = 'schema.sql';

export function holdsOneTable(format: ExportFormat): format is 'csv' | 'tsv' | 'jsonl' {
  return format !== 'sqlite' && format !== 'sql';
}

/** Escapes a table name into a portable file name. `decodeURIComponent` reverses it. */
export function fileNameOf(table: string): string {
  return table.replace(
    /^[-. ]|^(?=(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)).|[\p{Cc}%/\\:*?"<>|]/giu,
    (char) =>
      char > '~' ? encodeURI(char) : `%${(char.charCodeAt(0) + 256).toString(16).slice(1)}`,
  );
}
