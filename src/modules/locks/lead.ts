/** Leader election among clients: when a candidate stands again, and when `db.lead` ends. */
import { isLoss } from '../lease.ts';
import { outlast } from '../outlast.ts';
import type { LeadOptions, Lock } from './client.ts';
import { type Holding, hold, lapsed } from './hold.ts';

/** Runs `work` whenever this client has got the lock, until it ends without having lost it. */
export async function lead<T>(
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
    const end = (): void => term.abort(lock.signal.reason ?? holding.aborted(signal!));
    for (const one of [lock.signal, signal]) one?.addEventListener('abort', end);
    try {
      if (signal?.aborted) throw holding.aborted(signal);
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
