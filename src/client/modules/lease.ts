/** Client-side renewal of leases on locks and on events of consumer groups. */

import type { QuorliteError } from '../../util/error.ts';
import { isDatabaseGone } from '../../wire/databases.ts';
import type { ModuleCall } from '../../wire/module-operation.ts';
import type { Driver } from '../driver.ts';
import type { ModuleCalls } from '../module-calls.ts';

export const DEFAULT_TTL_MS = 10_000;
/** A failed renewal is retried after the TTL divided by this. */
const RETRY_DIVISOR = 10;

export interface Leasing {
  readonly calls: ModuleCalls;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
}

export interface Lease {
  readonly ttlMs: number;
  /** Renewal stops after this time. */
  readonly maxHoldMs: number;
  /** Start of the lease on the client's monotonic clock. */
  readonly leasedAt: number;
}

export function isLoss(error: unknown): boolean {
  return (error as QuorliteError).code === 'LOCK_LOST';
}

/**
 * A client counts a lease from its request, which may have waited for a large write. If little of the lease is left by that
 * count, this renews it before the holder gets it. Returns the start of the lease.
 */
export async function renewIfOld(
  { calls, clock }: Leasing,
  renewal: ModuleCall,
  ttlMs: number,
  leasedAt: number,
  signal: AbortSignal | undefined,
): Promise<number> {
  const now = clock.monotonicMs();
  if (now - leasedAt < ttlMs / 2) return leasedAt;
  return calls.write(renewal, { signal, timeoutMs: ttlMs }).then(
    () => now,
    () => leasedAt,
  );
}

/** Whether another client may hold the lease by now. */
export function hasExpired({ clock }: Leasing, ttlMs: number, leasedAt: number): boolean {
  return clock.monotonicMs() >= leasedAt + ttlMs;
}

/** Resolves when the lease is lost or the client is closed. Rejects when `signal` aborts. */
export async function renewUntilLost(
  { calls, clock }: Leasing,
  renewal: ModuleCall,
  { ttlMs, maxHoldMs, leasedAt }: Lease,
  signal: AbortSignal,
): Promise<void> {
  const last = clock.monotonicMs() + maxHoldMs;
  let endsAt = leasedAt + ttlMs;
  let next = leasedAt + ttlMs / 3;
  for (;;) {
    await clock.pause(Math.max(1, Math.min(next, endsAt) - clock.monotonicMs()), signal);
    const now = clock.monotonicMs();
    if (now >= endsAt) return;
    next = now + ttlMs / RETRY_DIVISOR;
    if (now >= last) continue;
    try {
      await calls.write(renewal, { signal, timeoutMs: endsAt - now });
      endsAt = now + ttlMs;
      next = now + ttlMs / 3;
    } catch (error) {
      const { code, retryable, outcome } = error as QuorliteError;
      const isClosed = code === 'SHUTTING_DOWN' && !retryable && outcome === 'not-applied';
      if (isClosed || isLoss(error) || isDatabaseGone({ code })) return;
    }
  }
}
