/** Cluster settings for the combined capacity of all caches. */
import type { SettingSpec } from '../../state-machine/setting-spec.ts';

const MIB = 1024 * 1024;

export type CacheSetting = 'cacheEntries' | 'cacheBytes';

export const CACHE_SETTINGS: { readonly [N in CacheSetting]: SettingSpec } = {
  cacheEntries: {
    default: 1_000_000,
    min: 1,
    max: 100_000_000,
    since: 2,
    help: 'Maximum entries in all caches; above it, the least recently used are evicted',
  },
  cacheBytes: {
    default: 256 * MIB,
    min: 64 * 1024,
    max: 65_536 * MIB,
    since: 2,
    help: 'Maximum size of all cache entries, including keys; above it, the least recently used are evicted',
  },
};
