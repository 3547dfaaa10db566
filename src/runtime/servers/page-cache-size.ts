/** The default page cache size, derived from the available memory. */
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
