/**
 * Exports selected tables as a SQLite file without copying rows or building indexes. SQLite writes
 * an empty schema. The database's b-trees then replace the empty ones, and their pages are appended
 * under new numbers.
 */

import type { Writer } from '../../../../../wasm/engine.ts';
import { createMemoryPageStore } from '../../../../../wasm/page-store/memory.ts';
import { PAGE_SIZE, type Pin } from '../../../../../wasm/page-store.ts';
import { Trusted } from '../../../../../wasm/sqlite/trusted.ts';
import type { DatabaseExport } from '../../../../state-machine/reads/export.ts';
import { assert } from '../../../../util/assert.ts';
import { markFile } from '../../../../wire/binding-mark.ts';
import { HOST, LIMITS, NOTHING_YET } from '../cleaned-copy.ts';
import { counterStatements, type SchemaObject } from '../schema.ts';
import type { Snapshot } from '../snapshot.ts';
import { movePage } from './btree.ts';

/** Pages per event-loop tick. */
export const CHUNK_PAGES = 64;
/** SQLite's lock-byte page at 1 GiB, which stays empty. */
const LOCK_PAGE = 2 ** 30 / PAGE_SIZE + 1;
/** Offset of the page count in the header. SQLite uses it to detect a truncated file. */
const PAGE_COUNT_AT = 28;
export const MAGIC: Uint8Array = new TextEncoder().encode('SQLite format 3\0');

type Pages = Pick<Pin, 'page' | 'pageCount'>;
type Source = Pick<DatabaseExport, 'engine' | 'numberBinding'> & { readonly pin: Pages };

/** A database with the schema and no rows. */
interface Skeleton {
  readonly bytes: Uint8Array;
  /** Maps each root page to the corresponding root page in the exported database. */
  readonly roots: ReadonlyMap<number, number>;
}

/**
 * Yields the file's chunks. Yields empty chunks during the first pass, which counts the pages.
 * `renames` are `ALTER TABLE … RENAME` statements to run on the file's schema. `additions` then create
 * and fill system tables.
 */
export function* fileChunks(
  pages: Source,
  snapshot: Snapshot,
  objects: readonly SchemaObject[],
  renames: readonly string[] = [],
  additions: readonly string[] = [],
): Generator<Uint8Array> {
  // Send the first bytes immediately, before the caller times out.
  yield MAGIC;
  const skeleton = yield* skeletonOf(
    pages,
    objects,
    counterStatements(snapshot, objects),
    renames,
    additions,
  );
  let bytes = 0;
  for (const chunk of graft(skeleton, pages.pin)) {
    bytes += chunk.length;
    yield NOTHING_YET;
  }
  new DataView(skeleton.bytes.buffer).setUint32(PAGE_COUNT_AT, bytes / PAGE_SIZE);
  markFile(skeleton.bytes, pages.numberBinding);
  const chunks = graft(skeleton, pages.pin);
  yield chunks.next().value.subarray(MAGIC.length);
  yield* chunks;
}

function* skeletonOf(
  { engine }: Source,
  objects: readonly SchemaObject[],
  counters: readonly string[],
  renames: readonly string[],
  additions: readonly string[],
): Generator<Uint8Array, Skeleton> {
  const store = createMemoryPageStore({ maxBytes: 2 ** 30 });
  const writer = engine.openWriter(store, HOST, LIMITS);
  try {
    // A virtual table creates its own shadow tables.
    const schema = objects.flatMap(({ kind, sql }) => (kind === 'shadow' ? [] : (sql ?? [])));
    for (const sql of [...schema, ...counters]) {
      yield NOTHING_YET;
      writer.exec(sql);
    }
    // Renaming does not move a root page.
    const roots = rootsOf(writer, objects);
    for (const sql of renames) writer.exec(sql);
    for (const sql of additions) new Trusted(writer).run(sql);
    const bytes = new Uint8Array(store.pageCount * PAGE_SIZE);
    store.read(store.epoch, 0, bytes);
    return { bytes, roots };
  } finally {
    writer.close();
    store.close();
  }
}

function rootsOf(writer: Writer, objects: readonly SchemaObject[]): Map<number, number> {
  const trees = new Map(objects.flatMap(({ name, root }) => (root > 0 ? [[name, root]] : [])));
  const roots = new Map<number, number>();
  const statement = writer.prepare('SELECT name, rootpage FROM sqlite_schema WHERE rootpage > 0')!;
  while (statement.step()) {
    const [name, root] = statement.row() as [string, number];
    if (trees.has(name)) roots.set(root, trees.get(name)!);
  }
  statement.reset();
  if (roots.size !== trees.size) throw new Error('the schema does not create all its tables');
  return roots;
}

/** Breadth-first: a page is numbered when its parent is written, and written in that order. */
function* graft({ bytes, roots }: Skeleton, pin: Pages): Generator<Uint8Array> {
  let count = bytes.length / PAGE_SIZE;
  // Indexed by new page number: the original page number and its overflow size.
  const origins = new Uint32Array(count + pin.pageCount + 2);
  const overflows = new Uint32Array(origins.length);
  for (const [root, origin] of roots) origins[root] = origin;
  function relink(page: number, overflow: number): number {
    if (++count === LOCK_PAGE) count++;
    assert(count < origins.length, 'the trees have more pages than the database');
    origins[count] = page;
    overflows[count] = overflow;
    return count;
  }

  for (let next = 1; next <= count;) {
    const chunk = new Uint8Array(CHUNK_PAGES * PAGE_SIZE);
    let at = 0;
    for (; at < chunk.length && next <= count; at += PAGE_SIZE, next++) {
      const page = chunk.subarray(at, at + PAGE_SIZE);
      if (origins[next] === 0) page.set(bytes.subarray((next - 1) * PAGE_SIZE, next * PAGE_SIZE));
      else {
        page.set(pin.page(origins[next]!) ?? []);
        movePage(page, overflows[next]!, relink);
      }
    }
    yield chunk.subarray(0, at);
  }
}
