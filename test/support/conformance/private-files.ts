/**
 * Storage suites for a browser's origin private file system (OPFS), on real folders or on
 * `PrivateFiles`.
 */

import type { FileFolder } from '../../../src/platform/files.ts';
import { createSnapshotStore } from '../../../src/storage/checkpoint/snapshot-store.ts';
import { openFileBacking } from '../../../src/storage/page-backing/file.ts';
import {
  copyIntoCachedPageStore,
  createCachedPageStore,
} from '../../../wasm/page-store/cached/store.ts';
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import { suitePageHash, testPageStore } from './page-store.ts';
import { testSnapshotStore } from './snapshot-store.ts';

const CACHE = 6 * PAGE_SIZE;

/**
 * `folder` returns a new folder on each call. `effort` and `checkpoints` set the size of the
 * randomized suites.
 */
export function testPagesInPrivateFiles(
  folder: () => FileFolder,
  { effort, checkpoints }: { readonly effort: number; readonly checkpoints: number },
): void {
  const options = (maxBytes: number): Parameters<typeof createCachedPageStore>[0] => ({
    maxBytes,
    cacheBytes: CACHE,
    backing: openFileBacking(folder()),
    hash: suitePageHash,
  });
  testPageStore('cached, over private files', {
    cacheBytes: CACHE,
    effort,
    create: ({ maxBytes }) => createCachedPageStore(options(maxBytes)),
    restore: (source, { maxBytes }) => copyIntoCachedPageStore(source, options(maxBytes)),
  });
  testSnapshotStore(
    'in private files',
    () => {
      const home = folder();
      return { store: () => createSnapshotStore({ folder: home }), destroy: () => home.unlock() };
    },
    checkpoints,
  );
}
