/** Kinds and help text of the import options that flags and URL queries can set. */
import type { ImportFormat, ImportOptions } from '../../../client/import-contract.ts';

/** `names` is a comma-separated list. */
export interface OptionSpec {
  readonly kind: 'text' | 'names' | 'count' | 'switch' | readonly string[];
  readonly help: string;
}

type OptionSpecs = { readonly [name: string]: OptionSpec };

/** Format names for messages. */
export const FORMAT_NAMES: { readonly [F in ImportFormat]: string } = {
  sqlite: 'a SQLite file',
  sql: 'SQL',
  csv: 'CSV',
  tsv: 'TSV',
  json: 'JSON',
  jsonl: 'JSON Lines',
  xlsx: 'an Excel workbook',
};

/** The options for files that hold the rows of one table. */
export const ROW_OPTIONS: OptionSpecs = {
  table: { kind: 'text', help: 'CSV, JSON, Excel: target table (default: the file name)' },
  types: {
    kind: 'text',
    help: 'CSV, JSON, Excel: override inferred column types, as in zip=TEXT,age=INTEGER',
  },
  sheet: { kind: 'text', help: 'Excel: name of the sheet (default: the only one with data)' },
  header: { kind: 'switch', help: 'CSV, Excel: the first row holds the column names' },
  skipLines: { kind: 'count', help: 'CSV, Excel: number of lines to skip before the header' },
  null: {
    kind: 'text',
    help: 'CSV, JSON, Excel: string that means NULL (default: an empty field)',
  },
  encoding: {
    kind: 'text',
    help: 'CSV, JSON: character encoding (default: UTF-8 or Windows-1252, detected)',
  },
  delimiter: { kind: 'text', help: 'CSV: field delimiter (default: detected)' },
  decimal: {
    kind: ['.', ','],
    help: 'CSV, JSON, Excel: decimal separator in text (default: detected)',
  },
  quotes: { kind: 'switch', help: 'CSV: quotes enclose fields' },
  escapes: { kind: 'switch', help: 'CSV: decode backslash escapes of PostgreSQL and MySQL' },
  ragged: { kind: 'switch', help: 'CSV: fill short rows with NULL, and ignore empty extra fields' },
};

const CSV = Object.keys(ROW_OPTIONS).filter((name) => name !== 'sheet');
const JSON_ROWS = ['table', 'types', 'encoding', 'null', 'decimal'];

/** The row options that apply to each format. */
export const FORMAT_OPTIONS: { readonly [F in ImportFormat]: readonly string[] } = {
  sqlite: [],
  sql: [],
  csv: CSV,
  tsv: CSV,
  json: JSON_ROWS,
  jsonl: JSON_ROWS,
  xlsx: ['table', 'types', 'sheet', 'header', 'skipLines', 'null', 'decimal'],
};

export const OPTION_SPECS: OptionSpecs = {
  dryRun: { kind: 'switch', help: 'Check the input and report the plan without writing' },
  existing: {
    kind: ['refuse', 'replace', 'append'],
    help: 'What to do with tables that already exist; CSV, JSON and Excel replace only the rows',
  },
  only: { kind: 'names', help: 'Import only these tables and views' },
  skip: { kind: 'names', help: 'Exclude these tables, indexes, views and triggers' },
  raiseLimits: { kind: 'switch', help: 'Raise the cluster settings that the input exceeds' },
  allowDangling: { kind: 'switch', help: 'Accept rows that violate foreign keys' },
  dialect: {
    kind: ['quorlite', 'd1'],
    help: 'SQL dialect of the input; d1 accepts double-quoted strings',
  },
  restart: { kind: 'switch', help: 'Discard an unfinished import first' },
  pages: {
    kind: 'switch',
    help: 'SQLite file: copy its pages into an empty database, without checking constraints',
  },
  format: {
    kind: Object.keys(FORMAT_NAMES),
    help: 'Input format (default: detected from content and name)',
  },
  ...ROW_OPTIONS,
};

const SWITCHES = new Map([
  ['', true],
  ['true', true],
  ['false', false],
]);

/** An unparsable value stays a string, which `checkOptions` rejects. */
export function parseOptions(textOf: (name: string) => string | null | undefined): ImportOptions {
  const options: { [name: string]: unknown } = {};
  for (const [name, { kind }] of Object.entries(OPTION_SPECS)) {
    const text = textOf(name) ?? null;
    if (text === null) continue;
    if (kind === 'names') options[name] = text.split(',').map((one) => one.trim());
    else if (kind === 'switch') options[name] = SWITCHES.get(text) ?? text;
    else options[name] = kind === 'count' && /^\d+$/.test(text) ? Number(text) : text;
  }
  return options;
}
