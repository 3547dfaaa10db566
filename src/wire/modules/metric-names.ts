/**
 * Names of the modules' metrics. Their help strings are separate, so that an observer in a web page
 * need not load them.
 */

export const MODULE_METRIC_NAMES = [
  'counters',
  'cache_entries',
  'cache_bytes',
  'cache_evictions_total',
  'cache_hits_total',
  'cache_misses_total',
  'volatile_epoch',
  'volatile_is_leader',
  'volatile_is_voter',
  'volatile_log_bytes',
  'volatile_snapshots_total',
  'volatile_entries',
  'volatile_bytes',
  'volatile_evictions_total',
  'volatile_hits_total',
  'volatile_misses_total',
  'locks',
  'topics',
  'topic_events',
  'topic_bytes',
  'topic_evictions_total',
  'change_bytes',
  'change_evictions_total',
  'restoring',
  'tokens',
  'webhooks',
] as const;
