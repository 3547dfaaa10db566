/**
 * The record types of topics, and their eviction order. The oldest event of the largest topic is
 * evicted first, so that a busy topic does not displace the others. A topic is removed with its
 * last event.
 */

import { must } from '../../../util/assert.ts';
import { DueHeap, type Place } from '../../../util/due-heap.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { ClusterSettings } from '../../settings/settings.ts';
import type { RecordOrder } from '../records.ts';

/** Immutable. */
export interface TopicEvent {
  readonly value: string | Uint8Array;
  /** Index of the log entry that published it. */
  readonly index: LogIndex;
  /** Position among that entry's events for the topic, from 1. */
  readonly part: number;
  /**
   * Distance in log entries to the previous event, or to the latest one possible. 0 within the same
   * entry.
   */
  readonly distance: number;
  /** Expiry time on the replicated clock. */
  readonly endsAt: number;
}

/** The position of a topic's last event, whether retained or not. Immutable. */
export interface TopicHead {
  /** Number of the last event. Numbers start at 1. */
  readonly last: number;
  readonly index: LogIndex;
  readonly part: number;
  readonly endsAt: number;
}

/** A delivered, unacknowledged event of a consumer group. Immutable. */
export interface Claim {
  /**
   * The number alone does not identify the event, because numbers restart when a topic is removed.
   */
  readonly number: number;
  readonly index: LogIndex;
  /** Number of deliveries. */
  readonly attempt: number;
  /** Index of the entry that last delivered it, or 0 after it was released. */
  readonly takenAt: LogIndex;
  /** Redelivery time on the replicated clock, or `Infinity` once it is due. */
  readonly endsAt: number;
}

/** A consumer group. Each event goes to one of its consumers. Immutable. */
export interface TopicGroup {
  /** Position of the last delivered event. */
  readonly after: string;
  /** Number of times that events expired unhandled. */
  readonly gaps: number;
  /** Oldest first. */
  readonly claims: readonly Claim[];
}

/**
 * Events are stored under `eventKey` and heads under `headKey`. The key '' holds the highest index
 * of any removed topic. Groups and their count are never evicted.
 */
export type TopicRecord = TopicEvent | TopicHead | TopicGroup | number;

export function isGroup(record: TopicRecord): record is TopicGroup {
  return typeof record !== 'number' && 'claims' in record;
}

const HEAD = 't';
const EVENT = 'e';
/** Numbers are zero-padded, so that keys sort in event order. */
const DIGITS = 16;

export function headKey(topic: string): string {
  return HEAD + topic;
}

export function eventKey(topic: string, number: number): string {
  return EVENT + String(number).padStart(DIGITS, '0') + topic;
}

export function numberOfEvent(key: string): number {
  return Number(key.slice(EVENT.length, EVENT.length + DIGITS));
}

interface TopicUsage {
  readonly topic: string;
  head: TopicHead | null;
  /** Number of the oldest event. */
  first: number;
  events: number;
  bytes: number;
  byEvents: Place<string>;
  byBytes: Place<string>;
}

export class TopicOrder implements RecordOrder<TopicRecord> {
  /** The keys of the consumer groups, for metrics. */
  readonly groups: Set<string> = new Set();
  readonly #topics = new Map<string, TopicUsage>();
  /** Largest topic first. In `#byEvents`, empty topics precede all others. */
  readonly #byEvents = new DueHeap<string>();
  readonly #byBytes = new DueHeap<string>();
  #removedIndex: LogIndex = 0;
  #events = 0;
  #bytes = 0;
  #evictions = 0;

  added(key: string, record: TopicRecord, bytes: number): void {
    if (key === '') this.#removedIndex = record as LogIndex;
    if (typeof record === 'number') return;
    if (isGroup(record)) this.groups.add(key);
    else if ('last' in record) this.#usageOf(key.slice(HEAD.length)).head = record;
    else this.#count(key, 1, bytes);
  }

  removed(key: string, record: TopicRecord, bytes: number): void {
    if (typeof record === 'number') return;
    if (isGroup(record)) this.groups.delete(key);
    else if ('last' in record) {
      const usage = this.#usageOf(key.slice(HEAD.length));
      usage.head = null;
      if (usage.events === 0) this.#forget(usage);
    } else this.#count(key, -1, -bytes);
  }

  #count(key: string, events: 1 | -1, bytes: number): void {
    const number = numberOfEvent(key);
    const usage = this.#usageOf(key.slice(EVENT.length + DIGITS));
    // Events are removed oldest first.
    if (events < 0) usage.first = number + 1;
    else if (usage.events === 0 || number < usage.first) usage.first = number;
    usage.events += events;
    usage.bytes += bytes;
    this.#events += events;
    this.#bytes += bytes;
    this.#arrange(usage);
  }

  #usageOf(topic: string): TopicUsage {
    const known = this.#topics.get(topic);
    if (known !== undefined) return known;
    const byEvents = this.#byEvents.add(topic, Number.NEGATIVE_INFINITY);
    const byBytes = this.#byBytes.add(topic, 0);
    const usage: TopicUsage = {
      topic,
      head: null,
      first: 0,
      events: 0,
      bytes: 0,
      byEvents,
      byBytes,
    };
    this.#topics.set(topic, usage);
    return usage;
  }

  #arrange(usage: TopicUsage): void {
    const { topic, events, bytes } = usage;
    this.#byEvents.remove(usage.byEvents);
    this.#byBytes.remove(usage.byBytes);
    usage.byEvents = this.#byEvents.add(topic, events === 0 ? Number.NEGATIVE_INFINITY : -events);
    usage.byBytes = this.#byBytes.add(topic, -bytes);
  }

  #forget({ topic, byEvents, byBytes }: TopicUsage): void {
    this.#byEvents.remove(byEvents);
    this.#byBytes.remove(byBytes);
    this.#topics.delete(topic);
  }

  rank(): number {
    return 0;
  }

  nextEviction({ topicEvents, topicBytes }: ClusterSettings): string | undefined {
    const largest = this.#byEvents.first;
    if (largest === undefined) return undefined;
    if (largest.at === Number.NEGATIVE_INFINITY) return headKey(largest.key);
    if (this.#events > topicEvents) return this.#oldestOf(largest);
    return this.#bytes > topicBytes ? this.#oldestOf(must(this.#byBytes.first)) : undefined;
  }

  #oldestOf({ key }: Place<string>): string {
    return eventKey(key, must(this.#topics.get(key)).first);
  }

  evicted(key: string): readonly [string, TopicRecord] | undefined {
    if (key.startsWith(EVENT)) {
      this.#evictions++;
      return undefined;
    }
    const { index } = must(this.#topics.get(key.slice(HEAD.length))?.head);
    return ['', Math.max(index, this.#removedIndex)];
  }

  stats(): { readonly [name: string]: number } {
    return {
      topics: this.#topics.size,
      topic_events: this.#events,
      topic_bytes: this.#bytes,
      topic_evictions_total: this.#evictions,
    };
  }
}
