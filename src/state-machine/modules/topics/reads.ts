/** Reads topics in result pages: listener positions, event lookup and gap detection. */

import { badRequest, QuorliteError } from '../../../util/error.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import { textIn } from '../arguments.ts';
import type { Operate } from '../contract.ts';
import { eventKey, headKey, type TopicEvent, type TopicHead, type TopicRecord } from './records.ts';

/** In UTF-16 code units. */
const MAX_TOPIC_LENGTH = 512;
const PAGE_EVENTS = 1000;
/** Maximum total length of a page's events. A page always has at least one. */
export const PAGE_LENGTH: number = 1024 * 1024;

export type Records = Parameters<ReturnType<Operate<TopicRecord>>>[0];

/**
 * A listener's position: after `part` events of entry `index`, or after all of them for `Infinity`. In topics and in the
 * change feed, an entry's `index` includes the offset of its database (`wire/modules/positions.ts`).
 */
export interface EventPosition {
  readonly index: LogIndex;
  readonly part: number;
}

/**
 * Parses `12`, or `12.3` for the position after the third event of entry 12. Throws `BAD_REQUEST`.
 */
export function positionIn(after: BoundValue): EventPosition | null {
  if (after === null) return null;
  const [, index, part] = /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(String(after)) ?? [];
  if (typeof after !== 'string' || index === undefined) {
    throw badRequest('after is the id of an event, or an index of the log');
  }
  return { index: Number(index), part: part === undefined ? Infinity : Number(part) };
}

/**
 * The events after a position, with their ids. Throws `INDEX_GONE` if some are no longer retained.
 */
export function pageAfter(records: Records, topic: string, from: EventPosition): SqlValue[][] {
  const head = headOf(records, topic);
  // Fast path: a listener that is up to date makes this call once per delivery.
  if (head !== undefined && !isAfter(head, from)) return [];
  let number = firstAfter(records, topic, from);
  let event = eventOf(records, topic, number);
  if (hasMissed(records, topic, from, event)) throw missed(topic, from, event);
  const rows: SqlValue[][] = [];
  for (let length = 0; event !== undefined;) {
    length += event.value.length;
    if (rows.length === PAGE_EVENTS || (rows.length > 0 && length > PAGE_LENGTH)) break;
    const next = eventOf(records, topic, ++number);
    rows.push(rowOf(event, next));
    event = next;
  }
  return rows;
}

/** An event's id and value. The id of an entry's last event is the entry's index alone. */
export function rowOf(
  { index, part, value }: TopicEvent,
  next: TopicEvent | undefined,
): [string, SqlValue] {
  const id = next?.index === index ? `${index}.${part}` : String(index);
  return [id, value instanceof Uint8Array ? value.slice() : value];
}

/** Number of the first retained event after a position, or of the next event to be published. */
export function firstAfter(
  records: Pick<Records, 'get'>,
  topic: string,
  from: EventPosition,
): number {
  return firstOf(headOf(records, topic)?.last ?? 0, (number) => {
    const event = eventOf(records, topic, number);
    return event !== undefined && isAfter(event, from);
  });
}

/** Whether events are missing between `from` and `first`, the first retained event after it. */
export function hasMissed(
  records: Records,
  topic: string,
  from: EventPosition,
  first: TopicEvent | undefined,
): boolean {
  const before = first ? previousPosition(first) : (headOf(records, topic) ?? beforeAll(records));
  // Position 0 means the oldest retained event.
  return from.index > 0 && isAfter(before, from);
}

function previousPosition({ index, part, distance }: TopicEvent): EventPosition {
  return distance === 0 ? { index, part: part - 1 } : { index: index - distance, part: Infinity };
}

export function isAfter({ index, part }: EventPosition, from: EventPosition): boolean {
  return index > from.index || (index === from.index && part > from.part);
}

/**
 * Finds the first number in 1..`last` for which the monotonic predicate `holds` is true, or `last +
 * 1`. It gallops back from the end, where most listeners are.
 */
export function firstOf(last: number, holds: (number: number) => boolean): number {
  let [not, first] = [0, last + 1];
  for (let step = 1; not === 0 && first > 1; step *= 2) {
    const number = Math.max(1, first - step);
    if (holds(number)) first = number;
    else not = number;
  }
  while (first - not > 1) {
    const middle = Math.floor((first + not) / 2);
    if (holds(middle)) first = middle;
    else not = middle;
  }
  return first;
}

/** The latest possible position of the last event of a topic that has no records. */
export function beforeAll(records: Records): TopicHead {
  return { last: 0, index: removedIndex(records), part: 0, endsAt: 0 };
}

/** The highest index of any removed topic. */
function removedIndex(records: Records): LogIndex {
  return (records.get('') as LogIndex | undefined) ?? 0;
}

/** Undefined for a topic that has no events. */
export function headOf(records: Pick<Records, 'get'>, topic: string): TopicHead | undefined {
  return records.get(headKey(topic)) as TopicHead | undefined;
}

/** Undefined for an event that is not retained. */
export function eventOf(
  records: Pick<Records, 'get'>,
  topic: string,
  number: number,
): TopicEvent | undefined {
  return records.get(eventKey(topic, number)) as TopicEvent | undefined;
}

/** Throws `BAD_REQUEST`. */
export function topicIn(name: BoundValue | undefined): string {
  return textIn(name, 'the name of a topic', MAX_TOPIC_LENGTH);
}

function missed(
  topic: string,
  { index }: EventPosition,
  oldest: TopicEvent | undefined,
): QuorliteError {
  const kept =
    oldest === undefined ? 'none is kept now' : `the oldest kept has index ${oldest.index}`;
  const what = `events of topic ${JSON.stringify(topic)} behind index ${index} are gone: ${kept}`;
  return new QuorliteError('INDEX_GONE', what, { hint: 'listen after 0 for those that are kept' });
}
