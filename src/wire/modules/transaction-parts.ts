/** Module operations in the statement list of a transaction. */
import type { ModuleCall } from '../module-operation.ts';
import type { CallStatement } from '../operation.ts';
import { type CacheChange, cacheCall } from './cache.ts';
import { type CounterChange, checkedCounterCall } from './counters.ts';
import { type TopicNotice, type TopicReceipt, topicCall } from './topics/operations.ts';

/** A counter, cache or topic operation in the statement list of `txn`. */
export type ModulePart = CounterChange | CacheChange | TopicNotice | TopicReceipt;

/**
 * Converts a module operation to a statement. Returns null for anything else. Throws `BAD_REQUEST`.
 */
export function callOfPart(part: object): CallStatement | null {
  const call = callIn(part);
  return call && { sql: call.operation.name, params: call.params, call: true };
}

function callIn(part: object): ModuleCall | null {
  if ('counter' in part) return checkedCounterCall(part as CounterChange);
  if ('cache' in part) return cacheCall(part as CacheChange);
  return 'topic' in part ? topicCall(part as TopicNotice) : null;
}
