/**
 * Scratch files of worker threads, in the node's data directory. A thread can be terminated at any
 * point, so its owner chooses the file names and removes what the thread leaves.
 */
import { readdirSync, truncateSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { workerData } from 'node:worker_threads';
import type { Engine } from '../../../wasm/engine.ts';
import { openScratchSpace } from '../../../wasm/page-store/cached/store.ts';
import type { PageStore } from '../../../wasm/page-store.ts';
import { SCRATCH_FILE } from '../../storage/limits.ts';
import { openFileBacking } from '../../storage/page-backing/file.ts';
import { removeEntry } from './directory-entries.ts';
import { openNodeFolder } from './files.ts';

/** Cache of each scratch space. Smaller temporary files are never written to disk. */
const CACHE_BYTES = 16 * 1024 * 1024;
const THREAD_FILE = /^thread-\d+-\d+\.scratch$/;

/** Where one thread creates its files. It is the thread's `workerData`. */
export interface ScratchPlace {
  readonly directory: string;
  readonly prefix: string;
}

let threads = 0;
let files = 0;

export function newScratchPlace(directory: string): ScratchPlace {
  return { directory: resolve(directory), prefix: `thread-${++threads}-` };
}

/** Whether `name` is the page store's scratch file or that of a thread. */
export function isScratchFile(name: string): boolean {
  return name === SCRATCH_FILE || THREAD_FILE.test(name);
}

/** Called by the owner after the thread has exited. */
export function removeScratch({ directory, prefix }: ScratchPlace): void {
  try {
    for (const name of readdirSync(directory)) {
      if (!name.startsWith(prefix) || !isScratchFile(name)) continue;
      // Frees the space even if the runtime leaves a terminated thread's descriptors open.
      truncateSync(join(directory, name));
      removeEntry(join(directory, name));
    }
  } catch {
    // The directory may be gone. Otherwise the next start removes the files.
  }
}

/** Called in a thread. Undefined if the node has no data directory. */
export function threadScratch(engine: Engine): PageStore['openScratch'] {
  if (!workerData) return undefined;
  const { directory, prefix } = workerData as ScratchPlace;
  return () => {
    const backing = openFileBacking(openNodeFolder(directory), `${prefix}${++files}.scratch`);
    return openScratchSpace({ cacheBytes: CACHE_BYTES, backing, hash: engine.pageHash });
  };
}
