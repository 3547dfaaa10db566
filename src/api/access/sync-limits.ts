/** The limits of a token that has only the `sync` right. Anyone who can sign up gets one, so each has a default. */
import { type Grant, isSyncOnly, type TokenLimits } from '../../wire/access/grant.ts';

const MIB = 1024 * 1024;

/** A pull is a read, and holds a connection. */
const DEFAULTS: TokenLimits = {
  readsPerSecond: 50,
  writesPerSecond: 100,
  bytes: MIB,
  connections: 16,
  sessions: 16,
  // The work of an action is known only afterwards, so the next one waits for it.
  concurrency: 1,
};

/** A device that was offline sends its calls together, so a rate may be saved up for this long. */
export const SYNC_BURST_SECONDS = 10;
/** Abandoned sessions slow down the new ones of a whole database. */
export const SYNC_SESSIONS_PER_SECOND = 4;
/** Against its rate, a write or pull counts once more for each of these. */
export const SYNC_UNIT_BYTES: number = 16 * 1024;
/** The steps per second of a user's actions, for each of `writesPerSecond`. By default, that is about 5% of a core. */
export const SYNC_STEPS_PER_WRITE = 5;
/** What each time slice of a pull, about a millisecond, counts against `readsPerSecond`. */
export const SYNC_READS_PER_SLICE = 0.5;
/** Concurrent HTTP requests. */
export const SYNC_REQUESTS = 128;
/** Idempotency keys that are stored for `keyMs`. */
export const SYNC_KEYS = 1000;

export function limitsOf(grant: Grant): TokenLimits {
  return isSyncOnly(grant) ? { ...DEFAULTS, ...grant.limits } : (grant.limits ?? {});
}

/** It leaves room for Base64, and for a pull with the digests of all groups. */
export function syncBodyBytes(grant: Grant): number {
  return 4 * Math.max(MIB, grant.limits?.bytes ?? 0);
}
