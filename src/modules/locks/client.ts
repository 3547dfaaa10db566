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

/** Options of `lock`. */
export interface LockOptions extends CallOptions {
  /** How long the lock outlives its holder; default 10,000. It is renewed at a third of that, until it is released. */
  readonly ttlMs?: number | undefined;
  /** How long to wait for it, also `Infinity`; 0 to try; default 10,000. Then it is `LOCK_HELD`. */
  readonly waitMs?: number | undefined;
  /** After so long it is not renewed any more, so that a holder that hangs loses it. */
  readonly maxHoldMs?: number | undefined;
  /** Who holds it, for people. */
  readonly owner?: string | undefined;
  /** How many may hold it at a time, up to 1,000; default 1. */
  readonly permits?: number | undefined;
  /** Takes over a lock that is held already, by the token that came with it. */
  readonly token?: number | undefined;
}

/** Options of `lead`. Its `signal` ends the wait, and the work. */
export type LeadOptions = Omit<LockOptions, 'waitMs' | 'token'>;

/**
 * A lock that this client holds. Its `token` grows from one holder to the next: who gets it can refuse an older one. In `txn` the
 * lock is the condition of a transaction.
 */
export interface Lock extends HeldLock {
  /** Fires when the lock is not held any more: it was released, or could not be renewed in time. */
  readonly signal: AbortSignal;
  /** Frees it, which never fails: what nobody can be told ends with the lease. */
  release(options?: CallOptions): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** A holder of a lock in a list. */
export interface LockEntry extends HeldLock {
  readonly owner: string;
  /** When it got the lock by the leader's clock, milliseconds since 1970. */
  readonly since: number;
  /** For how long it was held at the last entry of the log, milliseconds. */
  readonly heldMs: number;
  /** What was left of its lease then, milliseconds. */
  readonly leftMs: number;
  /** How many wait for it. */
  readonly waiting: number;
  /** The owners of the first ten of them. */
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
      if (typeof work !== 'function') throw badRequest('lead takes a key and a function');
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
