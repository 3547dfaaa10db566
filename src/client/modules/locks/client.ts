/**
 * The client of distributed locks, semaphores and leader election: acquiring, renewing and
 * releasing.
 */
/// <reference lib="esnext.disposable" preserve="true" />

import { badRequest, QuorliteError } from '../../../util/error.ts';
import { retry } from '../../../util/retry.ts';
import { MAIN } from '../../../wire/databases.ts';
import type { HeldLock } from '../../../wire/held-lock.ts';
import type { ListOptions } from '../../../wire/module-operation.ts';
import { ACQUIRE, LIST, RELEASE, RENEW } from '../../../wire/modules/locks/operations.ts';
import { aborted, clientClosed } from '../../abort.ts';
import { CALL_OPTIONS, checkOptions } from '../../call-options.ts';
import type { Driver } from '../../driver.ts';
import type { ModuleCalls } from '../../module-calls.ts';
import { NestedSet } from '../../nested-set.ts';
import type { CallOptions, ReadOptions } from '../../statements.ts';
import {
  DEFAULT_TTL_MS,
  hasExpired,
  isLoss,
  type Lease,
  renewIfOld,
  renewUntilLost,
} from '../lease.ts';
import { waitToRetry } from '../retry-wait.ts';
import { isHeld, LEAVE_TIMEOUT_MS, waitInQueue } from './wait-in-queue.ts';

/** How long closing a client waits for its locks to be released. */
const CLOSE_MS = 1000;
const LEAD_OPTIONS = ['ttlMs', 'maxHoldMs', 'owner', 'permits', ...CALL_OPTIONS];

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
 * A distributed lock that this client holds. Pass it as the `lock` option of a write to apply it only while the lock is
 * held, or send its fencing `token` to external systems so that they can reject an earlier holder.
 *
 * @example
 * await using lock = await db.lock('invoice:7');
 * await db.txn([{ sql: 'INSERT INTO payments VALUES (7)' }], { lock });
 */
export interface Lock extends HeldLock {
  /** The name of its database. Absent for `main`. It fences only writes of that database. */
  readonly database?: string;
  /** Aborts when the lock is released, or is lost because its lease could not be renewed in time. */
  readonly signal: AbortSignal;
  /** Releases the lock. Rejects only for invalid options: if the cluster is unreachable, the lock is freed when its lease expires. */
  release(options?: CallOptions): Promise<void>;
  /** Releases the lock at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** One holder of a lock, as listed by `db.locks`. */
export interface LockEntry extends HeldLock {
  /** The holder's `owner` label. */
  readonly owner: string;
  /** The date of the log entry that acquired the lock, in Unix milliseconds. */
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

export interface Locks {
  readonly holder: LockHolder;
  lock(key: string, options?: LockOptions): Promise<Lock>;
  semaphore(key: string, permits: number, options?: LockOptions): Promise<Lock>;
  lead<T>(key: string, work: (lock: Lock) => T | Promise<T>, options?: LeadOptions): Promise<T>;
  locks(options?: ListOptions & ReadOptions): Promise<LockEntry[]>;
  /** Releases all locks of this client, and then calls `client` to close it. */
  close(client: () => Promise<void>): Promise<void>;
}

/** `root` is the client whose database handle this is. */
export function createLocks(
  calls: ModuleCalls,
  clock: Pick<Driver, 'pause' | 'monotonicMs' | 'database' | 'onRequestEnd'>,
  root?: LockHolder,
): Locks {
  const database = clock.database === MAIN ? undefined : clock.database;
  const held = new NestedSet(root?.held, clock.onRequestEnd);
  const context: LockHolder = { held, root };
  // A later database of the same name may give the same fencing token to another holder.
  const pinned = (): LockContext => ({
    calls: calls.pinned(),
    database,
    clock,
    held,
    root: context,
  });
  const lock: Locks['lock'] = async (key, options) => {
    checkOptions('lock', options, [...LEAD_OPTIONS, 'waitMs', 'token']);
    return acquire(pinned(), key, options);
  };
  return {
    holder: context,
    lock,
    // A value that is not a number is rejected like 0.
    async semaphore(key, permits, options) {
      if (options?.permits !== undefined && options.permits !== permits)
        throw badRequest('semaphore takes its permits as the second argument: remove the option');
      return lock(key, { ...options, permits: Number(permits) || 0 });
    },
    async lead(key, work, options) {
      checkOptions('lead', options, LEAD_OPTIONS);
      if (typeof work !== 'function') throw badRequest('lead requires a key and a function');
      return lead(pinned(), key, work, options);
    },
    locks: async (options) => listLocks(calls, options),
    async close(client) {
      if (held.size > 0) {
        context.closed = clientClosed('not-applied');
        await Promise.all(Array.from(held, (lock) => lock.release({ timeoutMs: CLOSE_MS })));
      }
      return client();
    },
  };
}

/** Locks whose lease expired while they were held. */
const expired: WeakSet<Lock> = new WeakSet();

/** The lock state of one client. */
export interface LockHolder {
  readonly root: LockHolder | undefined;
  /** Locks that are neither released nor lost. */
  readonly held: Set<Lock>;
  /** Set when the client closes, so that the locks it releases do not go to its own waiters. */
  closed?: QuorliteError;
}

interface LockContext extends LockHolder {
  readonly database: string | undefined;
  readonly calls: ModuleCalls;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
}

function closedError({ closed, root }: LockHolder): QuorliteError | undefined {
  return closed ?? (root && closedError(root));
}

/** Acquires a lock and starts renewing it. Throws `LOCK_HELD`. */
async function acquire(
  context: LockContext,
  key: string,
  options: LockOptions = {},
): Promise<Lock> {
  const { ttlMs = DEFAULT_TTL_MS, waitMs = 10_000, maxHoldMs = Infinity, owner, token } = options;
  const { signal, timeoutMs, waitForLongWrites, permits = null } = options;
  const { calls, clock } = context;
  const until = clock.monotonicMs() + waitMs;
  for (;;) {
    const sentAt = clock.monotonicMs();
    const request =
      token === undefined
        ? { operation: ACQUIRE, params: [key, ttlMs, waitMs > 0, owner ?? null, permits] }
        : { operation: RENEW, params: [key, token, ttlMs] };
    if (signal?.aborted) throw aborted(signal, 'not-applied');
    const pending = calls.write(request, { timeoutMs, waitForLongWrites });
    const { rows, index } = await unlessAborted(clock, signal, pending, (onOrphan) => {
      void release(context, key, Number(onOrphan.rows[0]![0]));
    });
    const given = Number(rows[0]![0]);
    const renewal = { operation: RENEW, params: [key, given] };
    const askedAt = await renewIfOld(context, renewal, ttlMs, sentAt, signal);
    const place = { key, token: given, ttlMs, holds: isHeld(rows), index, askedAt };
    try {
      const now = (): number => clock.monotonicMs();
      const renewedAt = await waitInQueue({ ...calls, now }, place, until - askedAt, signal);
      const leasedAt = await renewIfOld(context, renewal, ttlMs, renewedAt, signal);
      const closed = closedError(context);
      if (closed) {
        await release(context, key, given);
        throw closed;
      }
      if (hasExpired(context, ttlMs, leasedAt)) {
        await release(context, key, given, { timeoutMs: LEAVE_TIMEOUT_MS });
        throw expiredOnArrival(key);
      }
      return startRenewing(context, { key, token: given, ttlMs, maxHoldMs, leasedAt });
    } catch (error) {
      if (signal?.aborted) throw aborted(signal, (error as QuorliteError).outcome);
      // A waiter whose lease expired before it got the lock joins the end of the queue again.
      const isLost = isLoss(error) && token === undefined;
      if (!isLost || clock.monotonicMs() >= until) throw error;
    }
  }
}

function expiredOnArrival(key: string): QuorliteError {
  const what = `the lease of lock ${JSON.stringify(key)} expired before the cluster's response arrived`;
  return new QuorliteError('LOCK_LOST', what, { hint: 'retry, or raise ttlMs' });
}

/**
 * After `signal` aborts, waits briefly for the result, so that the caller can undo it. Then throws `ABORTED`, and
 * `onOrphan` receives the result when it arrives.
 */
function unlessAborted<T>(
  clock: LockContext['clock'],
  signal: AbortSignal | undefined,
  pending: Promise<T>,
  onOrphan: (value: T) => void,
): Promise<T> {
  if (signal === undefined) return pending;
  return new Promise((resolve, reject) => {
    const settled = new AbortController();
    let isOrphan = false;
    function giveUp(): void {
      isOrphan = true;
      reject(aborted(signal!, 'unknown'));
    }
    const abort = (): void =>
      void clock.pause(LEAVE_TIMEOUT_MS, settled.signal).then(giveUp, () => {});
    signal.addEventListener('abort', abort, { once: true });
    pending
      .finally(() => {
        signal.removeEventListener('abort', abort);
        settled.abort();
      })
      .then(
        (value) => (isOrphan ? onOrphan(value) : resolve(value)),
        (error: QuorliteError) => reject(signal.aborted ? aborted(signal, error.outcome) : error),
      );
  });
}

/** Never rejects: a lock that cannot be released expires with its lease. */
async function release(
  { calls }: LockContext,
  key: string,
  token: number,
  options?: CallOptions,
): Promise<void> {
  await calls.write({ operation: RELEASE, params: [key, token] }, options).catch(() => {});
}

/** Returns a lock whose lease is renewed until it is released or lost. */
function startRenewing(context: LockContext, { key, token, ...lease }: HeldLock & Lease): Lock {
  const { held } = context;
  const lost = new AbortController();
  function leave(why: string): boolean {
    const wasHeld = held.delete(lock);
    if (wasHeld) lost.abort(new QuorliteError('LOCK_LOST', `lock ${JSON.stringify(key)} ${why}`));
    return wasHeld;
  }
  const lock: Lock = {
    key,
    token,
    ...(context.database && { database: context.database }),
    signal: lost.signal,
    async release(options?: CallOptions) {
      checkOptions('release', options, CALL_OPTIONS);
      if (leave('was released')) await release(context, key, token, options);
    },
    [Symbol.asyncDispose]: () => lock.release(),
  };
  held.add(lock);
  const end = (): void => {
    if (leave('was lost: its lease expired')) expired.add(lock);
  };
  const renewal = { operation: RENEW, params: [key, token] };
  renewUntilLost(context, renewal, lease, lost.signal).then(end, end);
  return lock;
}

/**
 * Runs `work` each time this client acquires the lock, until `work` completes without losing it.
 */
async function lead<T>(
  context: LockContext,
  key: string,
  work: (lock: Lock) => T | Promise<T>,
  options: LeadOptions = {},
): Promise<T> {
  const { signal } = options;
  for (;;) {
    const lock = await campaign(context, key, options);
    // The lock is held until `work` completes, even after the caller has aborted.
    const term = new AbortController();
    const end = (): void => term.abort(lock.signal.reason ?? aborted(signal!, 'not-applied'));
    for (const one of [lock.signal, signal]) one?.addEventListener('abort', end);
    try {
      if (signal?.aborted) throw aborted(signal, 'not-applied');
      const result = await work({ ...lock, signal: term.signal });
      if (!expired.has(lock)) return result;
    } catch (error) {
      // A transaction may detect the loss before a renewal does.
      const isLost = lock.signal.aborted ? expired.has(lock) : isLoss(error);
      if (!isLost) throw error;
    } finally {
      signal?.removeEventListener('abort', end);
      await lock.release();
    }
  }
}

/** Waits for the lock, retrying while the cluster is unreachable. */
function campaign(context: LockContext, key: string, options: LeadOptions): Promise<Lock> {
  const { clock } = context;
  let askedAt = 0;
  return retry(
    () => {
      askedAt = clock.monotonicMs();
      return acquire(context, key, { ...options, waitMs: Infinity });
    },
    ({ error }) => waitToRetry(error, askedAt, clock, options.signal),
  );
}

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
