/** Where a listener of a topic is, how many events it gets at a time, and when it is told that it missed some. */
import type { Operate } from '../../state-machine/module.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { BoundValue, SqlValue } from '../../wire/value.ts';
import { textIn } from '../arguments.ts';
import { eventKey, headKey, type TopicEvent, type TopicHead, type TopicRecord } from './order.ts';

/** Longest name, UTF-16 units. */
const MAX_TOPIC_LENGTH = 512;
/** Most events that a listener gets at once. */
const PAGE_EVENTS = 1000;
/** Most of their length; one is always among them. */
export const PAGE_LENGTH: number = 1024 * 1024;

/** What operations of topics see. */
export type Records = Parameters<ReturnType<Operate<TopicRecord>>>[0];

/** Where a listener is: behind so many events of an entry, `Infinity` for all. */
export interface Position {
  readonly index: LogIndex;
  readonly part: number;
}

/** Reads `12`, or `12.3` for one who has had the first three events of entry 12; null for none. Throws `BAD_REQUEST`. */
export function positionIn(after: BoundValue): Position | null {
  if (after === null) return null;
  const [, index, part] = /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(String(after)) ?? [];
  if (typeof after !== 'string' || index === undefined) {
    throw badRequest('after is the id of an event, or an index of the log');
  }
  return { index: Number(index), part: part === undefined ? Infinity : Number(part) };
}

/** The events behind a position, with their ids. Throws `INDEX_GONE` when some of them are not kept any more. */
export function pageBehind(records: Records, topic: string, from: Position): SqlValue[][] {
  const head = headOf(records, topic);
  // Who has had everything asks once for each delivery.
  if (head !== undefined && !isBehind(head, from)) return [];
  let number = firstBehind(records, topic, from);
  let event = eventOf(records, topic, number);
  if (hasMissed(records, topic, from, event)) throw missed(topic, from, event);
  const rows: SqlValue[][] = [];
  for (let length = 0; event !== undefined; ) {
    length += event.value.length;
    if (rows.length === PAGE_EVENTS || (rows.length > 0 && length > PAGE_LENGTH)) break;
    const next = eventOf(records, topic, ++number);
    rows.push(rowOf(event, next));
    event = next;
  }
  return rows;
}

/** Id and value of an event. The last one of an entry stands for the whole of it. */
export function rowOf(
  { index, part, value }: TopicEvent,
  next: TopicEvent | undefined,
): [string, SqlValue] {
  const id = next?.index === index ? `${index}.${part}` : String(index);
  return [id, value instanceof Uint8Array ? value.slice() : value];
}

/** Number of the first event that is kept behind a position; where there is none, of the next one to come. */
export function firstBehind(records: Records, topic: string, from: Position): number {
  return firstOf(headOf(records, topic)?.last ?? 0, (number) => {
    const event = eventOf(records, topic, number);
    return event !== undefined && isBehind(event, from);
  });
}

/** Whether events are gone between a position and the `first` one that is kept behind it. */
export function hasMissed(
  records: Records,
  topic: string,
  from: Position,
  first: TopicEvent | undefined,
): boolean {
  const before = first ? beforeThat(first) : (headOf(records, topic) ?? beforeAll(records));
  // Nobody has seen anything at 0: there it begins with what is kept.
  return from.index > 0 && isBehind(before, from);
}

/** Where the event before another one stood: the last one of its entry, if that is an earlier one. */
function beforeThat({ index, part, distance }: TopicEvent): Position {
  return distance === 0 ? { index, part: part - 1 } : { index: index - distance, part: Infinity };
}

/** Whether one position comes later than another. */
export function isBehind({ index, part }: Position, from: Position): boolean {
  return index > from.index || (index === from.index && part > from.part);
}

/** The first of the numbers up to `last` that `holds`, as all behind it do; `last + 1` for none. Listeners mostly wait for the last ones. */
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

/** Where the last event of a topic may have stood that nothing is kept of. */
export function beforeAll(records: Records): TopicHead {
  return { last: 0, index: goneOf(records), part: 0, endsAt: 0 };
}

/** The last index of all topics that went. */
function goneOf(records: Records): LogIndex {
  return (records.get('') as LogIndex | undefined) ?? 0;
}

/** Undefined for a topic that has no events. */
export function headOf(records: Records, topic: string): TopicHead | undefined {
  return records.get(headKey(topic)) as TopicHead | undefined;
}

/** Undefined for an event that is not kept. */
export function eventOf(records: Records, topic: string, number: number): TopicEvent | undefined {
  return records.get(eventKey(topic, number)) as TopicEvent | undefined;
}

/** Throws `BAD_REQUEST`. */
export function topicIn(name: BoundValue | undefined): string {
  return textIn(name, 'the name of a topic', MAX_TOPIC_LENGTH);
}

function missed(topic: string, { index }: Position, oldest: TopicEvent | undefined): QuorliteError {
  const kept =
    oldest === undefined ? 'none is kept now' : `the oldest kept has index ${oldest.index}`;
  const what = `events of topic ${JSON.stringify(topic)} behind index ${index} are gone: ${kept}`;
  return new QuorliteError('INDEX_GONE', what, { hint: 'listen after 0 for those that are kept' });
}
