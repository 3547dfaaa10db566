/** The client of pub/sub topics and consumer groups. */

import type { ListOptions } from '../../../wire/module-operation.ts';
import { checkEncoding, type EncodingOptions, readContent } from '../../../wire/modules/content.ts';
import { afterOf, positionArgs } from '../../../wire/modules/positions.ts';
import { EVENTS, LIST, publishCall } from '../../../wire/modules/topics/operations.ts';
import { CALL_OPTIONS, checkOptions, FENCED_OPTIONS } from '../../call-options.ts';
import type { Driver } from '../../driver.ts';
import type { ModuleCalls } from '../../module-calls.ts';
import type { CallOptions, FencingOptions, ReadOptions } from '../../statements.ts';
import { POLL_MARGIN_MS } from '../retry-wait.ts';
import { subscriptionPages } from '../subscription-pages.ts';
import {
  type ConsumeOptions,
  consume,
  deleteGroup,
  type GroupEntry,
  type GroupEvent,
  listGroups,
} from './consume.ts';
import { follow, type TopicEvent } from './listen.ts';

export type { TopicEvent } from './listen.ts';

/** Options for `db.notify`. */
export interface NotifyOptions extends FencingOptions, EncodingOptions {}

/** Options for `db.listen`. */
export interface ListenOptions extends EncodingOptions {
  /** The event `id` or log index to resume after, or 0 for all retained events. Default: only new events. */
  readonly after?: string | number | undefined;
  /** Aborts the iteration with `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** A topic, as listed by `db.topics`. */
export interface TopicEntry {
  /** The topic name. */
  readonly topic: string;
  /** The number of retained events. */
  readonly events: number;
  /** The log index of the oldest retained event. */
  readonly oldest: number;
  /** The log index of the newest event. */
  readonly newest: number;
}

/** The pub/sub API of a client: topics and consumer groups. */
export interface Topics {
  /**
   * Publishes a `Uint8Array`, or a value that the `encoding` supports, to all subscribers of a topic. Returns the log
   * index of the event. To publish atomically with SQL, put `{ topic, notify: value }` in a `txn`.
   *
   * @example
   * await db.notify('orders', { id: 7 });
   */
  notify(
    topic: string,
    value: unknown,
    options?: NotifyOptions,
  ): Promise<{ readonly index: number }>;
  /**
   * Subscribes to a topic. Events arrive in log order, at least once. The iterator reconnects after node failures. It
   * throws `INDEX_GONE` if events after its position have expired. Without `after`, it throws if no node accepts the
   * subscription within 10 s.
   *
   * @example
   * for await (const { id, value } of db.listen<Order>('orders', { after })) await handle(value);
   */
  listen<T = unknown>(topic: string, options?: ListenOptions): AsyncIterableIterator<TopicEvent<T>>;
  /** Lists topics with retained events, ordered by name. Returns up to 100 unless `limit` is set. */
  topics(options?: ListOptions & ReadOptions): Promise<TopicEntry[]>;
  /**
   * Joins a consumer group, and creates it if necessary. Each event is delivered to one consumer of the group, at least
   * once.
   *
   * Requesting the next event acknowledges the current one. If the consumer crashes, throws or leaves the loop before
   * acknowledging, the event is redelivered.
   *
   * @example
   * for await (const { value } of db.consume<Order>('orders', 'shipping')) await handle(value);
   */
  consume<T = unknown>(
    topic: string,
    group: string,
    options?: ConsumeOptions,
  ): AsyncIterableIterator<GroupEvent<T>>;
  /** Lists consumer groups, ordered by `topic/group`. Returns up to 100 unless `limit` is set. */
  groups(options?: ListOptions & ReadOptions): Promise<GroupEntry[]>;
  /** Deletes a consumer group and its position. Returns false if the group does not exist. */
  deleteGroup(topic: string, group: string, options?: CallOptions): Promise<boolean>;
}

const NOTIFY_OPTIONS: readonly string[] = ['encoding', ...FENCED_OPTIONS];

/** Returns the decoder for the events of one subscription. Throws `BAD_REQUEST`. */
function readerFor({ encoding }: EncodingOptions = {}): <T>(content: string | Uint8Array) => T {
  checkEncoding(encoding);
  return (content) => readContent(content, encoding);
}

/**
 * `published` has the log index of this client's last event. A later subscription must start after it, even on a lagging
 * node.
 */
export function createTopics(
  calls: ModuleCalls,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
  published: { index: number },
): Topics {
  const { write, list } = calls;
  return {
    async notify(topic, value, options) {
      checkOptions('notify', options, NOTIFY_OPTIONS);
      const { index } = await write(
        publishCall({ topic, notify: value, encoding: options?.encoding }),
        options,
      );
      published.index = Math.max(published.index, index);
      return { index };
    },
    listen(topic, options = {}) {
      checkOptions('listen', options, ['after', 'encoding', 'signal']);
      const { after, signal } = options;
      const readContent = readerFor(options);
      const from = afterOf(after);
      const page = subscriptionPages(calls, from, {
        hasEvents: (rows) => rows.some(([, value]) => value !== null),
        read({ read }, at, waitMs, consistency) {
          const [position, ...kind] = positionArgs(at);
          return read(
            { operation: EVENTS, params: [topic, position, waitMs, ...kind] },
            {
              consistency,
              minIndex: position === null ? published.index : 0,
              timeoutMs: waitMs + POLL_MARGIN_MS,
              signal,
            },
          );
        },
      });
      // Requested immediately, so that the subscription starts at this call even if the loop begins
      // later.
      const first = page(from, 0);
      first.catch(() => {});
      return follow({ page, clock, signal, readContent }, from, first);
    },
    async *consume(topic, group, options) {
      checkOptions('consume', options, ['after', 'ttlMs', 'maxHoldMs', 'encoding', 'signal']);
      yield* consume(
        { calls: calls.pinned(), clock, readContent: readerFor(options) },
        topic,
        group,
        options,
      );
    },
    groups: (options) => listGroups(calls, options),
    async deleteGroup(topic, group, options) {
      checkOptions('deleteGroup', options, CALL_OPTIONS);
      return deleteGroup(calls, topic, group, options);
    },
    topics: async (options) =>
      (await list(LIST, [], { ...options, integers: 'auto' })).map(
        ([topic, events, oldest, newest]) => ({ topic, events, oldest, newest }) as TopicEntry,
      ),
  };
}
