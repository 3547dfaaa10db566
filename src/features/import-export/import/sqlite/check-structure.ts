/**
 * Checks the structure of a whole SQLite file, like `PRAGMA quick_check` without its checks of constraints. It needs no
 * engine, so it runs in every client.
 */
import { HEADER, headerField } from '../../../../../wasm/file-header.ts';
import { foldCase } from '../../../../sql/names.ts';
import { Tokens } from '../../../../sql/tokenizer.ts';
import { isVectorIndex } from '../../../../sql/vector-index.ts';
import { Btrees } from './btree.ts';
import { damaged, type Pages } from './pages.ts';
import { isSoundRecord, schemaOf } from './source.ts';

/** The header field that is not 0 in a file with `auto_vacuum`. */
const LARGEST_ROOT = 52;
/** SQLite never uses the page at this offset. */
const LOCK_OFFSET = 2 ** 30;
/** An entry of a pointer map starts with one of five types. */
const MAP_ENTRY_BYTES = 5;
const MAP_TYPES = 5;

type SchemaRow = [type: string, name: string, table: string, root: number, sql: string | null];

/** Reads each page once, and holds one bit per page and one row in memory. Throws `BAD_REQUEST`. */
export async function checkStructure(pages: Pages): Promise<void> {
  const trees = new Btrees(pages, Infinity);
  const schema = (await schemaOf(pages, trees)) as SchemaRow[];
  const counts = new Map<string, number>();
  for (const [type, name, , root] of schema)
    if (root > 0) counts.set(foldCase(name), await countRecords(pages, trees, type, name, root));
  for (const [type, name, table, root, sql] of schema) {
    if (type !== 'index' || !(root > 0) || !coversAllRows(sql)) continue;
    if (counts.get(foldCase(name)) !== counts.get(foldCase(table)))
      throw damaged(pages.name, `index ${name} does not match the rows of table ${table}`);
  }
  for (const page of (await freePagesOf(pages)).keys()) trees.claim(page, 'the free list');
  const lockPage = LOCK_OFFSET / pages.size + 1;
  if (lockPage <= pages.count) trees.claim(lockPage, 'the lock bytes');
  if (pages.header.getUint32(LARGEST_ROOT) !== 0) await checkPointerMaps(pages, trees, lockPage);
  for (let page = 1; page <= pages.count; page++) {
    // A copy of a file that was being written can have rows in pages to which nothing links yet.
    if (!trees.isClaimed(page))
      throw damaged(
        pages.name,
        `page ${page} belongs to no table, so rows may be missing; if none are, VACUUM repairs the file`,
      );
  }
}

async function countRecords(
  pages: Pages,
  trees: Btrees,
  type: string,
  name: string,
  root: number,
): Promise<number> {
  let count = 0;
  for await (const cells of trees.rows(name, root, type)) {
    if (!cells.every(isSoundRecord))
      throw damaged(pages.name, `${type} ${name} has a malformed record`);
    count += cells.length;
  }
  return count;
}

/** `sql` is null for the index of a constraint. */
function coversAllRows(sql: string | null): boolean {
  return sql === null || !(new Tokens(sql).pass('WHERE') || isVectorIndex(sql));
}

/** Each map has an entry for every page up to the next map. */
async function checkPointerMaps(pages: Pages, trees: Btrees, lockPage: number): Promise<void> {
  const distance = Math.floor(pages.usable / MAP_ENTRY_BYTES) + 1;
  for (let start = 2; start <= pages.count; start += distance) {
    const map = start === lockPage ? start + 1 : start;
    trees.claim(map, 'the pointer map');
    const bytes = await pages.read(map);
    for (let page = map + 1; page < start + distance && page <= pages.count; page++) {
      const type = bytes[MAP_ENTRY_BYTES * (page - map - 1)]!;
      if (page !== lockPage && (type < 1 || type > MAP_TYPES))
        throw damaged(pages.name, `its pointer map is invalid for page ${page}`);
    }
  }
}

/** The free pages, each with the number of bytes that it uses. The rest may be deleted data. */
export async function freePagesOf(pages: Pages): Promise<Map<number, number>> {
  const free = new Map<number, number>();
  const add = (page: number, used: number): void => {
    if (page < 2 || page > pages.count || free.has(page) || used > pages.size)
      throw damaged(pages.name, `its list of free pages is invalid at page ${page}`);
    free.set(page, used);
  };
  for (let page = pages.header.getUint32(HEADER.freelistTrunk); page !== 0;) {
    const trunk = await pages.read(page);
    const used = 8 + 4 * headerField(trunk, 4);
    add(page, used);
    for (let at = 8; at < used; at += 4) add(headerField(trunk, at), 0);
    page = headerField(trunk, 0);
  }
  if (free.size === pages.header.getUint32(HEADER.freelistCount)) return free;
  throw damaged(pages.name, 'its count of free pages is wrong');
}
