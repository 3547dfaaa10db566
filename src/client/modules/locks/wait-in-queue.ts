/**
 * Waits in a lock's queue: long-polls for the lock, renews the queue entry meanwhile, and removes
 * it on failure.
 */

import { amendError, QuorliteError } from '../../../util/error.ts';
import type { ModuleCall } from '../../../wire/module-operation.ts';
import { RELEASE, RENEW, TURN } from '../../../wire/modules/locks/operations.ts';
import { aborted } from '../../abort.ts';
import type { CallOptions, ReadOptions } from '../../statements.ts';
import { isLoss } from '../lease.ts';
import { POLL_MARGIN_MS } from '../retry-wait.ts';

/** Maximum duration of one long poll. */
const MAX_POLL_MS = 5000;
export const LEAVE_TIMEOUT_MS = 1000;

type Rows = readonly (readonly unknown[])[];

export interface QueueCalls {
  write(call: ModuleCall, options?: CallOptions): Promise<{ readonly rows: Rows }>;
  read(call: ModuleCall, options?: ReadOptions): Promise<Rows>;
  /** Monotonic milliseconds. */
  now(): number;
}

/** An entry in a lock's queue. */
export interface QueueEntry {
  readonly key: string;
  readonly token: number;
  readonly ttlMs: number;
  /** Whether it already holds the lock. */
  readonly holds: boolean;
  /** Log index of the write that created the entry. */
  readonly index: number;
  /** When it was requested, on the clock of `now`. */
  readonly askedAt: number;
  /** Renew the lease when the wait ends, for a holder that cannot know when it was last renewed. */
  readonly needsFullLease?: boolean;
}

/** Reads the `holds` column of a `[token, holds]` row, which may be a bigint. */
export function isHeld(rows: Rows): boolean {
  return Number(rows[0]![1]) === 1;
}

/**
 * Waits until the entry holds the lock, at most `waitMs` after it was requested. Returns the time
 * at which its lease started. Throws `LOCK_HELD`, or `LOCK_LOST` if the entry expired.
 */
export async function waitInQueue(
  { write, read, now }: QueueCalls,
  { key, token, ttlMs, holds, index, askedAt, needsFullLease }: QueueEntry,
  waitMs: number,
  signal?: AbortSignal | undefined,
): Promise<number> {
  let leasedAt = askedAt;
  try {
    if (signal?.aborted) throw aborted(signal, 'not-applied');
    for (let isMine = holds; !isMine;) {
      const leftMs = Math.max(0, askedAt + waitMs - now());
      const pollMs = Math.ceil(Math.min(leftMs, ttlMs / 3, MAX_POLL_MS));
      const fresh = { consistency: 'session', minIndex: index } as const;
      const poll = { operation: TURN, params: [key, token, pollMs] };
      let rows = await read(poll, { ...fresh, signal, timeoutMs: pollMs + POLL_MARGIN_MS });
      if (needsFullLease || !isHeld(rows)) {
        const renewedAt = now();
        ({ rows } = await write({ operation: RENEW, params: [key, token] }, { signal }));
        leasedAt = renewedAt;
      }
      isMine = isHeld(rows);
    }
    return leasedAt;
  } catch (error) {
    const release = { operation: RELEASE, params: [key, token] };
    const hasLeft = await write(release, { timeoutMs: LEAVE_TIMEOUT_MS }).then(() => true, isLoss);
    if (isLoss(error) || !(error instanceof QuorliteError)) throw error;
    // An entry that is still queued may hold the lock until its TTL expires.
    const outcome = hasLeft ? 'not-applied' : 'unknown';
    throw error.outcome === outcome ? error : amendError(error, { outcome });
  }
}
