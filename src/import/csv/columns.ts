/** Which column each field of a CSV file goes to, in a new table or one that is there, and what is said of values that do not fit. */

import { badRequest } from '../../wire/error.ts';
import { didYouMean } from '../../wire/nearest.ts';
import { folded } from '../../wire/sql-names.ts';
import type { CsvOptions, ImportPreview } from '../contract.ts';
import type { Layout } from './layout.ts';
import { wrongAt } from './records.ts';
import { guessType, type Kind, type Seen } from './survey.ts';
import { affinityOf } from './values.ts';

/** The types that can be given, with what each refuses. */
const TYPES: ReadonlyMap<string, readonly Kind[]> = new Map([
  ['TEXT', []],
  ['INTEGER', ['text', 'blob', 'real', 'grouped']],
  ['REAL', ['text', 'blob']],
  ['NUMERIC', []],
  ['BLOB', []],
]);

/** A column, and which field of a record it gets. */
export interface CsvColumn {
  readonly name: string;
  readonly type: string;
  readonly field: number;
}

/** The columns of a new table. Throws `BAD_REQUEST`. */
export function newColumns(
  layout: Layout,
  seen: readonly Seen[],
  options: CsvOptions,
): CsvColumn[] {
  const columns = namedFields(layout, seen);
  const given = givenTypes(
    options.types,
    columns.map(({ name }) => name),
  );
  return columns.map(({ name, field }) => {
    const type = given.get(folded(name)) ?? guessType(seen[field]!);
    const wrong = TYPES.get(type)!
      .map((kind) => seen[field]![kind])
      .find(Boolean);
    if (wrong === undefined) return { name, type, field };
    const what = `${wrong.shown} in column ${JSON.stringify(name)} is not a valid ${type}`;
    const hint =
      'correct the value, set `null` or `decimal`, or use the type NUMERIC, which also accepts text';
    throw wrongAt(layout.file.name, wrong.line, what, hint);
  });
}

/** The columns of a table that is there: by their names, without a header in their order. Throws `BAD_REQUEST`. */
export function matchedColumns(
  layout: Layout,
  seen: readonly Seen[],
  table: ImportPreview['columns'],
  generated: readonly string[],
): CsvColumn[] {
  const { file, header, width } = layout;
  if (header === null) {
    if (width === table.length) return table.map((column, field) => ({ ...column, field }));
    const what = `rows have ${width} fields, but the table has ${table.length} columns`;
    throw wrongAt(file.name, 1, what, 'add a header line with the column names');
  }
  return namedFields(layout, seen).flatMap(({ name, field }) => {
    const column = table.find((one) => folded(one.name) === folded(name));
    if (column !== undefined) return { ...column, field };
    if (generated.some((one) => folded(one) === folded(name))) return [];
    const near = didYouMean(
      name,
      table.map((one) => one.name),
    );
    const hint = 'rename or add the column, or set `header: false` if this line is data';
    throw wrongAt(
      file.name,
      header.line,
      `the table has no column ${JSON.stringify(name)}${near}`,
      hint,
    );
  });
}

/** Without those that have neither a name nor a value: spreadsheets save such. */
function namedFields({ file, header }: Layout, seen: readonly Seen[]): Omit<CsvColumn, 'type'>[] {
  const taken = new Set<string>();
  return seen.flatMap((kinds, field) => {
    const title = header?.fields[field] ?? '';
    const written = typeof title === 'string' ? title.trim() : title.quoted;
    if (header !== null && written === '' && Object.keys(kinds).length === 0) return [];
    const name = written || `c${field + 1}`;
    if (taken.has(folded(name))) {
      const what = `two columns are named ${JSON.stringify(name)}`;
      throw wrongAt(
        file.name,
        header!.line,
        what,
        'rename one of them, or set `header: false` if this line is data',
      );
    }
    taken.add(folded(name));
    return { name, field };
  });
}

function givenTypes(types: CsvOptions['types'], names: readonly string[]): Map<string, string> {
  const pairs = typeof types === 'string' ? pairsOf(types, names) : Object.entries(types ?? {});
  const given = new Map<string, string>();
  for (const [name, written] of pairs) {
    const type = String(written).trim().toUpperCase();
    if (!TYPES.has(type)) {
      throw badRequest(
        `types: ${JSON.stringify(written)} is not one of ${[...TYPES.keys()].join(', ')}`,
      );
    }
    if (!names.some((one) => folded(one) === folded(name))) {
      throw badRequest(
        `types: the file has no column ${JSON.stringify(name)}${didYouMean(name, names)}`,
      );
    }
    given.set(folded(name), type);
  }
  return given;
}

/** `zip=TEXT,age=INTEGER`, or types in the order of the columns. */
function pairsOf(types: string, names: readonly string[]): [name: string, type: string][] {
  return types.split(',').map((pair, i) => {
    const [, name = names[i] ?? `c${i + 1}`, type = pair] = /^(.*)[=:](.*)$/.exec(pair) ?? [];
    return [name.trim(), type];
  });
}

/** What people should know of a column that gets texts where they may expect numbers. Throws for numbers that have two readings. */
export function doubtsOf(
  { file, delimiter }: Layout,
  { name, type }: CsvColumn,
  { integer, real, grouped, numeral, text: word }: Seen,
  { decimal }: CsvOptions,
): string[] {
  const column = `column ${JSON.stringify(name)}`;
  const keepsText = affinityOf(type) === 'text';
  // Semicolons come from countries where a point groups thousands.
  if (grouped && !real && !keepsText && delimiter === ';' && decimal === undefined) {
    const what = `${grouped.shown} in ${column} is ambiguous: the point may be a decimal or a thousands separator`;
    throw wrongAt(file.name, grouped.line, what, "set `decimal: '.'` or `decimal: ','`");
  }
  const text = word ?? numeral;
  if (text === undefined) return [];
  if (word === undefined && affinityOf(type) === 'number') {
    return [`${column} (${type}) converts ${text.shown} in line ${text.line} to a number`];
  }
  const hasComma = /^"-?[\d.'\s]+,[\d.,]+"$/.test(text.shown) && decimal === undefined;
  if (!(integer || real || grouped || hasComma || /int|real|floa|doub/i.test(type))) return [];
  const isNull = /^"(?:null|n\/?a|nan|none|-|\\\\N)"$/i.test(text.shown);
  const advice = hasComma
    ? '; if that is a number, set the decimal separator with `decimal`'
    : isNull
      ? `; if that means NULL, set it with \`null\``
      : '';
  return [`${column} (${type}) has the text ${text.shown} in line ${text.line}${advice}`];
}
