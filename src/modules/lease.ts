/** How long a lease on a lock or an event is unless a client says otherwise, how often it is renewed, and when it is taken for lost. */
import type { Driver } from '../client/driver.ts';
import type { ModuleCalls } from '../client/module-calls.ts';
import type { QuorliteError } from '../wire/error.ts';
import type { ModuleCall } from '../wire/module-operation.ts';

/** Milliseconds. */
export const DEFAULT_TTL_MS = 10_000;
/** A failed renewal is tried again after this part of the lease. */
const AGAIN_PART = 10;

/** What a client renews leases with. */
export interface Leasing {
  readonly calls: ModuleCalls;
  readonly clock: Pick<Driver, 'pause' | 'monotonicMs'>;
}

/** Times of a lease, milliseconds. */
export interface Lease {
  readonly ttlMs: number;
  /** After so long it is not renewed any more. */
  readonly maxHoldMs: number;
  /** It counts from here, by the client's clock. */
  readonly leasedAt: number;
}

/** Whether an error says that a lease has ended. */
export function isLoss(error: unknown): boolean {
  return (error as QuorliteError).code === 'LOCK_LOST';
}

/** Resolves when the lease has ended, or its client is closed; rejects when `signal` fires. */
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
    next = now + ttlMs / AGAIN_PART;
    if (now >= last) continue;
    try {
      await calls.write(renewal, { signal, timeoutMs: endsAt - now });
      endsAt = now + ttlMs;
      next = now + ttlMs / 3;
    } catch (error) {
      const { code, retryable, outcome } = error as QuorliteError;
      const isClosed = code === 'SHUTTING_DOWN' && !retryable && outcome === 'not-applied';
      if (isClosed || isLoss(error)) return;
    }
  }
}
