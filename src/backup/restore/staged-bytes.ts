/**
 * Encodes the data that a restore stages in a running cluster: changed pages and module records.
 * `state-machine/steps/restore/staging.ts` decodes it.
 */

import { differingPages, type PageHashes, pageRange } from '../../../wasm/page-store/hashes.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { FrozenState } from '../../state-machine/contract.ts';
import type { RecordModule } from '../../state-machine/modules/contract.ts';
import { ByteWriter } from '../../wire/bytes.ts';

/** Limits of a frame, which is applied without yielding. Its last record may exceed them. */
const FRAME_PAGES = 512;
const FRAME_BYTES = 64 * 1024;
/** Hashes that are compared without yielding. */
const COMPARED_PAGES = 4096;
const ZERO_PAGE = new Uint8Array(PAGE_SIZE);

/** Returns the pages that exist in both states and differ. */
export async function changedPages(
  restored: FrozenState,
  current: FrozenState,
  pace: () => Promise<void>,
): Promise<number[]> {
  const pages: number[] = [];
  const shared = Math.min(restored.meta.pageCount, current.meta.pageCount);
  const wanted: PageHashes = (page) => restored.pageHash(page);
  const present: PageHashes = (page) => current.pageHash(page);
  for (let first = 1; first <= shared; first += COMPARED_PAGES) {
    const last = Math.min(first + COMPARED_PAGES - 1, shared);
    pages.push(...differingPages(pageRange(first, last), wanted, present));
    if (last % COMPARED_PAGES === 0) await pace();
  }
  return pages;
}

/** Yields the pages to stage after page `pageCount`. Each is valid until the next one. */
export function* stagedPages(
  restored: FrozenState,
  pageCount: number,
  differing: readonly number[],
): Generator<Uint8Array> {
  for (let page = pageCount + 1; page <= restored.meta.pageCount; page++) {
    yield restored.page(page) ?? ZERO_PAGE;
  }
  for (let at = 0; at < differing.length; at += FRAME_PAGES) {
    const pages = differing.slice(at, at + FRAME_PAGES);
    const frame = beginFrame('');
    for (const page of pages) frame.uint(page);
    yield* pagesOf(frame);
    for (const page of pages) yield restored.page(page) ?? ZERO_PAGE;
  }
}

/** Like `stagedPages`, for a module's records. */
export function* stagedRecords<V>(
  module: Pick<RecordModule<V>, 'section' | 'write'>,
  records: Iterable<readonly [string, V]>,
): Generator<Uint8Array> {
  let frame: ByteWriter | null = null;
  for (const [key, record] of records) {
    frame ??= beginFrame(module.section);
    frame.text(key);
    module.write(frame, record);
    if (frame.length < FRAME_BYTES) continue;
    yield* pagesOf(frame);
    frame = null;
  }
  if (frame !== null) yield* pagesOf(frame);
}

function beginFrame(section: string): ByteWriter {
  const frame = new ByteWriter(PAGE_SIZE);
  frame.u32(0);
  frame.text(section);
  return frame;
}

function* pagesOf(frame: ByteWriter): Generator<Uint8Array> {
  const { length } = frame;
  frame.u32At(0, length);
  frame.raw(ZERO_PAGE);
  for (let at = 0; at < length; at += PAGE_SIZE) yield frame.bytes.subarray(at, at + PAGE_SIZE);
}
