/** The options of an import that can be written as text, as flags and behind the `?` of a URL: their kinds and what they mean. */
import type { ImportOptions } from './contract.ts';

/** One option. `names` are separated by commas. */
export interface OptionText {
  readonly kind: 'text' | 'names' | 'count' | 'switch' | readonly string[];
  readonly help: string;
}

type OptionTexts = { readonly [name: string]: OptionText };

/** Those for CSV and TSV. */
export const CSV_OPTIONS: OptionTexts = {
  table: { kind: 'text', help: 'CSV: target table (default: the file name)' },
  header: { kind: 'switch', help: 'CSV: the first row holds the column names' },
  delimiter: { kind: 'text', help: 'CSV: field delimiter (default: detected)' },
  null: { kind: 'text', help: 'CSV: string that means NULL (default: an empty field)' },
  types: { kind: 'text', help: 'CSV: override inferred column types, as in zip=TEXT,age=INTEGER' },
  decimal: { kind: ['.', ','], help: 'CSV: decimal separator' },
  encoding: {
    kind: 'text',
    help: 'CSV: character encoding, such as windows-1252 (default: UTF-8)',
  },
  skipLines: { kind: 'count', help: 'CSV: number of lines to skip before the header' },
  quotes: { kind: 'switch', help: 'CSV: quotes enclose fields' },
};

/** All of them. */
export const TEXT_OPTIONS: OptionTexts = {
  dryRun: { kind: 'switch', help: 'Check the input and report the plan without writing' },
  existing: {
    kind: ['refuse', 'replace', 'append'],
    help: 'What to do with tables that already exist',
  },
  only: { kind: 'names', help: 'Import only these tables and views' },
  skip: { kind: 'names', help: 'Exclude these tables, indexes, views and triggers' },
  raiseLimits: { kind: 'switch', help: 'Raise the cluster settings that the input exceeds' },
  allowDangling: { kind: 'switch', help: 'Accept rows that violate foreign keys' },
  restart: { kind: 'switch', help: 'Discard an unfinished import first' },
  format: {
    kind: ['sqlite', 'sql', 'csv', 'tsv'],
    help: 'Input format (default: detected from content and name)',
  },
  ...CSV_OPTIONS,
};

const SWITCHES = new Map([
  ['', true],
  ['true', true],
  ['false', false],
]);

/** What makes no sense stays a text, which the import refuses. */
export function optionsOfTexts(textOf: (name: string) => string | null | undefined): ImportOptions {
  const options: { [name: string]: unknown } = {};
  for (const [name, { kind }] of Object.entries(TEXT_OPTIONS)) {
    const text = textOf(name) ?? null;
    if (text === null) continue;
    if (kind === 'names') options[name] = text.split(',').map((one) => one.trim());
    else if (kind === 'switch') options[name] = SWITCHES.get(text) ?? text;
    else options[name] = kind === 'count' && /^\d+$/.test(text) ? Number(text) : text;
  }
  return options;
}
