/** The default page cache size, derived from the available memory. */
import { totalmem } from 'node:os';
import { NODE_LIMITS } from '../../config/limits.ts';

const MIB = 1024 * 1024;
/** The rest is for the engines, the queues, and the OS file cache, which holds the other pages. */
const SHARE = 1 / 4;
/** Also used if the memory size is unknown, as on Deno without the permission. */
const MIN_BYTES = 64 * MIB;

export function defaultPageCacheBytes(bytes: number): number {
  const wanted = Math.floor((bytes * SHARE) / MIB) * MIB;
  return Math.min(Math.max(wanted, MIN_BYTES), NODE_LIMITS.pageCacheBytes.max);
}

/** The lower of the machine's memory and the container's limit, in bytes; 0 if unknown. */
export function processMemory(): number {
  try {
    // Without a limit, `constrainedMemory` returns 0 or a huge value.
    return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  } catch {
    return 0;
  }
}
