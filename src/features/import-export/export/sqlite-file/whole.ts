/** Exports all pages of a database in order. */
import { PAGE_SIZE } from '../../../../../wasm/page-store.ts';
import { SQLITE } from '../../../../../wasm/sqlite/codes.ts';
import { PageChecks } from '../../../../../wasm/sqlite/page-checks.ts';
import { markFile } from '../../../../wire/binding-mark.ts';
import type { CleanedCopy } from '../cleaned-copy.ts';
import { CHUNK_PAGES, MAGIC } from './tables.ts';

/**
 * Returns a function that must get the chunks of a file of `count` pages in order. It zeroes the unused space of b-tree pages,
 * where SQLite leaves copies of deleted rows. Free pages are zero already.
 */
export function chunkEditor(count: number, numberBinding: number): (chunk: Uint8Array) => void {
  const checks = new PageChecks();
  let hasValidHeader = false;
  let next = 1;
  return (chunk) => {
    if (next === 1) {
      hasValidHeader = checks.check(chunk.subarray(0, PAGE_SIZE), 0, count) !== SQLITE.NOTADB;
      markFile(chunk, numberBinding);
    }
    for (let at = 0; at < chunk.length; at += PAGE_SIZE, next++) {
      if (hasValidHeader) checks.zeroUnused(chunk.subarray(at, at + PAGE_SIZE), next, count);
    }
  };
}

export function* copyChunks(copy: CleanedCopy, numberBinding: number): Generator<Uint8Array> {
  yield MAGIC;
  const { pageCount } = copy;
  const edit = chunkEditor(pageCount, numberBinding);
  for (let first = 1; first <= pageCount; first += CHUNK_PAGES) {
    const count = Math.min(CHUNK_PAGES, pageCount + 1 - first);
    const chunk = new Uint8Array(count * PAGE_SIZE);
    for (let i = 0; i < count; i++) chunk.set(copy.page(first + i), i * PAGE_SIZE);
    edit(chunk);
    yield first === 1 ? chunk.subarray(MAGIC.length) : chunk;
  }
}
