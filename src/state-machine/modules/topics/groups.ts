/**
 * Consumer groups in the state machine. The cluster tracks leased claims, not consumers: each
 * `TAKE` gets the oldest unclaimed events, and an event is redelivered when its lease expires.
 */

import { badRequest, QuorliteError } from '../../../util/error.ts';
import { type ByteReader, type ByteWriter, readCounted } from '../../../wire/bytes.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import {
  DEFER,
  GROUPS,
  TAKE,
  UNGROUP,
  WORK,
} from '../../../wire/modules/topics/group-operations.ts';
import { ACK } from '../../../wire/modules/topics/operations.ts';
import * as Since from '../../../wire/since.ts';
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import { positionAt, resolvePosition, withSeries } from '../../history/numbering.ts';
import { integerIn, listIn, MAX_LEASE_MS, textIn, waitIn } from '../arguments.ts';
import type { ModuleResult, Operate, RecordModule } from '../contract.ts';
import type { ModuleRecords } from '../records.ts';
import {
  eventOf,
  firstAfter,
  hasMissed,
  headOf,
  isAfter,
  PAGE_LENGTH,
  positionIn,
  type Records,
  rowOf,
  topicIn,
} from './reads.ts';
import type { Claim, TopicGroup, TopicOrder, TopicRecord } from './records.ts';

/** Across all topics of a database. */
const MAX_GROUPS = 10_000;
/** From feature level 5, a database has one group for each `bytes` of its `topicBytes`, but at least `least`. */
const GROUP_SHARE = { bytes: 6 * 1024, least: 100 } as const;
/** Unacknowledged events per group. Newer events wait. */
const MAX_CLAIMS = 1000;
/** In UTF-16 code units. */
const MAX_GROUP_LENGTH = 128;
/**
 * A group's key is this prefix plus `topic/group`. The number of groups is stored under `COUNT`.
 */
const GROUP = 'g';
const COUNT = 'n';
/** The `endsAt` of a claim that is due for redelivery. */
const DUE = Number.POSITIVE_INFINITY;

const TAKE_COLUMNS = ['id', 'value', 'attempt', 'receipt'];
const LIST_COLUMNS = ['topic', 'group', 'waiting', 'taken', 'gaps'];

const take: Operate<TopicRecord> = (args, level) => {
  const [topic, key] = namesIn(args);
  const ttlMs = integerIn(args[2], 'ttlMs', 1, MAX_LEASE_MS);
  const limit = integerIn(args[3] ?? 1, 'limit', 1, MAX_CLAIMS);
  const after = args[4] ?? '0';
  positionIn(after);
  return (records, at) => {
    const most = maxGroups(at.settings.topicBytes, level);
    const group =
      groupOf(records, key) ??
      createGroup(records, resolvePosition(after as string, args[5], at), most);
    const afterGap = skipGap(records, topic, group);
    if (afterGap !== null) {
      records.set(key, afterGap);
      const what = `events went before group ${quoted(key)} had handled them: it goes on with those that are kept`;
      return result(0, TAKE_COLUMNS, [[null, what, null, null]]);
    }
    const [next, rows] = claimEvents(
      records,
      topic,
      group,
      limit,
      positionAt(at),
      at.elapsed + ttlMs,
    );
    records.set(key, next);
    return withSeries(result(rows.length, TAKE_COLUMNS, rows), at);
  };
};

const ack: Operate<TopicRecord> = (args) => {
  const [, key] = namesIn(args);
  const matches = receiptIn(args[2]);
  return (records, { strict }) => {
    const was = replaceClaim(records, key, matches, () => []);
    if (!was && strict) throw lost(key);
    return result(Number(was));
  };
};

const defer: Operate<TopicRecord> = (args) => {
  const [, key] = namesIn(args);
  const matches = receiptIn(args[2]);
  const givesBack = args[4] === 1;
  const ms = integerIn(args[3], givesBack ? 'delayMs' : 'ttlMs', 0, MAX_LEASE_MS);
  return (records, { elapsed }) => {
    const endsAt = ms === 0 ? DUE : elapsed + ms;
    const deferred = (claim: Claim): Claim[] => [
      { ...claim, endsAt, takenAt: givesBack ? 0 : claim.takenAt },
    ];
    if (!replaceClaim(records, key, matches, deferred)) throw lost(key);
    return result(1);
  };
};

const work: Operate<TopicRecord> = (args) => {
  const [topic, key] = namesIn(args);
  const waitMs = waitIn(args[2]);
  return (records) => {
    const isOver = (): boolean => hasWork(records, topic, groupOf(records, key));
    return isOver() ? result(0) : { ...result(0), waitMs, isOver };
  };
};

const list: Operate<TopicRecord> = (args) => {
  const [prefix, after, limit] = listIn(args);
  return (records, { elapsed }) => {
    const groups = records.list(GROUP + prefix, GROUP + after, limit, elapsed);
    return result(
      0,
      LIST_COLUMNS,
      groups.map(([key, group]) => entryOf(records, key, group as TopicGroup)),
    );
  };
};

const ungroup: Operate<TopicRecord> = (args) => {
  const [, key] = namesIn(args);
  return (records) => {
    if (groupOf(records, key) === undefined) return result(0);
    records.set(key, null);
    records.set(COUNT, (records.get(COUNT) as number) - 1 || null);
    return result(1);
  };
};

export const GROUP_OPERATE: RecordModule<TopicRecord>['operations'] = {
  [TAKE.name]: take,
  [ACK.name]: ack,
  [DEFER.name]: defer,
  [WORK.name]: work,
  [GROUPS.name]: list,
  [UNGROUP.name]: ungroup,
};

function maxGroups(topicBytes: number, level: number): number {
  if (level < Since.boundedNames) return MAX_GROUPS;
  const share = Math.floor(topicBytes / GROUP_SHARE.bytes);
  return Math.min(MAX_GROUPS, Math.max(GROUP_SHARE.least, share));
}

/** Throws `OVERLOADED`. */
function createGroup(records: Records, after: string, most: number): TopicGroup {
  const count = (records.get(COUNT) as number | undefined) ?? 0;
  if (count >= most) {
    const hint =
      most < MAX_GROUPS
        ? 'delete unused groups, or raise topicBytes'
        : 'delete those that nobody uses';
    throw new QuorliteError('OVERLOADED', `topics have ${count} groups and take no more`, {
      retryable: false,
      hint,
    });
  }
  records.set(COUNT, count + 1);
  return { after, gaps: 0, claims: [] };
}

/** Advances the group past events that expired unhandled. Returns null if there is no gap. */
function skipGap(records: Records, topic: string, group: TopicGroup): TopicGroup | null {
  const from = positionIn(group.after)!;
  const missed = hasMissed(
    records,
    topic,
    from,
    eventOf(records, topic, firstAfter(records, topic, from)),
  );
  const claims = group.claims.filter(
    ({ number, index, endsAt }) =>
      endsAt !== DUE || eventOf(records, topic, number)?.index === index,
  );
  if (!missed && claims.length === group.claims.length) return null;
  return { after: missed ? '0' : group.after, gaps: group.gaps + 1, claims };
}

/**
 * Claims events for a consumer, redeliveries first. Returns the updated group and the result rows.
 */
function claimEvents(
  records: Records,
  topic: string,
  group: TopicGroup,
  limit: number,
  takenAt: LogIndex,
  endsAt: number,
): [TopicGroup, SqlValue[][]] {
  const rows: SqlValue[][] = [];
  let length = 0;
  const hasCapacity = (): boolean => rows.length < limit && length < PAGE_LENGTH;
  function claim(number: number, attempt: number): Claim {
    const event = eventOf(records, topic, number)!;
    length += event.value.length;
    rows.push([
      ...rowOf(event, eventOf(records, topic, number + 1)),
      attempt,
      `${number}-${takenAt}`,
    ]);
    return { number, index: event.index, attempt, takenAt, endsAt };
  }
  const claims = group.claims.map((old) =>
    old.endsAt === DUE && hasCapacity() ? claim(old.number, old.attempt + 1) : old,
  );
  let { after } = group;
  const from = positionIn(after)!;
  for (
    let number = firstAfter(records, topic, from);
    hasCapacity() && claims.length < MAX_CLAIMS;
    number++
  ) {
    // Events of the current entry have no ids yet, because more may follow.
    if ((eventOf(records, topic, number)?.index ?? takenAt) === takenAt) {
      if (from.index < takenAt) after = String(takenAt - 1);
      break;
    }
    claims.push(claim(number, 1));
    after = rows.at(-1)![0] as string;
  }
  return [{ ...group, after, claims }, rows];
}

/** Returns false if the group has no such claim. */
function replaceClaim(
  records: Records,
  key: string,
  matches: (claim: Claim) => boolean,
  by: (claim: Claim) => Claim[],
): boolean {
  const group = groupOf(records, key);
  const at = group?.claims.findIndex(matches) ?? -1;
  if (group === undefined || at < 0) return false;
  records.set(key, { ...group, claims: group.claims.toSpliced(at, 1, ...by(group.claims[at]!)) });
  return true;
}

function hasWork(records: Records, topic: string, group: TopicGroup | undefined): boolean {
  if (group === undefined || group.claims.some(({ endsAt }) => endsAt === DUE)) return true;
  const head = headOf(records, topic);
  return (
    head !== undefined &&
    group.claims.length < MAX_CLAIMS &&
    isAfter(head, positionIn(group.after)!)
  );
}

export function topicOfGroup(key: string): string {
  return key.slice(GROUP.length, key.lastIndexOf('/'));
}

function entryOf(records: Records, key: string, { after, claims, gaps }: TopicGroup): SqlValue[] {
  const cut = key.lastIndexOf('/');
  const topic = topicOfGroup(key);
  const fresh = undelivered(records, topic, after);
  const taken = claims.filter(({ takenAt, endsAt }) => takenAt > 0 && endsAt !== DUE).length;
  return [topic, key.slice(cut + 1), fresh + claims.length - taken, taken, gaps];
}

/** For each group, the number of events that no consumer has acknowledged. */
export function backlogs(records: ModuleRecords<TopicRecord>, now: number): number[] {
  const committed = { get: (key: string) => records.committed(key, now) };
  return Array.from((records.order as TopicOrder).groups, (key) => {
    const { after, claims } = committed.get(key) as TopicGroup;
    return undelivered(committed, topicOfGroup(key), after) + claims.length;
  });
}

function undelivered(records: Pick<Records, 'get'>, topic: string, after: string): number {
  return (headOf(records, topic)?.last ?? 0) + 1 - firstAfter(records, topic, positionIn(after)!);
}

function groupOf(records: Records, key: string): TopicGroup | undefined {
  return records.get(key) as TopicGroup | undefined;
}

function result(rowsAffected: number, names: string[] = [], rows: SqlValue[][] = []): ModuleResult {
  const columns = names.map((name) => ({ name, decltype: null }));
  return { rowsAffected, lastInsertRowid: 0, columns, rows };
}

/** Returns the topic and the group's key. Throws `BAD_REQUEST`. */
function namesIn(args: readonly BoundValue[]): [string, string] {
  const topic = topicIn(args[0]);
  const group = textIn(args[1], 'the name of a group', MAX_GROUP_LENGTH);
  if (group.includes('/')) throw badRequest('the name of a group has no slash');
  return [topic, `${GROUP}${topic}/${group}`];
}

/** Returns a predicate that matches the receipt's claim. Throws `BAD_REQUEST`. */
function receiptIn(given: BoundValue | undefined): (claim: Claim) => boolean {
  const match = typeof given === 'string' && /^(\d{1,15})-([1-9]\d{0,14})$/.exec(given);
  if (!match) throw badRequest('a receipt is the text that came with an event of a group');
  const [, number, takenAt] = match.map(Number);
  return (claim) => claim.number === number && claim.takenAt === takenAt;
}

function quoted(key: string): string {
  return JSON.stringify(key.slice(GROUP.length));
}

function lost(key: string): QuorliteError {
  const why = 'it was acknowledged, given back or handed to another member';
  return new QuorliteError(
    'LOCK_LOST',
    `the receipt for an event of group ${quoted(key)} is void: ${why}`,
  );
}

/** The earliest lease expiry among the group's claims. */
export function groupEndsAt({ claims }: TopicGroup): number {
  return claims.reduce((first, { endsAt }) => Math.min(first, endsAt), DUE);
}

/**
 * Marks expired leases as due. Their receipts stay valid until another consumer takes the events.
 */
export function groupAt(group: TopicGroup, now: number): TopicGroup {
  return {
    ...group,
    claims: group.claims.map((claim) => (claim.endsAt > now ? claim : { ...claim, endsAt: DUE })),
  };
}

export function writeGroup(out: ByteWriter, { after, gaps, claims }: TopicGroup): void {
  out.text(after);
  out.uint(gaps);
  out.uint(claims.length);
  for (const { number, index, attempt, takenAt, endsAt } of claims) {
    for (const whole of [number, index, attempt, takenAt]) out.uint(whole);
    out.f64(endsAt);
  }
}

export function readGroup(input: ByteReader): TopicGroup {
  return {
    after: input.text(),
    gaps: input.uint(),
    claims: readCounted(input, () => ({
      number: input.uint(),
      index: input.uint(),
      attempt: input.uint(),
      takenAt: input.uint(),
      endsAt: input.f64(),
    })),
  };
}
