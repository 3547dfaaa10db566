/** Opens the page store that all databases of a state machine share. */

import {
  type CachedPageStoreOptions,
  copyIntoCachedPageStore,
  createCachedPageStore,
  openCachedPageStore,
} from '../../wasm/page-store/cached/store.ts';
import { createMemoryPageStore, restoreMemoryPageStore } from '../../wasm/page-store/memory.ts';
import type { VersionedPageStore } from '../../wasm/page-store/versions.ts';
import type { PageStore } from '../../wasm/page-store.ts';
import type { CheckpointContent } from '../storage/contract.ts';
import { pagesOf } from './checkpoint.ts';
import type { PageStorage, StateMachineOptions } from './contract.ts';

/** Loads the pages of the checkpoint, if any. Throws `CORRUPT`, `STORAGE_FAILED`. */
export function openPageStore(options: StateMachineOptions): PageStore & VersionedPageStore {
  const { engine, checkpoint, maxPageBytes, pages } = options;
  if (pages !== undefined) {
    const { cacheBytes, shared } = pages;
    const cached = { cacheBytes, shared, backing: pages.openBacking(), hash: engine.pageHash };
    return checkpoint === null
      ? createCachedPageStore(cached)
      : openOver(checkpoint, pages, cached);
  }
  const bounds = { maxBytes: maxPageBytes };
  if (checkpoint === null) return createMemoryPageStore(bounds);
  return restoreMemoryPageStore(pagesOf(checkpoint), bounds);
}

/**
 * Reads from the checkpoint's files if they allow random access, and copies its pages otherwise.
 */
function openOver(
  checkpoint: CheckpointContent,
  pages: PageStorage,
  cached: CachedPageStoreOptions,
): PageStore & VersionedPageStore {
  const images = pages.images();
  const { index, pageCount, pageHash } = checkpoint.meta;
  if (images?.meta.index !== index) return copyIntoCachedPageStore(pagesOf(checkpoint), cached);
  return openCachedPageStore({ ...images, pageCount, hash: pageHash }, cached);
}
