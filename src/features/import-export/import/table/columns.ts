/** Maps the fields of a file to the columns of a new or existing table, and chooses the types of new columns. */

import type { CsvOptions } from '../../../../client/import-contract.ts';
import { foldCase } from '../../../../sql/names.ts';
import { didYouMean } from '../../../../util/did-you-mean.ts';
import { badRequest } from '../../../../util/error.ts';
import type { TargetColumn } from '../source.ts';
import { errorAt, type Grid } from './grid.ts';
import { matchedNames, type NamedField, newNames } from './names.ts';
import { earliest, hasText, type Kind, type KindExamples } from './survey.ts';
import { storedTypeOf } from './values.ts';

/** The types that the option `types` accepts, and the kinds of value that each rejects. */
const TYPES: ReadonlyMap<string, readonly Kind[]> = new Map([
  ['TEXT', []],
  ['INTEGER', ['text', 'formatted', 'blob', 'real', 'grouped']],
  ['REAL', ['text', 'formatted', 'blob']],
  ['NUMERIC', []],
  ['BLOB', []],
]);

/** The table that receives the rows. */
export interface Destination {
  readonly table: string;
  /** The writable columns of the table that receives the rows; null if the import creates it. */
  readonly existing: readonly TargetColumn[] | null;
  readonly generated: readonly string[];
}

/** A column that the file has values for. */
export interface MappedColumn {
  readonly name: string;
  readonly type: string;
  /** False if the table or the option `types` gives the type. */
  readonly isInferred: boolean;
  /** Positions in a row. There are several if JSON objects spell the name differently. */
  readonly fields: readonly number[];
  readonly seen: KindExamples;
}

/** Omits generated columns. Adds to `notes`, and throws `BAD_REQUEST`. */
export function mapColumns(
  grid: Grid,
  examples: readonly KindExamples[],
  destination: Destination,
  options: CsvOptions,
  notes: string[],
): MappedColumn[] {
  const { existing, generated } = destination;
  const byColumn = fieldsByColumn(grid, examples, destination, notes);
  for (const name of generated) {
    if (byColumn.delete(name))
      notes.push(
        `column ${JSON.stringify(name)} is generated, so its values in the file are ignored`,
      );
  }
  if (byColumn.size === 0 && examples.length > 0)
    throw badRequest(`${grid.fileName} has no column that can be written`);
  if (byColumn.size === 0 && existing === null)
    throw badRequest(`${grid.fileName} has no keys to create the columns of a new table from`);
  const chosen = givenTypes(options.types, [...byColumn.keys()], (name) =>
    columnTitled(grid, byColumn, name),
  );
  refuseOtherTypes(destination, chosen);
  const types = existing
    ? new Map(existing.map(({ name, type }) => [foldCase(name), type]))
    : chosen;
  // With `decimal`, the types in a JSON file are not the intended ones.
  const infer = grid.keys && options.decimal === undefined ? preservingType : commonType;
  return [...byColumn].map(([name, fields]) => {
    const seen: KindExamples = Object.assign({}, ...fields.toReversed().map((at) => examples[at]));
    const given = types.get(foldCase(name));
    const column = {
      name,
      type: given ?? infer(seen),
      isInferred: given === undefined,
      fields,
      seen,
    };
    if (existing === null && given !== undefined) checkGivenType(grid, column, notes);
    if (existing !== null && !chosen.has(foldCase(name))) refuseLostDigits(grid, column);
    return column;
  });
}

/** A command that has created a table with `types` can be repeated, but cannot change them. */
function refuseOtherTypes(
  { table, existing }: Destination,
  chosen: ReadonlyMap<string, string>,
): void {
  for (const { name, type } of existing ?? []) {
    const wanted = chosen.get(foldCase(name));
    if (wanted === undefined || wanted === storedTypeOf(type)) continue;
    throw badRequest(
      `table ${JSON.stringify(table)} already exists, and its column ${JSON.stringify(name)} is not ${wanted}`,
      'an import keeps the definition of a table: omit `types`, or drop the table first',
    );
  }
}

/** A numeric column rounds long numbers, and drops the zeros of `007`. A decimal of up to 17 digits is an ordinary REAL. */
function refuseLostDigits({ fileName }: Grid, { name, type, seen }: MappedColumn): void {
  const stored = storedTypeOf(type);
  if (stored === 'TEXT' || stored === 'BLOB') return;
  const asReal = stored === 'REAL' ? seen.roundedAsReal : undefined;
  const changed = earliest(seen.code, seen.roundedAsNumber, asReal);
  if (changed === undefined) return;
  const loss = changed === seen.code ? 'its leading zero or plus sign' : 'digits';
  throw errorAt(
    fileName,
    changed.line,
    `${changed.shown} would lose ${loss} in column ${JSON.stringify(name)} (${type})`,
    `import it into a TEXT column, or accept the conversion with \`types: '${name}=${stored}'\``,
  );
}

/** The column of the field with exactly this title. It has another name if the title is repeated in another case. */
function columnTitled({ titles }: Grid, byColumn: Map<string, number[]>, title: string): string {
  const field = titles?.findIndex(({ name }) => name === title) ?? -1;
  return [...byColumn].find(([, fields]) => fields.includes(field))?.[0] ?? title;
}

/** Matches an existing table by name, or by position without a header. */
function fieldsByColumn(
  grid: Grid,
  examples: readonly KindExamples[],
  { existing, generated }: Destination,
  notes: string[],
): Map<string, number[]> {
  if (existing !== null && grid.titles === null) {
    if (examples.length === existing.length)
      return new Map(existing.map(({ name }, field) => [name, [field]]));
    const what = `rows have ${examples.length} fields, but the table has ${existing.length} columns`;
    throw errorAt(grid.fileName, 1, what, 'add a header line with the column names');
  }
  const named = namedFields(grid, examples, new Set(existing?.map(({ name }) => foldCase(name))));
  const names = existing
    ? matchedNames(grid, named, [...existing.map(({ name }) => name), ...generated])
    : newNames(grid, named);
  const byColumn = new Map<string, number[]>();
  for (const one of named) {
    const column = names.get(one)!;
    const [from, to] = [JSON.stringify(one.name), JSON.stringify(column)];
    if (foldCase(column) !== foldCase(one.name))
      notes.push(
        existing
          ? `the values of ${from} go to the column ${to}`
          : `the column name ${from} is repeated, and becomes ${to}`,
      );
    else if (byColumn.has(column) && existing === null)
      notes.push(`the keys ${to} and ${from} differ only in case, and become one column`);
    byColumn.set(column, [...(byColumn.get(column) ?? []), one.field]);
  }
  return byColumn;
}

/** Omits columns that have neither a name nor a value, which spreadsheets often save. */
function namedFields(
  { titles }: Grid,
  examples: readonly KindExamples[],
  existing: ReadonlySet<string>,
): NamedField[] {
  return examples.flatMap((seen, field) => {
    const { name, line } = titles?.[field] ?? { name: null, line: titles?.[0]?.line ?? 1 };
    if (titles !== null && name === null && Object.keys(seen).length === 0) return [];
    const untrimmed = titles?.[field]?.untrimmed;
    if (untrimmed && existing.has(foldCase(untrimmed))) return { name: untrimmed, line, field };
    if (name) return { name, line, field };
    // A new table calls the column "" for an empty JSON key, and c1, c2, … otherwise. Every format can append to both.
    const numbered = `c${field + 1}`;
    const [own, other] = name === null ? [numbered, ''] : ['', numbered];
    const usesOther =
      !existing.has(own) &&
      existing.has(other) &&
      !titles?.some((title, at) => at !== field && foldCase(title.name ?? '') === other);
    return { name: usesOther ? other : own, line, field };
  });
}

/** The narrowest type that loses nothing. */
function commonType(seen: KindExamples): string {
  if (hasText(seen) || seen.long) return 'TEXT';
  if (seen.blob) return 'BLOB';
  if (seen.real || seen.whole || seen.grouped) return seen.large ? 'NUMERIC' : 'REAL';
  return seen.integer || seen.large ? 'INTEGER' : 'TEXT';
}

/** For JSON, whose values keep their own types, so that exported rows come back equal. */
function preservingType(seen: KindExamples): string {
  const { integer, large, real, whole, blob, long } = seen;
  const count = [integer || large, real || whole, blob, hasText(seen)].filter(Boolean).length;
  if (count === 1 || long) return commonType(seen);
  // NUMERIC affinity would turn 7.0 into 7.
  return count === 2 && (integer || large) && real && !whole ? 'NUMERIC' : '';
}

/** A JSON value has a type of its own, and keeps it if the column cannot convert it. */
function checkGivenType(
  { fileName, keys }: Grid,
  { name, type, seen }: MappedColumn,
  notes: string[],
): void {
  const wrong = earliest(...TYPES.get(type)!.map((kind) => seen[kind]));
  if (wrong === undefined) return;
  const what = `${wrong.shown} in column ${JSON.stringify(name)} is not a valid ${type}`;
  if (keys) {
    notes.push(`line ${wrong.line}: ${what}, and is imported unchanged`);
    return;
  }
  const hint =
    'correct the value, set `null` or `decimal`, or use the type NUMERIC, which also accepts text';
  throw errorAt(fileName, wrong.line, what, hint);
}

/** The option `types`, by folded column name. Throws `BAD_REQUEST`. */
function givenTypes(
  types: CsvOptions['types'],
  names: readonly string[],
  columnOf: (name: string) => string,
): Map<string, string> {
  const pairs = typeof types === 'string' ? pairsOf(types, names) : Object.entries(types ?? {});
  const given = new Map<string, string>();
  for (const [name, written] of pairs) {
    const type = String(written).trim().toUpperCase();
    if (!TYPES.has(type))
      throw badRequest(
        `types: ${JSON.stringify(written)} is not one of ${[...TYPES.keys()].join(', ')}`,
      );
    if (!names.some((one) => foldCase(one) === foldCase(name))) {
      throw badRequest(
        `types: the file has no column ${JSON.stringify(name)}${didYouMean(name, names)}`,
      );
    }
    given.set(foldCase(columnOf(name)), type);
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
