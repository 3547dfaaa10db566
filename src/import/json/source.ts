/** A JSON or JSON Lines file as the source of an import. Each object is a row, and each key is a column. */
import { COLUMNS_MAX } from '../../state-machine/staging/limits.ts';
import { decodeBase64 } from '../../wire/base64.ts';
import { badRequest } from '../../wire/error.ts';
import { foldCase } from '../../wire/sql-names.ts';
import type { BoundValue } from '../../wire/value.ts';
import type { ImportFile, ImportOptions } from '../contract.ts';
import { detectEncoding, textPieces } from '../csv/encoding.ts';
import { errorAt } from '../csv/records.ts';
import type { Source, SourceRows, Target } from '../source.ts';
import {
  type Column,
  destinationOf,
  existingColumn,
  givenTypes,
  tableSource,
  uniqueNames,
} from '../table.ts';
import { closingQuote, type JsonObject, ObjectReader, UNWRAP_HINT } from './objects.ts';

const TAGGED = /^\{\s*"\$(int|real|blob)"\s*:\s*("[^"]*")\s*\}$/;
const NUMBER = /^-?(?:\d+(?:\.\d+)?(?:e[-+]?\d+)?|Infinity)$/i;

/** `whole` is a REAL without a fraction, which NUMERIC affinity would turn into an INTEGER. */
type Kind = 'integer' | 'real' | 'whole' | 'text' | 'blob';

/** Statistics of one key across the file. */
interface Key {
  /** The line where it first appears. */
  readonly line: number;
  readonly kinds: Set<Kind>;
  /** The last object that had it, counted from 1. */
  row: number;
}

/** Reads the whole file, and maps its keys to columns. Throws `BAD_REQUEST`. */
export async function openJson(
  file: ImportFile,
  options: ImportOptions,
  target: Target,
): Promise<Source> {
  const destination = await destinationOf(file, options, target);
  const { table, existing } = destination;
  const notes: string[] = [];
  const encoding = options.encoding ?? (await detectEncoding(file, notes));
  const keys = await surveyKeys(file, encoding, notes);
  if (existing === null && keys.size === 0)
    throw badRequest(`${file.name} has no keys to create the columns of a new table from`);
  const names = uniqueNames([...keys.keys()], notes);
  const given = givenTypes(options.types, names);
  const columns = new Map<string, Column>();
  for (const [at, [key, { line, kinds }]] of [...keys].entries()) {
    const name = names[at]!;
    const hint = 'rename the key, or add the column';
    const column =
      existing === null
        ? { name, type: given.get(foldCase(name)) ?? typeOf(kinds) }
        : existingColumn(destination, name, { file: file.name, line, hint });
    if (column !== null) columns.set(key, column);
  }
  const all = [...columns.values()];
  async function* rows(): AsyncGenerator<SourceRows> {
    for await (const objects of objectsOf(file, encoding)) {
      if (existing === null) yield filledRows(table, objects, [...columns.keys()], names);
      else yield* rowsByKeys(file, table, objects, (key) => columns.get(key)?.name);
    }
  }
  return tableSource(destination, all, rows, notes);
}

/** The objects of a file, in batches. */
export async function* objectsOf(
  file: ImportFile,
  encoding?: string,
): AsyncGenerator<JsonObject[]> {
  const reader = new ObjectReader(file.name);
  for await (const [text, last] of textPieces(file, encoding)) yield reader.push(text, last);
}

/** Groups consecutive objects that have the same keys, so that missing keys get their column's default. */
export function rowsByKeys(
  file: ImportFile,
  table: string,
  objects: readonly JsonObject[],
  columnOf: (key: string) => string | undefined,
): SourceRows[] {
  const groups: (SourceRows & { columns: string[]; rows: BoundValue[][]; lines: number[] })[] = [];
  for (const { members, line } of objects) {
    const written = members.filter(([key]) => columnOf(key) !== undefined);
    const columns = written.map(([key]) => columnOf(key)!);
    if (columns.length === 0)
      throw errorAt(file.name, line, 'this object has no value for any column', 'remove it');
    const before = groups.at(-1)?.columns;
    if (before?.length !== columns.length || before.some((name, at) => name !== columns[at]))
      groups.push({ kind: 'rows', table, columns, rows: [], lines: [] });
    groups.at(-1)!.rows.push(written.map(([, json]) => sqlValueOf(json)));
    groups.at(-1)!.lines.push(line);
  }
  return groups;
}

/** Rows with every column; a missing key is NULL. */
function filledRows(
  table: string,
  objects: readonly JsonObject[],
  keys: readonly string[],
  columns: readonly string[],
): SourceRows {
  const positions = new Map(keys.map((key, at) => [key, at]));
  const rows = objects.map(({ members }) => {
    const row = new Array<BoundValue>(keys.length).fill(null);
    for (const [key, json] of members) row[positions.get(key)!] = sqlValueOf(json);
    return row;
  });
  return { kind: 'rows', table, columns, rows, lines: objects.map(({ line }) => line) };
}

async function surveyKeys(
  file: ImportFile,
  encoding: string | undefined,
  notes: string[],
): Promise<Map<string, Key>> {
  const keys = new Map<string, Key>();
  const wrong = (line: number, what: string, hint: string) => errorAt(file.name, line, what, hint);
  let row = 0;
  let wrapper: string | undefined;
  let overflow: string | undefined;
  for await (const objects of objectsOf(file, encoding)) {
    for (const { members, line } of objects) {
      row++;
      for (const [name, json] of members) {
        const key = keys.get(name) ?? { line, kinds: new Set(), row: 0 };
        if (key.row === 0 && keys.set(name, key).size > COLUMNS_MAX) {
          const what = `the objects have more than ${COLUMNS_MAX} different keys, the limit for the columns of a table`;
          throw wrong(line, what, 'each object must be one row, with column names as its keys');
        }
        if (key.row === row)
          throw wrong(line, `this object has the key ${JSON.stringify(name)} twice`, 'remove one');
        key.row = row;
        const value = sqlValueOf(json);
        if (value !== null) key.kinds.add(kindOf(value));
        if (typeof value !== 'string') continue;
        if (!value.isWellFormed()) {
          const what = `the string in ${JSON.stringify(name)} has half a surrogate pair`;
          throw wrong(line, what, 'remove its \\uD800 to \\uDFFF escape');
        }
        if (row === 1 && json[0] === '[' && value[1] === '{') wrapper ??= name;
        if (/^[-\d]/.test(json))
          overflow ??= `${value.slice(0, 40)} in line ${line} exceeds 64 bits, and is imported as text`;
      }
    }
  }
  if (overflow !== undefined) notes.push(overflow);
  if (row === 1 && wrapper !== undefined) {
    notes.push(
      `the file is a single object, and becomes one row with the array ${JSON.stringify(wrapper)} as text; ${UNWRAP_HINT}`,
    );
  }
  return keys;
}

function kindOf(value: Exclude<BoundValue, null>): Kind {
  if (typeof value === 'string') return 'text';
  if (typeof value !== 'object') return 'integer';
  if (value instanceof Uint8Array) return 'blob';
  return Number.isInteger(value.$real) ? 'whole' : 'real';
}

/** A type whose affinity converts none of the values. A column of mixed types gets no declared type. */
function typeOf(kinds: ReadonlySet<Kind>): string {
  const hasOnly = (...some: Kind[]): boolean => [...kinds].every((kind) => some.includes(kind));
  if (kinds.size === 0) return '';
  if (hasOnly('integer')) return 'INTEGER';
  if (hasOnly('real', 'whole')) return 'REAL';
  if (hasOnly('integer', 'real')) return 'NUMERIC';
  if (hasOnly('text')) return 'TEXT';
  return hasOnly('blob') ? 'BLOB' : '';
}

/**
 * Converts valid JSON to a SQL value, as the inverse of `quorlite export`. Arrays, objects and
 * integers beyond 64 bits become text, so they lose nothing. Booleans become 1 and 0.
 */
function sqlValueOf(json: string): BoundValue {
  switch (json[0]) {
    case '"':
      return json.includes('\\') ? (JSON.parse(json) as string) : json.slice(1, -1);
    case 'n':
      return null;
    case 't':
      return 1;
    case 'f':
      return 0;
    case '{':
    case '[':
      return taggedValueOf(json) ?? minified(json);
    default:
      return /[.e]|^-0$/i.test(json) ? { $real: Number(json) } : (integerOf(json) ?? json);
  }
}

/** Null unless the value is a valid `$int`, `$real` or `$blob`. */
function taggedValueOf(json: string): BoundValue {
  const [, tag, quoted] = TAGGED.exec(json) ?? [];
  if (tag === undefined) return null;
  const content = JSON.parse(quoted!) as string;
  if (tag === 'blob') return decodeBase64(content);
  if (tag === 'int') return integerOf(content);
  return NUMBER.test(content) && !Number.isNaN(Number(content)) ? { $real: Number(content) } : null;
}

function integerOf(digits: string): number | bigint | null {
  if (!/^-?\d{1,19}$/.test(digits)) return null;
  if (Number.isSafeInteger(Number(digits))) return Number(digits) || 0;
  const large = BigInt(digits);
  return BigInt.asIntN(64, large) === large ? large : null;
}

/** Removes the whitespace outside strings, as SQLite's `json()` does. */
function minified(json: string): string {
  const parts: string[] = [];
  for (let at = 0; at < json.length; ) {
    const quote = json.indexOf('"', at);
    const open = quote < 0 ? json.length : quote;
    const end = closingQuote(json, open) + 1;
    parts.push(json.slice(at, open).replace(/\s+/g, ''), json.slice(open, end));
    at = end;
  }
  return parts.join('');
}
