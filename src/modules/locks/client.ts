/** `db.lock(…)`, `db.semaphore(…)`, `db.lead(…)` and `db.locks()`: what applications call. */
/// <reference lib="esnext.disposable" preserve="true" />

import { aborted, clientClosed } from '../../client/abort.ts';
import { checkOptions } from '../../client/call-options.ts';
import type { Driver } from '../../client/driver.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { CallOptions, ReadOptions } from '../../client/statements.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { ListOptions } from '../../wire/module-operation.ts';
import { DEFAULT_TTL_MS, isLoss, type Lease, renewUntilLost } from '../lease.ts';
import { outlast } from '../outlast.ts';
import type { HeldLock } from './held.ts';
import { ACQUIRE, LIST, RELEASE, RENEW } from './operations.ts';
import { isHeld, takeTurn } from './turn.ts';

/** Whoever closes a client waits so long until its locks are free, milliseconds. */
const CLOSE_MS = 1000;
const LEAD_OPTIONS = ['ttlMs', 'maxHoldMs', 'owner', 'permits', 'timeoutMs', 'signal'];

/** Options for `db.lock` and `db.semaphore`. */
export interface LockOptions extends CallOptions {
  /**
   * The lease duration in milliseconds, up to one day. The client renews the lease at a third of this interval until
   * the lock is released. Default: 10,000.
   */
  readonly ttlMs?: number | undefined;
  /**
   * How long to wait for the lock before failing with `LOCK_HELD`, in milliseconds. 0 does not wait, and `Infinity`
   * waits indefinitely. Default: 10,000.
   */
  readonly waitMs?: number | undefined;
  /** Stops renewing the lease after this many milliseconds, so that a hung holder loses the lock. Default: no limit. */
  readonly maxHoldMs?: number | undefined;
  /** A label for the holder, shown in lock listings. Up to 128 characters. */
  readonly owner?: string | undefined;
  /** The maximum number of concurrent holders, up to 1,000. Default: 1. */
  readonly permits?: number | undefined;
  /** The fencing token of a lock that is already held. The call takes over that lock instead of acquiring a new one. */
  readonly token?: number | undefined;
}

/** Options for `db.lead`. `signal` cancels the wait for leadership, or aborts the `lock.signal` of the running work. */
export type LeadOptions = Omit<LockOptions, 'waitMs' | 'token'>;

/**
 * A distributed lock that this client holds. Pass it as the `lock` option of `txn` to commit only while the lock is
 * held, or send its fencing `token` to external systems so that they can reject an earlier holder.
 *
 * @example
 * await using lock = await db.lock('invoice:7');
 * await db.txn([{ sql: 'INSERT INTO payments VALUES (7)' }], { lock });
 */
export interface Lock extends HeldLock {
  /** Aborts when the lock is released, or is lost because its lease could not be renewed in time. */
  readonly signal: AbortSignal;
  /** Releases the lock. Never rejects: if the cluster is unreachable, the lock is freed when its lease expires. */
  release(options?: CallOptions): Promise<void>;
  /** Releases the lock at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** One holder of a lock, as listed by `db.locks`. */
export interface LockEntry extends HeldLock {
  /** The holder's `owner` label. */
  readonly owner: string;
  /** When the lock was acquired, in Unix milliseconds on the leader's clock. */
  readonly since: number;
  /** How long the lock had been held as of the latest log entry, in milliseconds. */
  readonly heldMs: number;
  /** The remaining lease time as of the latest log entry, in milliseconds. */
  readonly leftMs: number;
  /** The number of waiters. */
  readonly waiting: number;
  /** The `owner` labels of the first ten waiters. */
  readonly waiters: readonly string[];
}

/** Locks of one client. */
export interface Locks {
  lock(key: string, options?: LockOptions): Promise<Lock>;
  semaphore(key: string, permits: number, options?: LockOptions): Promise<Lock>;
  lead<T>(key: string, work: (lock: Lock) => T | Promise<T>, options?: LeadOptions): Promise<T>;
  locks(options?: ListOptions & ReadOptions): Promise<LockEntry[]>;
  /** Frees all that this client holds, and then closes it. */
  close(client: () => Promise<void>): Promise<void>;
}

/** See `Locks`. */
export function createLocks(
  calls: ModuleCalls,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
): Locks {
  const held = new Set<Lock>();
  const holding: Holding = { calls, clock, held };
  const lock: Locks['lock'] = async (key, options) => {
    checkOptions('lock', options, [...LEAD_OPTIONS, 'waitMs', 'token']);
    return hold(holding, key, options);
  };
  return {
    lock,
    // What is no number is refused as 0 is.
    semaphore: (key, permits, options) => lock(key, { ...options, permits: Number(permits) || 0 }),
    async lead(key, work, options) {
      checkOptions('lead', options, LEAD_OPTIONS);
      if (typeof work !== 'function') throw badRequest('lead requires a key and a function');
      return lead(holding, key, work, options);
    },
    locks: async (options) => listLocks(calls, options),
    async close(client) {
      if (held.size > 0) {
        holding.closed = clientClosed('not-applied');
        await Promise.all(Array.from(held, (lock) => lock.release({ timeoutMs: CLOSE_MS })));
      }
      return client();
    },
  };
}

/** Locks whose lease has ended under their holder. */
const lapsed: WeakSet<Lock> = new WeakSet();

/** What a client holds locks with. */
interface Holding {
  readonly calls: ModuleCalls;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
  /** Locks that are neither released nor lost. */
  readonly held: Set<Lock>;
  /** Set when the client closes: the locks that it frees must not go to its own waiters. */
  closed?: QuorliteError;
}

/** Gets a lock, and keeps it. Throws `LOCK_HELD`. */
async function hold(holding: Holding, key: string, options: LockOptions = {}): Promise<Lock> {
  const { ttlMs = DEFAULT_TTL_MS, waitMs = 10_000, maxHoldMs = Infinity, owner, token } = options;
  const { signal, timeoutMs, permits = null } = options;
  const { calls, clock } = holding;
  const until = clock.monotonicMs() + waitMs;
  for (;;) {
    const askedAt = clock.monotonicMs();
    const asked =
      token === undefined
        ? { operation: ACQUIRE, params: [key, ttlMs, waitMs > 0, owner ?? null, permits] }
        : { operation: RENEW, params: [key, token, ttlMs] };
    if (signal?.aborted) throw aborted(signal, 'not-applied');
    const answer = calls.write(asked, { timeoutMs });
    const { rows, index } = await unlessAborted(signal, answer, (late) => {
      void release(holding, key, Number(late.rows[0]![0]));
    });
    const given = Number(rows[0]![0]);
    const place = { key, token: given, ttlMs, holds: isHeld(rows), index, askedAt };
    try {
      const now = (): number => clock.monotonicMs();
      const leasedAt = await takeTurn({ ...calls, now }, place, until - askedAt, signal);
      if (holding.closed) {
        await release(holding, key, given);
        throw holding.closed;
      }
      return keep(holding, { key, token: given, ttlMs, maxHoldMs, leasedAt });
    } catch (error) {
      if (signal?.aborted) throw aborted(signal, 'not-applied');
      // Whoever slept for longer than its place lasts goes to the end of the queue.
      const isLost = isLoss(error) && token === undefined;
      if (!isLost || clock.monotonicMs() >= until) throw error;
    }
  }
}

/** Throws `ABORTED` when `signal` fires first; `late` gets an answer that comes nevertheless. */
function unlessAborted<T>(
  signal: AbortSignal | undefined,
  answer: Promise<T>,
  late: (value: T) => void,
): Promise<T> {
  if (signal === undefined) return answer;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(aborted(signal, 'not-applied'));
    signal.addEventListener('abort', abort, { once: true });
    answer
      .finally(() => signal.removeEventListener('abort', abort))
      .then((value) => (signal.aborted ? late(value) : resolve(value)), reject);
  });
}

/** Never fails: what nobody can be told ends with the lease. */
async function release(
  { calls }: Holding,
  key: string,
  token: number,
  options?: CallOptions,
): Promise<void> {
  await calls.write({ operation: RELEASE, params: [key, token] }, options).catch(() => {});
}

/** A lock that is renewed until it is released or lost. */
function keep(holding: Holding, { key, token, ...lease }: HeldLock & Lease): Lock {
  const { held } = holding;
  const gone = new AbortController();
  function leave(why: string): boolean {
    const wasHeld = held.delete(lock);
    if (wasHeld) gone.abort(new QuorliteError('LOCK_LOST', `lock ${JSON.stringify(key)} ${why}`));
    return wasHeld;
  }
  const lock: Lock = {
    key,
    token,
    signal: gone.signal,
    async release(options?: CallOptions) {
      if (leave('was released')) await release(holding, key, token, options);
    },
    [Symbol.asyncDispose]: () => lock.release(),
  };
  held.add(lock);
  const end = (): void => {
    if (leave('was lost: its lease expired')) lapsed.add(lock);
  };
  const renewal = { operation: RENEW, params: [key, token] };
  renewUntilLost(holding, renewal, lease, gone.signal).then(end, end);
  return lock;
}

/** Runs `work` whenever this client has got the lock, until it ends without having lost it. */
async function lead<T>(
  holding: Holding,
  key: string,
  work: (lock: Lock) => T | Promise<T>,
  options: LeadOptions = {},
): Promise<T> {
  const { signal } = options;
  for (;;) {
    const lock = await campaign(holding, key, options);
    // The lock is kept until the work has ended, also when its caller wants it to.
    const term = new AbortController();
    const end = (): void => term.abort(lock.signal.reason ?? aborted(signal!, 'not-applied'));
    for (const one of [lock.signal, signal]) one?.addEventListener('abort', end);
    try {
      if (signal?.aborted) throw aborted(signal, 'not-applied');
      const result = await work({ ...lock, signal: term.signal });
      if (!lapsed.has(lock)) return result;
    } catch (error) {
      // A transaction may hear of the loss before a renewal does.
      const isLost = lock.signal.aborted ? lapsed.has(lock) : isLoss(error);
      if (!isLost) throw error;
    } finally {
      signal?.removeEventListener('abort', end);
      await lock.release();
    }
  }
}

/** Waits for the lock, also while the cluster is away. */
async function campaign(holding: Holding, key: string, options: LeadOptions): Promise<Lock> {
  const { clock } = holding;
  for (;;) {
    const askedAt = clock.monotonicMs();
    try {
      return await hold(holding, key, { ...options, waitMs: Infinity });
    } catch (error) {
      await outlast(error, askedAt, clock, options.signal);
    }
  }
}

/** Locks that are held, by their keys. */
async function listLocks(
  { list }: ModuleCalls,
  options: (ListOptions & ReadOptions) | undefined,
): Promise<LockEntry[]> {
  const rows = await list(LIST, [], { ...options, integers: 'auto' });
  return rows.map(([key, token, owner, heldMs, leftMs, waiting, waiters, since]) => {
    const entry = { key, token, owner, since, heldMs, leftMs, waiting };
    return { ...entry, waiters: JSON.parse(waiters as string) } as LockEntry;
  });
}
