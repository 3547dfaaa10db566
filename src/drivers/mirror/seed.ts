/** Offers a mirror's pages to a new observer, which then downloads only those that differ. */
import { closeSync, fstatSync, openSync } from 'node:fs';
import { PAGE_SIZE, type PageHasher } from '../../../wasm/page-store.ts';
import type { PageSeed } from '../../observer/staged-pages.ts';
import { inSlices, readAt } from './page-io.ts';
import { inspect } from './stamp.ts';

const READ_AHEAD_PAGES = 256;

export interface OpenSeed extends PageSeed {
  close(): void;
}

/** Undefined unless there is a readable mirror. It takes no lock, because the observer verifies every page. */
export async function openSeed(path: string, hashPage: PageHasher): Promise<OpenSeed | undefined> {
  if (inspect(path).kind !== 'mirror') return undefined;
  let descriptor: number | null = null;
  let run = { first: 0, bytes: new Uint8Array(0) as Uint8Array };
  function close(): void {
    if (descriptor !== null) closeSync(descriptor);
    descriptor = null;
  }
  function read(page: number): Uint8Array {
    if (page < run.first || (page - run.first) * PAGE_SIZE >= run.bytes.length) {
      if (descriptor === null) return new Uint8Array(PAGE_SIZE);
      const bytes = readAt(descriptor, READ_AHEAD_PAGES * PAGE_SIZE, (page - 1) * PAGE_SIZE);
      run = { first: page, bytes };
    }
    const at = (page - run.first) * PAGE_SIZE;
    return run.bytes.subarray(at, at + PAGE_SIZE);
  }
  try {
    descriptor = openSync(path, 'r');
    const pageCount = Math.floor(fstatSync(descriptor).size / PAGE_SIZE);
    const hashes = new Int32Array(2 * pageCount);
    await inSlices(pageCount, null, (from, to) => {
      // Page 1 has the stamp, so it is always downloaded.
      for (let at = Math.max(from, 1); at < to; at++) {
        const { lo, hi } = hashPage(at + 1, read(at + 1));
        hashes[2 * at] = lo;
        hashes[2 * at + 1] = hi;
      }
    });
    return { hashes, read, close };
  } catch {
    close();
    return undefined;
  }
}
