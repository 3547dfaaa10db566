/** All operations of modules by code and name, and the texts of their metrics. */

import type { ModuleOperation } from '../wire/module-operation.ts';
import { CACHE_OPERATIONS, VOLATILE_TWINS } from './cache/operations.ts';
import { CHANGES } from './changes/operations.ts';
import { COUNTER_OPERATIONS } from './counters/operations.ts';
import { HOLD } from './locks/held.ts';
import { LOCK_OPERATIONS } from './locks/operations.ts';
import { GROUP_OPERATIONS } from './topics/group-operations.ts';
import { TOPIC_OPERATIONS } from './topics/operations.ts';
import { EPOCH_OPERATIONS } from './volatile/operations.ts';
import { WEBHOOK_OPERATIONS } from './webhooks/operations.ts';

/** Ascending by their codes, each of which is given once and for all. */
export const MODULE_OPERATIONS: readonly ModuleOperation[] = [
  ...COUNTER_OPERATIONS,
  ...CACHE_OPERATIONS,
  ...EPOCH_OPERATIONS,
  ...LOCK_OPERATIONS,
  HOLD,
  ...TOPIC_OPERATIONS,
  ...GROUP_OPERATIONS,
  CHANGES,
  ...WEBHOOK_OPERATIONS,
  ...VOLATILE_TWINS,
];

const KNOWN = new Map<number | string, ModuleOperation>();
for (const one of MODULE_OPERATIONS) KNOWN.set(one.code, one).set(one.name, one);

/** What the metrics of modules are, for people. */
export const MODULE_METRICS: { readonly [name: string]: string } = {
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
  webhooks: 'Webhooks',
};

/** What people call the operation with a code. */
export function callName(code: number): string {
  return moduleOperation(code)?.name ?? `operation ${code}`;
}

/** The operation with a code, or with a name; undefined when no module has it. */
export function moduleOperation(called: number | string): ModuleOperation | undefined {
  return KNOWN.get(called);
}
