/**
 * A row that is older than an added column reads that column's default. Before SQLite 3.55, a number in the default of a
 * TEXT column kept its spelling there, so `DEFAULT 1.10` was `1.10`. Since then it is `1.1`.
 */
import { kindAt, tokensOf, unquoted } from './tokenizer.ts';

/** The first version of SQLite that converts such a number, as in a file's header. */
export const CONVERTS_NUMBERS = 3_055_000;
/** SQLite has always converted the integers that fit into 32 bits. */
const SMALL_INTEGER = /^-?0*(\d{1,9}|0x0*[\da-f]{1,7})$/i;
const CONSTRAINT = /^(CONSTRAINT|PRIMARY|NOT|NULL|UNIQUE|CHECK|DEFAULT|COLLATE|REFERENCES|AS)$/;

interface Piece {
  /** In upper case. */
  readonly word: string;
  readonly text: string;
  readonly depth: number;
}

export interface TextDefault {
  readonly column: string;
  /** Its position among the stored columns. */
  readonly at: number;
  /** As it is spelled. */
  readonly number: string;
}

/** The columns of a `CREATE TABLE` whose default converts a number to text. */
export function textDefaultsOf(sql: string): TextDefault[] {
  return storedColumnsOf(sql).flatMap((pieces, at) => {
    const number = numberInTextDefault(pieces);
    return number === undefined ? [] : { column: unquoted(pieces[0]!.text), at, number };
  });
}

/** Whether a version such as `3.55.0` converts the numbers. */
export function convertsNumbers(version: string): boolean {
  const [major, minor] = version.split('.');
  return Number(major) * 1_000_000 + Number(minor) * 1000 >= CONVERTS_NUMBERS;
}

/** The definitions of a `CREATE TABLE`, without virtual columns. Table constraints follow the columns. */
function storedColumnsOf(sql: string): Piece[][] {
  const columns: Piece[][] = [[]];
  for (const { word, from, to, depth } of tokensOf(sql)) {
    if (depth === 1 && word === ',') columns.push([]);
    else if (depth > 0) columns.at(-1)!.push({ word, text: sql.slice(from, to), depth });
  }
  return columns.filter((column) => indexOf('AS', column) < 0 || indexOf('STORED', column) > 0);
}

function indexOf(wanted: string, column: readonly Piece[]): number {
  return column.findIndex(({ word, depth }) => depth === 1 && word === wanted);
}

/** The number, as it is spelled, that a column's default converts to text. */
function numberInTextDefault(column: readonly Piece[]): string | undefined {
  const start = indexOf('DEFAULT', column);
  if (start < 0) return undefined;
  const typeEnd = column.findIndex(({ word }, at) => at > 0 && CONSTRAINT.test(word));
  const next = column.findIndex(
    ({ word, depth }, at) => at > start && depth === 1 && CONSTRAINT.test(word),
  );
  const value = column.slice(start + 1, next < 0 ? undefined : next);
  const types = [...column.slice(1, typeEnd), ...value.filter(({ text }) => /^\w+$/.test(text))];
  if (!types.some(({ word }) => /CHAR|CLOB|TEXT/.test(word))) return undefined;
  const at = value.findIndex(({ text }) => kindAt(text, 0) === 'number');
  if (at < 0) return undefined;
  const number = (value[at - 1]?.word === '-' ? '-' : '') + value[at]!.text;
  return SMALL_INTEGER.test(number) ? undefined : number;
}
