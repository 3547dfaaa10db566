/** The client of consumer groups: leases an event, and then acknowledges or releases it. */

import { QuorliteError } from '../../../util/error.ts';
import type { ListOptions, ModuleOperation } from '../../../wire/module-operation.ts';
import type { EncodingOptions } from '../../../wire/modules/content.ts';
import { afterOf, logIndexOf, positionArgs } from '../../../wire/modules/positions.ts';
import {
  DEFER,
  GROUPS,
  gapMessage,
  TAKE,
  UNGROUP,
  WORK,
} from '../../../wire/modules/topics/group-operations.ts';
import { ACK, type TopicReceipt } from '../../../wire/modules/topics/operations.ts';
import type { ModuleCalls } from '../../module-calls.ts';
import type { CallOptions, ReadOptions } from '../../statements.ts';
import {
  DEFAULT_TTL_MS,
  hasExpired,
  isLoss,
  type Leasing,
  renewIfOld,
  renewUntilLost,
} from '../lease.ts';
import { POLL_MARGIN_MS, waitToRetry } from '../retry-wait.ts';
import type { TopicEvent } from './listen.ts';

/**
 * An idle consumer asks the leader again after this long, because its own node may be partitioned.
 */
const WAIT_MS = 20_000;

/** Options for `db.consume`. */
export interface ConsumeOptions extends EncodingOptions {
  /**
   * The event `id` or log index after which a new group starts. Ignored for an existing group. Default: 0, all retained
   * events.
   */
  readonly after?: string | number | undefined;
  /**
   * The lease duration of an event in milliseconds. The client renews the lease; if the consumer crashes, the event is
   * redelivered when the lease expires. Default: 10,000.
   */
  readonly ttlMs?: number | undefined;
  /**
   * Stops renewing an event's lease after this many milliseconds, so that a hung consumer loses the event. Default: no
   * limit.
   */
  readonly maxHoldMs?: number | undefined;
  /** Aborts the iteration with `ABORTED` after the current event. */
  readonly signal?: AbortSignal | undefined;
}

/** An event that is leased to one consumer of a consumer group. */
export interface GroupEvent<T = unknown> extends TopicEvent<T> {
  /** The delivery count, starting at 1. */
  readonly attempt: number;
  /** Aborts when this consumer no longer holds the event's lease. */
  readonly signal: AbortSignal;
  /**
   * Put this in a `txn` to acknowledge the event atomically with the statements, which then take effect exactly once.
   *
   * @example
   * await db.txn([event.receipt, { sql: 'INSERT INTO shipments VALUES (?)', params: [event.value.id] }]);
   */
  readonly receipt: TopicReceipt;
  /**
   * Acknowledges the event now, for example before a `break`. Returns false if this consumer no longer held the event.
   */
  ack(): Promise<boolean>;
  /** Releases the event for redelivery after `delayMs` milliseconds (default 0). */
  retry(delayMs?: number): Promise<void>;
}

/** A consumer group, as listed by `db.groups`. */
export interface GroupEntry {
  /** The topic name. */
  readonly topic: string;
  /** The group name. */
  readonly group: string;
  /** The number of events waiting for a consumer. */
  readonly waiting: number;
  /** The number of events delivered but not yet acknowledged. */
  readonly taken: number;
  /** The number of times that events expired before the group handled them. */
  readonly gaps: number;
}

export interface Consuming extends Leasing {
  readContent<T>(content: string | Uint8Array): T;
}

type Member = ConsumeOptions & { readonly topic: string; readonly group: string };
type Row = readonly [
  id: string | null,
  value: string | Uint8Array,
  attempt: number | bigint,
  receipt: string,
  start?: unknown,
];

/** Leases the next event only after the consumer has finished the previous one. */
export async function* consume<T>(
  client: Consuming,
  topic: string,
  group: string,
  options?: ConsumeOptions,
): AsyncGenerator<GroupEvent<T>, void, undefined> {
  const member = { ...options, topic, group };
  let settling: Promise<unknown> | undefined;
  try {
    for (;;) {
      const [event, isSettled] = startRenewing<T>(client, member, ...(await take(client, member)));
      let isHandled = false;
      try {
        yield event;
        isHandled = true;
      } finally {
        // Not awaited, so it shares a log entry with the next `take`. If it fails, the event is
        // redelivered when its lease expires.
        if (!isSettled()) settling = (isHandled ? event.ack() : event.retry()).catch(() => {});
      }
    }
  } finally {
    await settling;
  }
}

/**
 * Waits for an event, retrying while the cluster is unreachable. Returns its row and the start of
 * its lease. Throws `INDEX_GONE`.
 */
async function take(
  { calls, clock }: Consuming,
  { topic, group, ttlMs = DEFAULT_TTL_MS, after = 0, signal }: Member,
): Promise<[Row, number]> {
  const taking = {
    operation: TAKE,
    params: [topic, group, ttlMs, 1, ...positionArgs(afterOf(after))],
  };
  const waiting = { operation: WORK, params: [topic, group, WAIT_MS] };
  for (;;) {
    const sentAt = clock.monotonicMs();
    try {
      const { rows, index: minIndex } = await calls.write(taking, { signal });
      const row = rows[0] as readonly unknown[] as Row | undefined;
      if (row?.[0] === null) throw new QuorliteError('INDEX_GONE', gapMessage(topic, group));
      if (row !== undefined) {
        const renewal = { operation: DEFER, params: [topic, group, row[3], ttlMs] };
        return [row, await renewIfOld({ calls, clock }, renewal, ttlMs, sentAt, signal)];
      }
      await calls.read(waiting, {
        consistency: 'session',
        minIndex,
        signal,
        timeoutMs: WAIT_MS + POLL_MARGIN_MS,
      });
    } catch (error) {
      await waitToRetry(error, sentAt, clock, signal);
    }
  }
}

/**
 * Returns an event whose lease is being renewed, and a function that reports whether it was
 * acknowledged or released.
 */
function startRenewing<T>(
  client: Consuming,
  { topic, group, ttlMs = DEFAULT_TTL_MS, maxHoldMs = Infinity }: Member,
  [id, content, attempt, receipt, ...series]: Row,
  leasedAt: number,
): [GroupEvent<T>, () => boolean] {
  const value = client.readContent<T>(content);
  const claim = [topic, group, receipt];
  const lost = new AbortController();
  let isSettled = false;
  function leave(): void {
    if (lost.signal.aborted) return;
    lost.abort(new QuorliteError('LOCK_LOST', `this consumer no longer holds event ${id}`));
  }
  function settle(operation: ModuleOperation, ...rest: number[]): ReturnType<ModuleCalls['write']> {
    isSettled = true;
    leave();
    return client.calls.write({ operation, params: [...claim, ...rest] });
  }
  const renewal = { operation: DEFER, params: [...claim, ttlMs] };
  // The event is delivered even so: a consumer whose link is slower than `ttlMs` would otherwise get none.
  if (hasExpired(client, ttlMs, leasedAt)) leave();
  renewUntilLost(client, renewal, { ttlMs, maxHoldMs, leasedAt }, lost.signal).then(leave, leave);
  const event: GroupEvent<T> = {
    id: id!,
    index: logIndexOf(Number.parseInt(id!, 10), series),
    value,
    attempt: Number(attempt),
    signal: lost.signal,
    receipt: { topic, group, receipt },
    ack: async () => (await settle(ACK)).rowsAffected > 0,
    async retry(delayMs = 0) {
      await settle(DEFER, delayMs, 1).catch((error) => {
        if (!isLoss(error)) throw error;
      });
    },
  };
  return [event, () => isSettled];
}

export async function listGroups(
  { list }: ModuleCalls,
  options: (ListOptions & ReadOptions) | undefined,
): Promise<GroupEntry[]> {
  const rows = await list(GROUPS, [], { ...options, integers: 'auto' });
  return rows.map(
    ([topic, group, waiting, taken, gaps]) =>
      ({ topic, group, waiting, taken, gaps }) as GroupEntry,
  );
}

export async function deleteGroup(
  { write }: ModuleCalls,
  topic: string,
  group: string,
  options?: CallOptions,
): Promise<boolean> {
  return (await write({ operation: UNGROUP, params: [topic, group] }, options)).rowsAffected > 0;
}
