/**
 * Which operations topics have, with their codes, roles and arguments; what an event among statements may look like. An event is a
 * text of JSON, or bytes.
 */
import { badRequest } from '../../wire/error.ts';
import type { ModuleCall, ModuleOperation } from '../../wire/module-operation.ts';
import { writeContent } from '../content.ts';

/** Topic, event. */
export const PUBLISH: ModuleOperation = {
  code: 56,
  name: 'topics.publish',
  since: 2,
  role: 'write',
};
/**
 * Topic, after (a position; null: the end of the log), waitMs: a row of position and event for each that stands behind it. When there is none
 * within `waitMs`, one row has the position that was reached, and null.
 */
export const EVENTS: ModuleOperation = {
  code: 57,
  name: 'topics.events',
  since: 2,
  role: 'read',
  listens: true,
};
/** Prefix, after, limit: a row of topic, events, oldest and newest (indexes) for each. */
export const LIST: ModuleOperation = { code: 58, name: 'topics.list', since: 2, role: 'read' };

/** Topic, group, receipt: the event is handled. One row is affected unless the receipt is void, which in a transaction is `LOCK_LOST`. */
export const ACK: ModuleOperation = { code: 59, name: 'topics.ack', since: 2, role: 'write' };

/** All but those of `group-operations.ts`. */
export const TOPIC_OPERATIONS: readonly ModuleOperation[] = [PUBLISH, EVENTS, LIST, ACK];

/**
 * An event as it is written down. It may stand among the statements of a transaction: it is sent if that takes effect, and only then.
 *
 * @example
 * await db.txn([{ sql: 'INSERT INTO orders VALUES (7)' }, { topic: 'orders', notify: { id: 7 } }]);
 */
export interface TopicNotice {
  readonly topic: string;
  /** A `Uint8Array`, or anything that JSON can hold. */
  readonly notify: unknown;
}

/** The operation that an event stands for. Throws `BAD_REQUEST`. */
export function publishCall({ topic, notify, ...rest }: TopicNotice): ModuleCall {
  for (const name in rest) throw badRequest(`an event has no field ${name}`);
  const event = writeContent(notify, 'an event is bytes or JSON');
  return { operation: PUBLISH, params: [topic, event] };
}

/** Among the statements of a transaction: an event of a group is handled by it. `LOCK_LOST` when another member has got the event since. */
export interface TopicReceipt {
  readonly topic: string;
  readonly group: string;
  /** What came with the event. */
  readonly receipt: string;
}

/** The operation that an event or a receipt stands for. Throws `BAD_REQUEST`. */
export function topicCall(part: TopicNotice | TopicReceipt): ModuleCall {
  if ('notify' in part || !('receipt' in part)) return publishCall(part as TopicNotice);
  return { operation: ACK, params: [part.topic, part.group, part.receipt] };
}
