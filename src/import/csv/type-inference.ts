/** Infers the column types of a CSV file from all of its rows. */
import type { BoundValue } from '../../wire/value.ts';
import type { Layout } from './layout.ts';
import { type CsvRecord, type Field, textOf } from './records.ts';
import { fieldValue, hasDecimalComma, type Notation } from './values.ts';

const NUMERAL = /^ *[-+]?\d+(?:\.\d*)?(?:e[-+]?\d+)? *$/i;

/** A field formatted for messages, and its line. */
export interface Example {
  readonly shown: string;
  readonly line: number;
}

/**
 * `large` is an integer that a REAL cannot hold. `grouped` is a real such as 1.234, whose point may
 * be a thousands separator. `numeral` is a string such as 007, which becomes a number only in a
 * numeric column.
 */
export type Kind = 'integer' | 'large' | 'real' | 'grouped' | 'blob' | 'numeral' | 'text';

/** The first field of each kind in a column. */
export type KindExamples = { [K in Kind]?: Example } & {
  /** Set if the column is read with a decimal comma that was detected. */
  decimalComma?: Example;
};

/** The commas in a column: its first number with one, and whether some cannot be a thousands separator. */
interface Commas {
  first?: Example;
  isCertain?: boolean;
  /** A quoted field is text, as `quorlite export` writes it. */
  hasQuoted?: boolean;
}

export interface Survey {
  readonly columns: readonly KindExamples[];
  /** Warnings about rows that may not be data. */
  readonly notes: readonly string[];
}

/** Whether every non-empty field is quoted. */
export async function quotesAll({ header, records }: Layout): Promise<boolean> {
  const isBare = (field: Field): boolean => typeof field === 'string' && field !== '';
  if (header?.fields.some(isBare)) return false;
  for await (const batch of records()) {
    if (batch.some(({ fields }) => fields.some(isBare))) return false;
  }
  return true;
}

/** Reads the whole file, and a second time if it has decimal commas. */
export async function survey(layout: Layout, notation: Notation): Promise<Survey> {
  const { columns, notes, commas } = await scan(layout, notation);
  const mayHaveCommas = notation.decimal === undefined && layout.delimiter !== ',';
  if (!mayHaveCommas || !commas.some(({ isCertain }) => isCertain)) return { columns, notes };
  const other = (await scan(layout, { ...notation, decimal: ',' })).columns;
  const isNumeric = (at: number): boolean => {
    const { text, numeral, blob } = other[at]!;
    return commas[at]!.first !== undefined && !(commas[at]!.hasQuoted || text || numeral || blob);
  };
  if (!commas.some(({ isCertain }, at) => isCertain && isNumeric(at))) return { columns, notes };
  return {
    columns: columns.map((seen, at) =>
      isNumeric(at) ? { ...other[at], decimalComma: commas[at]!.first! } : seen,
    ),
    notes,
  };
}

async function scan(layout: Layout, notation: Notation): Promise<Survey & { commas: Commas[] }> {
  const columns = Array.from({ length: layout.width }, (): KindExamples => ({}));
  const commas = columns.map((): Commas => ({}));
  const names = layout.header?.fields.map(textOf);
  let empty: string | undefined;
  let last: CsvRecord | undefined;
  let repeated: string | undefined;
  for await (const batch of layout.records()) {
    last = batch.at(-1) ?? last;
    for (const { fields, line } of batch) {
      for (let i = 0; i < fields.length; i++) {
        const text = textOf(fields[i]!);
        const kind = kindOf(fieldValue(fields[i]!, 'number', notation), text);
        const seen = (columns[i] ??= {});
        const found = (commas[i] ??= {});
        if (kind !== null) seen[kind] ??= exampleOf(text, line);
        if (kind !== 'text') continue;
        if (typeof fields[i] !== 'string' && !notation.quotesAll) found.hasQuoted = true;
        else if (!found.isCertain && hasDecimalComma(text)) {
          found.first ??= exampleOf(text, line);
          found.isCertain = !/^ *-?[1-9]\d{0,2},\d{3} *$/.test(text);
        }
      }
      if (fields.every((field) => field === '')) {
        empty ??= `rows with only empty fields are also imported; the first is in line ${line}`;
      } else if (names?.every((name, i) => name === textOf(fields[i] ?? ''))) {
        repeated ??= `line ${line} repeats the header, and is imported as a row`;
      }
    }
  }
  const isSum = last?.fields.some((field) => /^(?:(?:grand )?total|sum):?$/i.test(textOf(field)));
  const sum = isSum ? `line ${last!.line} looks like a total, and is imported as a row` : undefined;
  return { columns, commas, notes: [empty, repeated, sum].filter((note) => note !== undefined) };
}

function exampleOf(text: string, line: number): Example {
  return { shown: JSON.stringify(text.slice(0, 40)), line };
}

function kindOf(value: BoundValue, text: string): Kind | null {
  if (value === null) return null;
  if (typeof value === 'string') return NUMERAL.test(value) ? 'numeral' : 'text';
  if (typeof value === 'number') return 'integer';
  if (typeof value === 'bigint') return 'large';
  if (value instanceof Uint8Array) return 'blob';
  return /^-?[1-9]\d{0,2}\.\d{3}$/.test(text) ? 'grouped' : 'real';
}

/** The narrowest type that loses nothing. */
export function guessType({
  integer,
  large,
  real,
  grouped,
  blob,
  numeral,
  text,
}: KindExamples): string {
  if (text || numeral) return 'TEXT';
  if (blob) return 'BLOB';
  if (real || grouped) return large ? 'NUMERIC' : 'REAL';
  return integer || large ? 'INTEGER' : 'TEXT';
}
