/** What the metrics of modules say. Apart from their operations, which a page loads before its first answer. */
import type { MODULE_METRIC_NAMES } from './metric-names.ts';

/** What each of them is, for people. */
export const MODULE_METRICS: { readonly [N in (typeof MODULE_METRIC_NAMES)[number]]: string } = {
  counters: 'Counters',
  cache_entries: 'Entries of caches',
  cache_bytes: 'Bytes of the entries of caches, with their keys',
  cache_evictions_total: 'Entries of caches that went for want of room',
  cache_hits_total: 'Keys that readers of this node found in caches',
  cache_misses_total: 'Keys that they did not find',
  volatile_epoch: 'Epoch of volatile caches, each of which begins empty; 0 while nobody uses them',
  volatile_is_leader: '1 when this node leads the group of volatile caches',
  volatile_is_voter: '1 when this node has a copy of them that counts for a majority',
  volatile_log_bytes: 'Bytes that their log takes in memory',
  volatile_snapshots_total: 'Snapshots of them that this node has received',
  volatile_entries: 'Entries of volatile caches',
  volatile_bytes: 'Bytes of these entries, with their keys',
  volatile_evictions_total: 'Entries of volatile caches that went for want of room',
  volatile_hits_total: 'Keys that readers of this node found in volatile caches',
  volatile_misses_total: 'Keys that they did not find there',
  locks: 'Locks that are held',
  topics: 'Topics that have events',
  topic_events: 'Events that topics keep',
  topic_bytes: 'Bytes of the events that topics keep',
  topic_evictions_total: 'Events of topics that went for want of room',
  change_bytes: 'Bytes that the change feed keeps',
  change_evictions_total: 'Segments of the change feed that went for want of room',
  restoring: '1 while writes pause for a restore',
  tokens: 'Tokens that are in force',
  webhooks: 'Webhooks',
};
