/** `db.notify(…)`, `db.listen(…)` and `db.topics()`: what applications call. */

import { latePart } from '../../client/at-hand.ts';
import { checkOptions } from '../../client/call-options.ts';
import type { CallOptions, ReadOptions } from '../../client/contract.ts';
import type { Driver } from '../../client/driver.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { ListOptions } from '../../wire/module-operation.ts';
import { readContent } from '../content.ts';
import type { ConsumeOptions, GroupEntry, GroupEvent } from './consume.ts';
import { ACK, EVENTS, LIST, publishCall } from './operations.ts';

/** Events come from nodes that are at most so far behind the leader, milliseconds: not from one that is cut off. */
const LAG_MS = 5000;
/** How much longer than its wait a read may take. */
const PATIENCE_MS = 10_000;

/** What somebody published. */
export interface TopicEvent<T = unknown> {
  /** Where it stands: `after` it a listener goes on, at any node. */
  readonly id: string;
  /** Index of the log entry: a read with this `minIndex` sees what was committed with the event. */
  readonly index: number;
  readonly value: T;
}

/** Options of `listen`. */
export interface ListenOptions {
  /** The `id` of the last event that was handled, or an index of the log; 0 for all that is kept; absent: from now on. */
  readonly after?: string | number | undefined;
  /** Ends the loop with `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** A topic in a list. */
export interface TopicEntry {
  readonly topic: string;
  /** How many events are kept. */
  readonly events: number;
  /** Index of the oldest one that is kept. */
  readonly oldest: number;
  /** Index of the newest one. */
  readonly newest: number;
}

/** Topics of one client. */
export interface Topics {
  /**
   * Publishes a value: a `Uint8Array`, or what JSON can hold. Everybody who listens gets it. In `txn`, `{ topic, notify: value }`
   * does the same if the transaction takes effect.
   *
   * @example
   * await db.notify('orders', { id: 7 });
   */
  notify(topic: string, value: unknown, options?: CallOptions): Promise<{ readonly index: number }>;
  /**
   * Events of a topic in the order of the log, each at least once. The loop goes on over failures of nodes; who was away for so long that
   * events are gone gets `INDEX_GONE`.
   *
   * @example
   * for await (const { id, value } of db.listen<Order>('orders', { after })) await handle(value);
   */
  listen<T = unknown>(topic: string, options?: ListenOptions): AsyncIterableIterator<TopicEvent<T>>;
  /** Topics that have events, by their names, up to 100 unless `limit` says otherwise. */
  topics(options?: ListOptions & ReadOptions): Promise<TopicEntry[]>;
  /**
   * Events of a topic as a member of a group: each goes to one member, at least once. An event is handled when the loop asks for the
   * next one; that of a member that dies, throws or leaves the loop goes to another one.
   *
   * @example
   * for await (const { value } of db.consume<Order>('orders', 'shipping')) await handle(value);
   */
  consume<T = unknown>(
    topic: string,
    group: string,
    options?: ConsumeOptions,
  ): AsyncIterableIterator<GroupEvent<T>>;
  /** Groups, by `topic/group`, up to 100 unless `limit` says otherwise. */
  groups(options?: ListOptions & ReadOptions): Promise<GroupEntry[]>;
  /** Forgets a group and where it was; false when there is none. */
  deleteGroup(topic: string, group: string, options?: CallOptions): Promise<boolean>;
}

/** A page of events, as `EVENTS` answers it. */
export type Page = readonly (readonly unknown[])[];

/** See `Topics`. */
export function createTopics(
  calls: ModuleCalls,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
): Topics {
  const { read, write, list } = calls;
  const groups = () => latePart('consume', () => import('./consume.ts'));
  /** Index of the last event of this client: for a listener that begins behind it, that is no news. */
  let minIndex = 0;
  return {
    async notify(topic, value, options) {
      const { index } = await write(publishCall({ topic, notify: value }), options);
      minIndex = Math.max(minIndex, index);
      return { index };
    },
    listen(topic, options = {}) {
      checkOptions('listen', options, ['after', 'signal']);
      const { after, signal } = options;
      const page = (position: string | null, waitMs: number): Promise<Page> =>
        read(
          { operation: EVENTS, params: [topic, position, waitMs] },
          {
            consistency: { maxLagMs: LAG_MS },
            minIndex: position === null ? minIndex : 0,
            timeoutMs: waitMs + PATIENCE_MS,
            signal,
          },
        );
      const from = after === undefined ? null : String(after);
      // Asked at once: what is published from here on counts, whenever the loop begins.
      const first = page(from, 0);
      first.catch(() => {});
      return (async function* () {
        const { follow } = await latePart('listen', () => import('./listen.ts'));
        yield* follow({ page, clock, signal, readContent }, from, first);
      })();
    },
    async *consume(topic, group, options) {
      checkOptions('consume', options, ['after', 'ttlMs', 'maxHoldMs', 'signal']);
      const client = { calls, clock, readContent, ACK, QuorliteError };
      yield* (await groups()).consume(client, topic, group, options);
    },
    groups: async (options) => (await groups()).listGroups(calls, options),
    deleteGroup: async (...given) => (await groups()).deleteGroup(calls, ...given),
    topics: async (options) =>
      (await list(LIST, [], { ...options, integers: 'auto' })).map(
        ([topic, events, oldest, newest]) => ({ topic, events, oldest, newest }) as TopicEntry,
      ),
  };
}
