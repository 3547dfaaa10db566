/** The modules' cluster settings: capacity limits and retention. */
import type { SettingSpec } from '../settings/spec.ts';

const MIB = 1024 * 1024;

export type ModuleSetting =
  | 'counters'
  | 'cacheEntries'
  | 'cacheBytes'
  | 'locks'
  | 'topicEvents'
  | 'topicBytes'
  | 'topicMs'
  | 'changeMs'
  | 'changeBytes';

export const MODULE_SETTINGS: { readonly [N in ModuleSetting]: SettingSpec } = {
  counters: {
    default: 1_000_000,
    min: 0,
    max: 100_000_000,
    since: 2,
    help: 'Maximum number of counters',
  },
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
  locks: {
    default: 100_000,
    min: 0,
    max: 10_000_000,
    since: 2,
    help: 'Maximum number of locks held concurrently',
  },
  topicEvents: {
    default: 100_000,
    min: 1,
    max: 100_000_000,
    since: 2,
    help: 'Maximum retained events in all topics; above it, the largest topic drops its oldest events',
  },
  topicBytes: {
    default: 64 * MIB,
    min: 64 * 1024,
    max: 65_536 * MIB,
    since: 2,
    help: 'Maximum size of the retained events in all topics; above it, the largest topic drops its oldest events',
  },
  topicMs: {
    default: 86_400_000,
    min: 1000,
    max: 31_536_000_000,
    since: 2,
    help: 'Retention time of topic events',
  },
  changeMs: {
    default: 0,
    min: 0,
    max: 31_536_000_000,
    since: 2,
    help: 'Retention time of the change feed; 0 turns the feed off',
  },
  changeBytes: {
    default: 32 * MIB,
    min: 64 * 1024,
    max: 65_536 * MIB,
    since: 2,
    help: 'Maximum size of the retained changes',
  },
};
