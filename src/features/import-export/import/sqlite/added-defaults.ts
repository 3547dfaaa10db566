/**
 * A row that is older than an added column reads that column's default. Before SQLite 3.55, a number in the default of a
 * TEXT column kept its spelling there, so `DEFAULT 1.10` was `1.10`. Since then it is `1.1`.
 */
import { HEADER } from '../../../../../wasm/file-header.ts';
import { foldCase, quotedName } from '../../../../sql/names.ts';
import { kindAt, tokensOf, unquoted } from '../../../../sql/tokenizer.ts';
import { badRequest } from '../../../../util/error.ts';
import { Btrees } from './btree.ts';
import type { Pages } from './pages.ts';
import { schemaOf, widthOf } from './source.ts';

const CONVERTS_NUMBERS = 3_055_000;
/** The version in Quorlite's own files. */
const NO_VERSION = 1;
/** SQLite has always converted the integers that fit into 32 bits. */
const SMALL_INTEGER = /^-?0*(\d{1,9}|0x0*[\da-f]{1,7})$/i;
const CONSTRAINT = /^(CONSTRAINT|PRIMARY|NOT|NULL|UNIQUE|CHECK|DEFAULT|COLLATE|REFERENCES|AS)$/;

/** Returns the only value of a query in the cluster. */
export type Evaluate = (sql: string) => Promise<unknown>;

interface Piece {
  /** In upper case. */
  readonly word: string;
  readonly text: string;
  readonly depth: number;
}

/** Throws `BAD_REQUEST` if the cluster would read another value than the file's SQLite. */
export async function checkAddedDefaults(
  pages: Pages,
  evaluate: Evaluate,
  isImported: (table: string) => boolean = () => true,
): Promise<void> {
  const version = pages.header.getUint32(HEADER.libraryVersion);
  if (version === NO_VERSION) return;
  const schema = (await schemaOf(pages)) as [string, string, string, number, string][];
  for (const [type, table, , root, sql] of schema) {
    if (type !== 'table' || !(root > 0) || !isImported(foldCase(table))) continue;
    for (const [at, column] of storedColumnsOf(sql).entries()) {
      const number = numberInTextDefault(column);
      if (number === undefined || (await evaluate(`SELECT CAST(${number} AS TEXT)`)) === number)
        continue;
      if (version >= CONVERTS_NUMBERS && (await versionOf(evaluate)) >= CONVERTS_NUMBERS) continue;
      if (!(await hasRowWithout(at, pages, table, root))) continue;
      const name = quotedName(unquoted(column[0]!.text));
      // A drop-in driver replaces the hint, so the message has the remedy.
      throw badRequest(
        `older rows of table ${table} have no value in ${name}, and versions of SQLite read its default ${number} differently; with the SQLite that has written the file, run: UPDATE ${quotedName(table)} SET ${name} = ${name}`,
        'nothing was imported',
      );
    }
  }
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

async function versionOf(evaluate: Evaluate): Promise<number> {
  const [major, minor] = String(await evaluate('SELECT sqlite_version()')).split('.');
  return Number(major) * 1_000_000 + Number(minor) * 1000;
}

async function hasRowWithout(
  column: number,
  pages: Pages,
  table: string,
  root: number,
): Promise<boolean> {
  for await (const cells of new Btrees(pages, Infinity).rows(table, root))
    if (cells.some((cell) => widthOf(cell) <= column)) return true;
  return false;
}
