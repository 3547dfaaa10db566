/** What the metrics of modules say. Apart from their operations, which a page loads before its first answer. */
import type { MODULE_METRIC_NAMES } from './metric-names.ts';

/** What each of them is, for people. */
export const MODULE_METRICS: { readonly [N in (typeof MODULE_METRIC_NAMES)[number]]: string } = {
  counters: 'Number of counters',
  cache_entries: 'Entries in durable caches',
  cache_bytes: 'Size of durable cache entries in bytes, including keys',
  cache_evictions_total: 'Durable cache entries evicted because a size limit was reached',
  cache_hits_total: 'Durable cache hits on this node',
  cache_misses_total: 'Durable cache misses on this node',
  volatile_epoch: 'Epoch of the volatile caches; each epoch starts empty. 0 until first use',
  volatile_is_leader: '1 if this node leads the Raft group of the volatile caches',
  volatile_is_voter: '1 if this node is a voter in the Raft group of the volatile caches',
  volatile_log_bytes: 'Size of the in-memory log of the volatile caches in bytes',
  volatile_snapshots_total: 'Volatile cache snapshots received by this node',
  volatile_entries: 'Entries in volatile caches',
  volatile_bytes: 'Size of volatile cache entries in bytes, including keys',
  volatile_evictions_total: 'Volatile cache entries evicted because a size limit was reached',
  volatile_hits_total: 'Volatile cache hits on this node',
  volatile_misses_total: 'Volatile cache misses on this node',
  locks: 'Locks currently held',
  topics: 'Topics with retained events',
  topic_events: 'Retained topic events',
  topic_bytes: 'Size of retained topic events in bytes',
  topic_evictions_total: 'Topic events evicted because a size limit was reached',
  change_bytes: 'Size of the retained change feed in bytes',
  change_evictions_total: 'Change feed segments evicted because changeBytes was reached',
  restoring: '1 while writes are paused for a restore',
  tokens: 'Active tokens',
  webhooks: 'Configured webhooks',
};
