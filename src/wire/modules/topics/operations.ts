/** Topic operations: codes, roles and positional arguments. An event is a JSON string or bytes. */
import { badRequest } from '../../../util/error.ts';
import type { ModuleCall, ModuleOperation } from '../../module-operation.ts';
import { type EncodingOptions, writeContent } from '../content.ts';

/** Topic, event. */
export const PUBLISH: ModuleOperation = {
  code: 56,
  name: 'topics.publish',
  since: 2,
  role: 'write',
};
/**
 * Topic, after (a position, or null for the end of the log), waitMs, kind of `after`. Returns a row of position and event
 * for each later event. If none arrives within `waitMs`, returns one row with the position reached and null. In a database
 * with an offset, each row ends with the `series` for `logIndexOf` (`../positions.ts`).
 */
export const EVENTS: ModuleOperation = {
  code: 57,
  name: 'topics.events',
  since: 2,
  role: 'read',
  listens: true,
};
/** Prefix, after, limit. Returns rows of topic, event count, and oldest and newest log index. */
export const LIST: ModuleOperation = { code: 58, name: 'topics.list', since: 2, role: 'read' };

/**
 * Topic, group, receipt. Acknowledges an event. An invalid receipt affects no row, and fails a
 * transaction with `LOCK_LOST`.
 */
export const ACK: ModuleOperation = { code: 59, name: 'topics.ack', since: 2, role: 'write' };

/** Excludes those in `group-operations.ts`. */
export const TOPIC_OPERATIONS: readonly ModuleOperation[] = [PUBLISH, EVENTS, LIST, ACK];

/**
 * An event in the statement list of `txn`. It is published if and only if the transaction commits.
 *
 * @example
 * await db.txn([{ sql: 'INSERT INTO orders VALUES (7)' }, { topic: 'orders', notify: { id: 7 } }]);
 */
export interface TopicNotice extends EncodingOptions {
  /** The topic name. */
  readonly topic: string;
  /** The value to publish: a `Uint8Array`, or a value that the `encoding` supports. */
  readonly notify: unknown;
}

/** Throws `BAD_REQUEST`. */
export function publishCall({ topic, notify, encoding, ...rest }: TopicNotice): ModuleCall {
  for (const name in rest) {
    throw badRequest(`an event has no field ${name}; its fields are topic, notify and encoding`);
  }
  const event = writeContent(notify, 'an event', encoding);
  return { operation: PUBLISH, params: [topic, event] };
}

/**
 * An acknowledgement in the statement list of `txn`. The event counts as handled if and only if the transaction commits.
 * The transaction fails with `LOCK_LOST` if the event has since been delivered to another consumer.
 */
export interface TopicReceipt {
  /** The topic name. */
  readonly topic: string;
  /** The consumer group name. */
  readonly group: string;
  /** The receipt that was delivered with the event. */
  readonly receipt: string;
}

/** Converts an event or a receipt to an operation. Throws `BAD_REQUEST`. */
export function topicCall(part: TopicNotice | TopicReceipt): ModuleCall {
  if ('notify' in part || !('receipt' in part)) return publishCall(part as TopicNotice);
  return { operation: ACK, params: [part.topic, part.group, part.receipt] };
}
