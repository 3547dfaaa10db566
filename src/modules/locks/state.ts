/**
 * Who gets a lock and when: the order of those who wait, how long a lease may be, how many may wait. Whoever wants a lock gets a
 * place in its queue, with a token; the first place holds the lock, and as many behind it as all of them permit.
 * A place lasts as long as its lease, which its owner renews,
 * holding or waiting: so a dead one makes way, wherever it stands.
 */
import type { ActingModule, ModuleAnswer, Moment, Operate } from '../../state-machine/module.ts';
import { type ByteReader, repeated } from '../../wire/bytes.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { BoundValue, SqlValue } from '../../wire/value.ts';
import { listIn, MAX_LEASE_MS, textIn, waitIn, wholeIn } from '../arguments.ts';
import { HOLD } from './held.ts';
import { ACQUIRE, LIST, RELEASE, RENEW, TURN } from './operations.ts';

/** Version of the encoding. */
const LOCK_VERSION = 1;
/** Longest key, UTF-16 units: it has room for the name of a cache and a key in it. */
const MAX_KEY_LENGTH = 4096;
/** Longest name of an owner, UTF-16 units. */
const MAX_OWNER_LENGTH = 128;
/** Most who hold one lock. */
const MAX_PERMITS = 1000;
/** Most who wait for one lock. */
const MAX_WAITING = 1000;
/** Owners of waiting places that a list names. */
const SHOWN_WAITERS = 10;
/** Below this key stands the last token that was given out. */
const LAST_TOKEN = '';

/** A place in a queue. Never changed in place. */
interface Place {
  /** Grows from one to the next, over all locks. */
  readonly token: number;
  readonly ttlMs: number;
  /** Replicated milliseconds. */
  readonly endsAt: number;
  /** Since when it holds the lock, or waits for it; replicated milliseconds. */
  readonly since: number;
  readonly owner: string;
  /** How many may hold the lock while this one does, itself among them. */
  readonly permits: number;
}

/** The places of a lock, its holders' first; or the last token. */
type LockRecord = readonly Place[] | number;

type Records = Parameters<ReturnType<Operate<LockRecord>>>[0];

const COLUMNS: ModuleAnswer['columns'] = [
  { name: 'token', decltype: 'INTEGER' },
  { name: 'holds', decltype: 'INTEGER' },
  { name: 'ttlMs', decltype: 'INTEGER' },
];

const LIST_COLUMNS: ModuleAnswer['columns'] = [
  { name: 'key', decltype: 'TEXT' },
  { name: 'token', decltype: 'INTEGER' },
  { name: 'owner', decltype: 'TEXT' },
  { name: 'heldMs', decltype: 'INTEGER' },
  { name: 'leftMs', decltype: 'INTEGER' },
  { name: 'waiting', decltype: 'INTEGER' },
  { name: 'waiters', decltype: 'TEXT' },
  { name: 'since', decltype: 'INTEGER' },
];

function answer({ token, ttlMs }: Place, holds: boolean, changed: boolean = true): ModuleAnswer {
  return {
    rowsAffected: changed ? 1 : 0,
    lastInsertRowid: 0,
    columns: COLUMNS,
    rows: [[token, Number(holds), ttlMs]],
  };
}

const acquire: Operate<LockRecord> = (args) => {
  const key = keyIn(args);
  const ttlMs = ttlIn(args[1]);
  const waits = args[2] === 1;
  const owner = ownerIn(args[3]);
  const permits = wholeIn(args[4] ?? 1, 'permits', 1, MAX_PERMITS);
  return (locks, at) => {
    const places = placesOf(locks, key);
    if (places.length === 0) refuseFull(locks.size, at);
    const { elapsed } = at;
    const token = ((locks.get(LAST_TOKEN) as number | undefined) ?? 0) + 1;
    const place = { token, ttlMs, endsAt: elapsed + ttlMs, since: elapsed, owner, permits };
    const queue = handOver([...places, place], elapsed, elapsed);
    const waiting = queue.length - holdersIn(queue);
    if (waiting > 0 && !waits) throw held(key, places[0]!, at);
    if (waiting > MAX_WAITING) throw tooMany(key);
    locks.set(LAST_TOKEN, token);
    locks.set(key, queue);
    return answer(place, waiting === 0);
  };
};

const renew: Operate<LockRecord> = (args) => {
  const key = keyIn(args);
  const token = tokenIn(args);
  const given = args[2] == null ? null : ttlIn(args[2]);
  return (locks, { elapsed }) => {
    const [places, at] = find(locks, key, token);
    const ttlMs = given ?? places[at]!.ttlMs;
    const renewed = { ...places[at]!, ttlMs, endsAt: elapsed + ttlMs };
    const next = places.with(at, renewed);
    // One that died while it waited to be alone must not keep those from sharing who stand behind it.
    const left = renewed.permits > 1 ? handOver(next, elapsed, elapsed) : next;
    locks.set(key, left);
    return answer(renewed, isHolder(left, token));
  };
};

const release: Operate<LockRecord> = (args) => {
  const key = keyIn(args);
  const token = tokenIn(args);
  return (locks, { elapsed }) => {
    const [places, at] = find(locks, key, token);
    const left = handOver(places, elapsed, elapsed, token);
    locks.set(key, left.length > 0 ? left : null);
    return answer(places[at]!, false);
  };
};

const hold: Operate<LockRecord> = (args) => {
  const key = keyIn(args);
  const token = tokenIn(args);
  return (locks) => {
    const [places, at] = find(locks, key, token);
    if (!isHolder(places, token)) throw lost(key, token);
    return answer(places[at]!, true, false);
  };
};

const turn: Operate<LockRecord> = (args) => {
  const key = keyIn(args);
  const token = tokenIn(args);
  const waitMs = waitIn(args[2]);
  return (locks, now) => {
    const [places, at] = find(locks, key, token);
    if (isHolder(places, token)) return answer(places[at]!, true, false);
    if (waitMs === 0) throw held(key, places[0]!, now);
    const isOver = (): boolean => {
      const now = placesOf(locks, key);
      return now.length === 0 || isHolder(now, token);
    };
    const wait = { waitMs, waitsFor: key, isOver };
    return { ...answer(places[at]!, false, false), ...wait };
  };
};

const list: Operate<LockRecord> = (args) => {
  const [prefix, after, limit] = listIn(args);
  return (locks, { elapsed, wall = 0 }) => {
    const rows: SqlValue[][] = [];
    for (const [key, record] of locks.list(prefix, after, limit, elapsed)) {
      // The holders of one lock stay together.
      if (rows.length >= limit) break;
      const places = record as readonly Place[];
      const holders = holdersIn(places);
      const waiting = places.slice(holders).filter((place) => place.endsAt > elapsed);
      const waiters = JSON.stringify(waiting.slice(0, SHOWN_WAITERS).map(({ owner }) => owner));
      for (const { token, owner, since, endsAt } of places.slice(0, holders)) {
        const [heldMs, leftMs] = [elapsed - since, endsAt - elapsed];
        rows.push([key, token, owner, heldMs, leftMs, waiting.length, waiters, wall - heldMs]);
      }
    }
    return { rowsAffected: 0, lastInsertRowid: 0, columns: LIST_COLUMNS, rows };
  };
};

/** How many of the first places hold the lock. Whoever leaves the queue, none of the others stops holding it. */
function holdersIn(places: readonly Place[]): number {
  let [holders, most] = [0, MAX_PERMITS];
  for (const { permits } of places) {
    most = Math.min(most, permits);
    if (holders >= most) break;
    holders++;
  }
  return holders;
}

/** Whether the turn of a token has come: tokens grow along the queue. */
function isHolder(places: readonly Place[], token: number): boolean {
  return token <= places[holdersIn(places) - 1]!.token;
}

/** When the first lease of a holder ends. */
function firstEnd(places: readonly Place[]): number {
  return Math.min(...places.slice(0, holdersIn(places)).map(({ endsAt }) => endsAt));
}

/**
 * The queue after a lease has ended at `end`, or was `released` then, as is found `now`: those move up who waited then. If time has
 * jumped, they could not renew their places meanwhile, and begin anew.
 */
function handOver(
  places: readonly Place[],
  end: number,
  now: number,
  released?: number,
): readonly Place[] {
  const { token: lastHolder } = places[holdersIn(places) - 1]!;
  const alive = places.filter(
    ({ token, endsAt }) => token !== released && endsAt > (token <= lastHolder ? now : end),
  );
  const holders = holdersIn(alive);
  return alive.map((place, i) => {
    const since = i < holders && place.token > lastHolder ? now : place.since;
    const endsAt = place.endsAt > now ? place.endsAt : now + place.ttlMs;
    return since === place.since && endsAt === place.endsAt ? place : { ...place, since, endsAt };
  });
}

function placesOf(locks: Records, key: string): readonly Place[] {
  return (locks.get(key) as readonly Place[] | undefined) ?? [];
}

/** The places of a lock, and which one has the token. Throws `LOCK_LOST` when none has. */
function find(locks: Records, key: string, token: number): [readonly Place[], number] {
  const places = placesOf(locks, key);
  const at = places.findIndex((place) => place.token === token);
  if (at < 0) throw lost(key, token);
  return [places, at];
}

function keyIn([key]: readonly BoundValue[]): string {
  return textIn(key, 'the key of a lock', MAX_KEY_LENGTH);
}

/** Throws `BAD_REQUEST`. */
function tokenIn([, token]: readonly BoundValue[]): number {
  if (Number.isSafeInteger(token) && (token as number) > 0) return token as number;
  throw badRequest('the token of a lock is the number that came with it');
}

/** Throws `BAD_REQUEST`. */
function ttlIn(ttlMs: BoundValue | undefined): number {
  return wholeIn(ttlMs, 'the ttlMs of a lock', 1, MAX_LEASE_MS);
}

/** Throws `BAD_REQUEST`. */
function ownerIn(given: BoundValue | undefined): string {
  const owner = given ?? '';
  if (typeof owner === 'string' && owner.length <= MAX_OWNER_LENGTH) return owner;
  throw badRequest(`the owner of a lock is a text of up to ${MAX_OWNER_LENGTH} characters`);
}

function refuseFull(size: number, { settings }: Moment): void {
  // One record has the last token.
  if (size <= settings.locks) return;
  throw new QuorliteError('OVERLOADED', `all ${settings.locks} locks are in use`, {
    retryable: false,
    hint: 'release some, or raise the cluster setting locks',
  });
}

function tooMany(key: string): QuorliteError {
  const what = `${MAX_WAITING} wait for lock ${JSON.stringify(key)}`;
  return new QuorliteError('OVERLOADED', `${what}: it takes no more`);
}

function held(key: string, { owner, since }: Place, { elapsed }: Moment): QuorliteError {
  const by = owner === '' ? '' : ` by ${JSON.stringify(owner)}`;
  const what = `lock ${JSON.stringify(key)} has been held${by} for ${elapsed - since} ms`;
  return new QuorliteError('LOCK_HELD', what);
}

function lost(key: string, token: number): QuorliteError {
  return new QuorliteError('LOCK_LOST', `token ${token} does not hold lock ${JSON.stringify(key)}`);
}

/** See the file's comment. */
export const locks: ActingModule<LockRecord> = {
  section: 'locks',
  write(out, record) {
    out.u8(LOCK_VERSION);
    if (typeof record === 'number') {
      out.uint(0);
      out.uint(record);
      return;
    }
    out.uint(record.length);
    for (const { token, ttlMs, endsAt, since, owner, permits } of record) {
      out.uint(token);
      out.uint(ttlMs);
      out.f64(endsAt);
      out.f64(since);
      out.text(owner);
      out.uint(permits);
    }
  },
  read: readRecord,
  endsAt: (record) => (typeof record === 'number' ? Number.POSITIVE_INFINITY : firstEnd(record)),
  successor: (record, now) => {
    const left = handOver(record as Place[], firstEnd(record as Place[]), now);
    return left.length > 0 ? left : undefined;
  },
  stats: (records) => ({ locks: Math.max(0, records - 1) }),
  operations: {
    [ACQUIRE.name]: acquire,
    [RENEW.name]: renew,
    [RELEASE.name]: release,
    [HOLD.name]: hold,
    [TURN.name]: turn,
    [LIST.name]: list,
  },
};

function readRecord(input: ByteReader): LockRecord {
  const version = input.u8();
  if (version !== LOCK_VERSION) {
    throw new QuorliteError('CORRUPT', `a lock has the unknown format version ${version}`);
  }
  const count = input.uint();
  if (count === 0) return input.uint();
  return repeated(count, () => ({
    token: input.uint(),
    ttlMs: input.uint(),
    endsAt: input.f64(),
    since: input.f64(),
    owner: input.wholeText(),
    permits: input.uint(),
  }));
}
