/**
 * Which events go first when topics hold too many: the oldest one of the topic that has most, so that a busy topic takes nothing from
 * the others. A topic goes with its last event.
 */
import { DueHeap, type Place } from '../../state-machine/due-heap.ts';
import type { RecordOrder } from '../../state-machine/module-records.ts';
import type { ClusterSettings } from '../../state-machine/settings.ts';
import { must } from '../../wire/assert.ts';
import type { LogIndex } from '../../wire/entry.ts';

/** An event. Never changed in place. */
export interface TopicEvent {
  readonly value: string | Uint8Array;
  /** Of its log entry. */
  readonly index: LogIndex;
  /** Position among the events that this entry has for the topic, from 1 on. */
  readonly part: number;
  /** How many entries before stands the event before it, or one that may have been: 0 for another one of the same entry. */
  readonly distance: number;
  /** Replicated milliseconds. */
  readonly endsAt: number;
}

/** The last event of a topic, gone or not. Never changed in place. */
export interface TopicHead {
  /** Events are numbered from 1 on. */
  readonly last: number;
  readonly index: LogIndex;
  readonly part: number;
  readonly endsAt: number;
}

/** An event that was handed to a member of a group, and is not acknowledged. Never changed in place. */
export interface Claim {
  /** Number and index of the event: numbers begin anew when a topic went. */
  readonly number: number;
  readonly index: LogIndex;
  /** How often it was handed out. */
  readonly attempt: number;
  /** Index of the entry that handed it out last; 0 after it was given back. */
  readonly takenAt: LogIndex;
  /** When it is due again, replicated milliseconds; `Infinity` once it is. */
  readonly endsAt: number;
}

/** A group, of which one member gets each event. Never changed in place. */
export interface TopicGroup {
  /** Position behind the last event that was handed out. */
  readonly after: string;
  /** How often it found that events went before they were handled. */
  readonly gaps: number;
  /** Oldest first. */
  readonly claims: readonly Claim[];
}

/** Events stand below `eventKey`, heads below `headKey`; below '' the last index of all topics that went. Groups, and their number, are never evicted. */
export type TopicRecord = TopicEvent | TopicHead | TopicGroup | number;

/** Whether a record is that of a group. */
export function isGroup(record: TopicRecord): record is TopicGroup {
  return typeof record !== 'number' && 'claims' in record;
}

const HEAD = 't';
const EVENT = 'e';
/** Numbers have so many digits, so that keys are in the order of events. */
const DIGITS = 16;

/** Key of the record of a topic. */
export function headKey(topic: string): string {
  return HEAD + topic;
}

/** Key of the record of an event. */
export function eventKey(topic: string, number: number): string {
  return EVENT + String(number).padStart(DIGITS, '0') + topic;
}

/** The number in the key of an event. */
export function numberOfEvent(key: string): number {
  return Number(key.slice(EVENT.length, EVENT.length + DIGITS));
}

/** What is kept of a topic. */
interface Kept {
  readonly topic: string;
  head: TopicHead | null;
  /** Number of the oldest event. */
  first: number;
  events: number;
  bytes: number;
  byEvents: Place<string>;
  byBytes: Place<string>;
}

/** See the file's comment. */
export class TopicOrder implements RecordOrder<TopicRecord> {
  readonly #topics = new Map<string, Kept>();
  /** The topic that has most stands first, before it those that have nothing left. */
  readonly #byEvents = new DueHeap<string>();
  readonly #byBytes = new DueHeap<string>();
  #gone: LogIndex = 0;
  #events = 0;
  #bytes = 0;
  #evictions = 0;

  added(key: string, record: TopicRecord, bytes: number): void {
    if (key === '') this.#gone = record as LogIndex;
    if (typeof record === 'number' || isGroup(record)) return;
    if ('last' in record) this.#keptOf(key.slice(HEAD.length)).head = record;
    else this.#count(key, 1, bytes);
  }

  removed(key: string, record: TopicRecord, bytes: number): void {
    if (typeof record === 'number' || isGroup(record)) return;
    if ('last' in record) {
      const kept = this.#keptOf(key.slice(HEAD.length));
      kept.head = null;
      if (kept.events === 0) this.#forget(kept);
    } else this.#count(key, -1, -bytes);
  }

  #count(key: string, events: 1 | -1, bytes: number): void {
    const number = numberOfEvent(key);
    const kept = this.#keptOf(key.slice(EVENT.length + DIGITS));
    // The oldest one goes first.
    if (events < 0) kept.first = number + 1;
    else if (kept.events === 0 || number < kept.first) kept.first = number;
    kept.events += events;
    kept.bytes += bytes;
    this.#events += events;
    this.#bytes += bytes;
    this.#arrange(kept);
  }

  #keptOf(topic: string): Kept {
    const known = this.#topics.get(topic);
    if (known !== undefined) return known;
    const byEvents = this.#byEvents.add(topic, Number.NEGATIVE_INFINITY);
    const byBytes = this.#byBytes.add(topic, 0);
    const kept: Kept = { topic, head: null, first: 0, events: 0, bytes: 0, byEvents, byBytes };
    this.#topics.set(topic, kept);
    return kept;
  }

  #arrange(kept: Kept): void {
    const { topic, events, bytes } = kept;
    this.#byEvents.remove(kept.byEvents);
    this.#byBytes.remove(kept.byBytes);
    kept.byEvents = this.#byEvents.add(topic, events === 0 ? Number.NEGATIVE_INFINITY : -events);
    kept.byBytes = this.#byBytes.add(topic, -bytes);
  }

  #forget({ topic, byEvents, byBytes }: Kept): void {
    this.#byEvents.remove(byEvents);
    this.#byBytes.remove(byBytes);
    this.#topics.delete(topic);
  }

  rank(): number {
    return 0;
  }

  surplus({ topicEvents, topicBytes }: ClusterSettings): string | undefined {
    const most = this.#byEvents.first;
    if (most === undefined) return undefined;
    if (most.at === Number.NEGATIVE_INFINITY) return headKey(most.key);
    if (this.#events > topicEvents) return this.#oldestOf(most);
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
    return ['', Math.max(index, this.#gone)];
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
