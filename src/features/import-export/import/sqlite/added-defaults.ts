/** Refuses a file whose older rows would read another default in the cluster (`sql/text-defaults.ts`). */
import { HEADER } from '../../../../../wasm/file-header.ts';
import { foldCase, quotedName } from '../../../../sql/names.ts';
import {
  CONVERTS_NUMBERS,
  convertsNumbers,
  textDefaultsOf,
} from '../../../../sql/text-defaults.ts';
import { badRequest } from '../../../../util/error.ts';
import { Btrees } from './btree.ts';
import type { Pages } from './pages.ts';
import { schemaOf, widthOf } from './source.ts';

/** The version in Quorlite's own files. */
const NO_VERSION = 1;

/** Returns the only value of a query in the cluster. */
export type Evaluate = (sql: string) => Promise<unknown>;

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
    for (const { column, at, number } of textDefaultsOf(sql)) {
      if ((await evaluate(`SELECT CAST(${number} AS TEXT)`)) === number) continue;
      const ownVersion = String(await evaluate('SELECT sqlite_version()'));
      if (version >= CONVERTS_NUMBERS && convertsNumbers(ownVersion)) continue;
      if (!(await hasRowWithout(at, pages, table, root))) continue;
      const name = quotedName(column);
      // A drop-in driver replaces the hint, so the message has the remedy.
      throw badRequest(
        `older rows of table ${table} have no value in ${name}, and versions of SQLite read its default ${number} differently; with the SQLite that has written the file, run: UPDATE ${quotedName(table)} SET ${name} = ${name}`,
        'nothing was imported',
      );
    }
  }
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
