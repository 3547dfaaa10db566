/**
 * How long the wait for a lock is unless a client says otherwise, and what its holder is told when it is
 * released or lost. Loaded with the first lock; what the client has anyway comes as `Holding`,
 * since bundlers would make a third file of what both import.
 */
import type { CallOptions } from '../../client/contract.ts';
import type { Driver } from '../../client/driver.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { DEFAULT_TTL_MS, isLoss, type Lease, renewUntilLost } from '../lease.ts';
import type { Lock, LockOptions } from './client.ts';
import type { HeldLock } from './held.ts';
import { ACQUIRE, RELEASE, RENEW } from './operations.ts';
import { isHeld, takeTurn } from './turn.ts';

/** Locks whose lease has ended under their holder. */
export const lapsed: WeakSet<Lock> = new WeakSet();

/** What a client holds locks with. */
export interface Holding {
  readonly calls: ModuleCalls;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
  /** Locks that are neither released nor lost. */
  readonly held: Set<Lock>;
  /** Set when the client closes: the locks that it frees must not go to its own waiters. */
  closed?: QuorliteError;
  /** `LOCK_LOST`. */
  lost(what: string): QuorliteError;
  /** `ABORTED`, of whoever has nothing then. */
  aborted(signal: AbortSignal): QuorliteError;
}

/** Gets a lock, and keeps it. Throws `LOCK_HELD`. */
export async function hold(
  holding: Holding,
  key: string,
  options: LockOptions = {},
): Promise<Lock> {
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
    if (signal?.aborted) throw holding.aborted(signal);
    const answer = calls.write(asked, { timeoutMs });
    const { rows, index } = await unlessAborted(holding, signal, answer, (late) => {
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
      if (signal?.aborted) throw holding.aborted(signal);
      // Whoever slept for longer than its place lasts goes to the end of the queue.
      const isLost = isLoss(error) && token === undefined;
      if (!isLost || clock.monotonicMs() >= until) throw error;
    }
  }
}

/** Throws `ABORTED` when `signal` fires first; `late` gets an answer that comes nevertheless. */
function unlessAborted<T>(
  { aborted }: Holding,
  signal: AbortSignal | undefined,
  answer: Promise<T>,
  late: (value: T) => void,
): Promise<T> {
  if (signal === undefined) return answer;
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(aborted(signal));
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
    const isHeld = held.delete(lock);
    if (isHeld) gone.abort(holding.lost(`lock ${JSON.stringify(key)} ${why}`));
    return isHeld;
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
