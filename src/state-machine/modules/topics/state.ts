/**
 * Topics in the state machine: publishing, reading and retention. `reads.ts` finds events, and
 * `groups.ts` has the consumer groups.
 */

import { badRequest } from '../../../util/error.ts';
import type { ByteReader } from '../../../wire/bytes.ts';
import { logIndexOf } from '../../../wire/modules/positions.ts';
import { EVENTS, LIST, PUBLISH } from '../../../wire/modules/topics/operations.ts';
import { readValue, type SqlValue, writeValue } from '../../../wire/value.ts';
import { positionAt, resolvePosition, seriesValues, withSeries } from '../../history/numbering.ts';
import type { ClusterSettings } from '../../settings/settings.ts';
import { requireFormat } from '../../state-module.ts';
import { listIn, refuseLarge, waitIn } from '../arguments.ts';
import { type ModuleResult, type Operate, type RecordModule, rowsResult } from '../contract.ts';
import { GROUP_OPERATE, groupAt, groupEndsAt, readGroup, writeGroup } from './groups.ts';
import { beforeAll, eventOf, firstOf, headOf, pageAfter, positionIn, topicIn } from './reads.ts';
import {
  eventKey,
  headKey,
  isGroup,
  type TopicHead,
  TopicOrder,
  type TopicRecord,
} from './records.ts';

const TOPIC_VERSION = 1;
const Kind = { event: 0, head: 1, number: 2, group: 3 } as const;

const EVENT_COLUMNS: ModuleResult['columns'] = [
  { name: 'id', decltype: 'TEXT' },
  { name: 'value', decltype: null },
];

const LIST_COLUMNS: ModuleResult['columns'] = [
  { name: 'topic', decltype: 'TEXT' },
  { name: 'events', decltype: 'INTEGER' },
  { name: 'oldest', decltype: 'INTEGER' },
  { name: 'newest', decltype: 'INTEGER' },
];

export function maxEventBytes({ valueBytes, topicBytes }: ClusterSettings): number {
  return Math.min(valueBytes, topicBytes / 2);
}

const publish: Operate<TopicRecord> = ([name, value]) => {
  const topic = topicIn(name);
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) {
    throw badRequest('an event is bytes or a text of JSON');
  }
  return (records, at) => {
    const { topicMs } = at.settings;
    const index = positionAt(at);
    refuseLarge(value, maxEventBytes(at.settings), 'a topic', 'topicBytes');
    const before = headOf(records, topic) ?? beforeAll(records);
    const distance = index - before.index;
    const part = distance === 0 ? before.part + 1 : 1;
    // Events must expire in order, even after `topicMs` was reduced.
    const endsAt = Math.max(at.elapsed + topicMs, before.endsAt);
    const last = before.last + 1;
    records.set(headKey(topic), { last, index, part, endsAt });
    records.set(eventKey(topic, last), { value, index, part, distance, endsAt });
    return { rowsAffected: 1, lastInsertRowid: 0 };
  };
};

const events: Operate<TopicRecord> = ([name, asked = null, given, kind]) => {
  const topic = topicIn(name);
  positionIn(asked);
  const waitMs = waitIn(given);
  return (records, at) => {
    const index = positionAt(at);
    const after = asked === null ? null : resolvePosition(asked as string, kind, at);
    const from = positionIn(after);
    const rows = from === null ? [] : pageAfter(records, topic, from);
    const waits = rows.length === 0 && from !== null && waitMs > 0;
    // A lagging replica must not move a listener backwards.
    if (rows.length === 0)
      rows.push([from === null || from.index < index ? String(index) : after, null]);
    return {
      ...withSeries(rowsResult(EVENT_COLUMNS, rows), at),
      waitMs: waits ? waitMs : undefined,
      waitsFor: headKey(topic),
    };
  };
};

const list: Operate<TopicRecord> = (args) => {
  const [prefix, after, limit] = listIn(args);
  return (records, { elapsed, numbering }) => {
    const series = seriesValues(numbering);
    const found = records.list(headKey(prefix), headKey(after), limit, elapsed);
    const rows = found.map(([key, record]): SqlValue[] => {
      const topic = key.slice(headKey('').length);
      const { last, index } = record as TopicHead;
      const first = firstOf(last, (number) => eventOf(records, topic, number) !== undefined);
      const oldest = eventOf(records, topic, first)?.index ?? null;
      return [
        topic,
        last - first + 1,
        oldest && logIndexOf(oldest, series),
        logIndexOf(index, series),
      ];
    });
    return rowsResult(LIST_COLUMNS, rows);
  };
};

export const topics: RecordModule<TopicRecord> = {
  section: 'topics',
  order: () => new TopicOrder(),
  write(out, record) {
    out.u8(TOPIC_VERSION);
    if (typeof record === 'number') {
      out.u8(Kind.number);
      out.uint(record);
      return;
    }
    if (isGroup(record)) {
      out.u8(Kind.group);
      writeGroup(out, record);
      return;
    }
    out.u8('last' in record ? Kind.head : Kind.event);
    out.uint(record.index);
    out.uint(record.part);
    out.f64(record.endsAt);
    if ('last' in record) out.uint(record.last);
    else {
      out.uint(record.distance);
      writeValue(out, record.value);
    }
  },
  read: readRecord,
  endsAt(record) {
    if (isGroup(record)) return groupEndsAt(record);
    return typeof record === 'number' || 'last' in record ? Infinity : record.endsAt;
  },
  successor: (record, now) => (isGroup(record) ? groupAt(record, now) : undefined),
  operations: {
    [PUBLISH.name]: publish,
    [EVENTS.name]: events,
    [LIST.name]: list,
    ...GROUP_OPERATE,
  },
};

function readRecord(input: ByteReader): TopicRecord {
  requireFormat(input.u8(), TOPIC_VERSION, 'a topic');
  const kind = input.u8();
  if (kind === Kind.number) return input.uint();
  if (kind === Kind.group) return readGroup(input);
  const common = { index: input.uint(), part: input.uint(), endsAt: input.f64() };
  if (kind === Kind.head) return { ...common, last: input.uint() };
  return { ...common, distance: input.uint(), value: readValue(input) as string | Uint8Array };
}
