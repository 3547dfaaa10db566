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
  table: { kind: 'text', help: "CSV: the table, if not the file's name" },
  header: { kind: 'switch', help: 'CSV: the first row names the columns' },
  delimiter: { kind: 'text', help: 'CSV: what stands between fields' },
  null: { kind: 'text', help: 'CSV: what stands for NULL, if not an empty field' },
  types: { kind: 'text', help: 'CSV: types in place of guessed ones, as zip=TEXT,age=INTEGER' },
  decimal: { kind: ['.', ','], help: 'CSV: the decimal mark' },
  encoding: { kind: 'text', help: 'CSV: such as windows-1252, if not UTF-8' },
  skipLines: { kind: 'count', help: 'CSV: lines above the header' },
  quotes: { kind: 'switch', help: 'CSV: quotes enclose fields' },
};

/** All of them. */
export const TEXT_OPTIONS: OptionTexts = {
  dryRun: { kind: 'switch', help: 'read and tell, and change nothing' },
  existing: { kind: ['refuse', 'replace', 'append'], help: 'for tables that are there already' },
  only: { kind: 'names', help: 'these tables and views alone' },
  skip: { kind: 'names', help: 'without these tables, indexes, views and triggers' },
  raiseLimits: { kind: 'switch', help: 'raise the cluster settings that it does not fit' },
  allowDangling: { kind: 'switch', help: 'take rows whose foreign keys refer to nothing' },
  restart: { kind: 'switch', help: 'discard an unfinished import first' },
  format: { kind: ['sqlite', 'sql', 'csv', 'tsv'], help: 'if first bytes and name do not tell' },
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
