/** Maps CSV fields to the columns of a new or existing table, and warns about suspicious values. */

import { foldCase } from '../../wire/sql-names.ts';
import type { CsvOptions } from '../contract.ts';
import { type Destination, existingColumn, givenTypes, uniqueNames } from '../table.ts';
import type { Layout } from './layout.ts';
import { errorAt, textOf } from './records.ts';
import { guessType, type Kind, type KindExamples, type Survey } from './type-inference.ts';
import { affinityOf } from './values.ts';

/** The types that the option `types` accepts, and the kinds of value that each rejects. */
const TYPES: ReadonlyMap<string, readonly Kind[]> = new Map([
  ['TEXT', []],
  ['INTEGER', ['text', 'blob', 'real', 'grouped']],
  ['REAL', ['text', 'blob']],
  ['NUMERIC', []],
  ['BLOB', []],
]);

/** A column and the position of its field in a record. */
export interface CsvColumn {
  readonly name: string;
  readonly type: string;
  readonly field: number;
}

/** The columns of a new table. Throws `BAD_REQUEST`. */
export function newColumns(
  layout: Layout,
  seen: readonly KindExamples[],
  options: CsvOptions,
  notes: string[],
): CsvColumn[] {
  const columns = namedFields(layout, seen, notes);
  const given = givenTypes(
    options.types,
    columns.map(({ name }) => name),
  );
  return columns.map(({ name, field }) => {
    const type = given.get(foldCase(name)) ?? guessType(seen[field]!);
    const wrong = TYPES.get(type)!
      .map((kind) => seen[field]![kind])
      .find(Boolean);
    if (wrong === undefined) return { name, type, field };
    const what = `${wrong.shown} in column ${JSON.stringify(name)} is not a valid ${type}`;
    const hint =
      'correct the value, set `null` or `decimal`, or use the type NUMERIC, which also accepts text';
    throw errorAt(layout.file.name, wrong.line, what, hint);
  });
}

/** Matches an existing table by name, or by position without a header. Throws `BAD_REQUEST`. */
export function matchedColumns(
  layout: Layout,
  seen: readonly KindExamples[],
  destination: Destination,
  notes: string[],
): CsvColumn[] {
  const { file, header } = layout;
  const [table, width] = [destination.existing!, seen.length];
  if (header === null) {
    if (width === table.length) return table.map((column, field) => ({ ...column, field }));
    const what = `rows have ${width} fields, but the table has ${table.length} columns`;
    throw errorAt(file.name, 1, what, 'add a header line with the column names');
  }
  const hint = 'rename or add the column, or set `header: false` if this line is data';
  const place = { file: file.name, line: header.line, hint };
  return namedFields(layout, seen, notes).flatMap(({ name, field }) => {
    const column = existingColumn(destination, name, place);
    return column === null ? [] : { ...column, field };
  });
}

/** Omits columns that have neither a name nor a value, which spreadsheets often save. */
function namedFields(
  { header, delimiter }: Layout,
  seen: readonly KindExamples[],
  notes: string[],
): Omit<CsvColumn, 'type'>[] {
  const columns = seen.flatMap((kinds, field) => {
    const title = header?.fields[field] ?? '';
    // Quotes in a text file protect spaces. A worksheet has no such distinction.
    const written =
      typeof title === 'string' || delimiter === null ? textOf(title).trim() : title.quoted;
    if (header !== null && written === '' && Object.keys(kinds).length === 0) return [];
    return { name: written || `c${field + 1}`, field };
  });
  const names = uniqueNames(
    columns.map(({ name }) => name),
    notes,
  );
  return columns.map(({ field }, at) => ({ name: names[at]!, field }));
}

/** Warns of text where numbers may be expected. Throws for ambiguous numbers. */
export function columnWarnings(
  { file, delimiter }: Layout,
  { name, type, field }: CsvColumn,
  { columns }: Survey,
  { decimal }: CsvOptions,
): string[] {
  const { integer, real, grouped, numeral, text: word, decimalComma } = columns[field]!;
  const column = `column ${JSON.stringify(name)}`;
  const keepsText = affinityOf(type) === 'text';
  if (decimalComma && keepsText) return [];
  if (decimalComma) {
    return [
      `${column} is read with a decimal comma, as in ${decimalComma.shown} in line ${decimalComma.line}; if these are not numbers, set \`decimal: '.'\``,
    ];
  }
  // Semicolons and decimal commas come from countries where a point groups thousands.
  const mayGroup = delimiter === ';' || columns.some((seen) => seen.decimalComma);
  if (grouped && !real && !keepsText && mayGroup && decimal === undefined) {
    const what = `${grouped.shown} in ${column} is ambiguous: the point may be a decimal or a thousands separator`;
    throw errorAt(file.name, grouped.line, what, "set `decimal: '.'` or `decimal: ','`");
  }
  const text = word ?? numeral;
  if (text === undefined) return [];
  if (word === undefined && affinityOf(type) === 'number') {
    return [`${column} (${type}) converts ${text.shown} in line ${text.line} to a number`];
  }
  const hasComma =
    /^"-?[\d.'\s]+,[\d.,]+"$/.test(text.shown) && decimal === undefined && delimiter !== null;
  if (!(integer || real || grouped || hasComma || /int|real|floa|doub/i.test(type))) return [];
  const isNull = /^"(?:null|n\/?a|nan|none|-|\\\\N)"$/i.test(text.shown);
  const advice = hasComma
    ? '; if that is a number, set the decimal separator with `decimal`'
    : isNull
      ? `; if that means NULL, set it with \`null\``
      : '';
  return [`${column} (${type}) has the text ${text.shown} in line ${text.line}${advice}`];
}
