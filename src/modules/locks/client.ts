/** `db.lock(…)`, `db.semaphore(…)`, `db.lead(…)` and `db.locks()`: what applications call. */
/// <reference lib="esnext.disposable" preserve="true" />

import { aborted as abortedCall, clientClosed } from '../../client/abort.ts';
import { latePart } from '../../client/at-hand.ts';
import { checkOptions } from '../../client/call-options.ts';
import type { CallOptions, Client } from '../../client/contract.ts';
import type { Driver } from '../../client/driver.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import { badRequest, QuorliteError } from '../../wire/error.ts';
import type { HeldLock } from './held.ts';
import type { Holding } from './hold.ts';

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
export interface Locks extends Pick<Client, 'lock' | 'semaphore' | 'lead' | 'locks'> {
  /** Frees all that this client holds, and then closes it. */
  close(client: () => Promise<void>): Promise<void>;
}

/** See `Locks`. */
export function createLocks(
  calls: ModuleCalls,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
): Locks {
  const held = new Set<Lock>();
  const lost = (what: string): QuorliteError => new QuorliteError('LOCK_LOST', what);
  const aborted = (signal: AbortSignal): QuorliteError => abortedCall(signal, 'not-applied');
  const holding: Holding = { calls, clock, held, lost, aborted };
  const late = () => latePart('locks', () => import('./late.ts'));
  const lock: Locks['lock'] = async (key, options) => {
    checkOptions('lock', options, [...LEAD_OPTIONS, 'waitMs', 'token']);
    return (await late()).hold(holding, key, options);
  };
  return {
    lock,
    // What is no number is refused as 0 is.
    semaphore: (key, permits, options) => lock(key, { ...options, permits: Number(permits) || 0 }),
    async lead(key, work, options) {
      checkOptions('lead', options, LEAD_OPTIONS);
      if (typeof work !== 'function') throw badRequest('lead requires a key and a function');
      return (await late()).lead(holding, key, work, options);
    },
    locks: async (options) => (await late()).listLocks(calls, options),
    async close(client) {
      if (held.size > 0) {
        holding.closed = clientClosed('not-applied');
        await Promise.all(Array.from(held, (lock) => lock.release({ timeoutMs: CLOSE_MS })));
      }
      return client();
    },
  };
}
