/**
 * Scratch files of worker threads, in the node's data directory. A thread can be terminated at any
 * point, so its owner chooses the file names and removes what the thread leaves.
 */
import { join, resolve } from 'node:path';
import type { ScratchDirectory } from '../../platform/reader-threads.ts';
import { SCRATCH_FILE } from '../../storage/limits.ts';
import { removeEntry } from './directory-entries.ts';
import { readdirSync, truncateSync } from './unhooked-fs.ts';

const THREAD_FILE = /^thread-\d+-\d+\.scratch$/;

/** Where one thread creates its files. It is the thread's `workerData`. */
export interface ScratchPlace extends ScratchDirectory {
  readonly prefix: string;
}

let threads = 0;

export function newScratchPlace({ directory, isEncrypted }: ScratchDirectory): ScratchPlace {
  return { directory: resolve(directory), isEncrypted, prefix: `thread-${++threads}-` };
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
