/**
 * How whoever waits for a lock hears that it is free, and how often its place in the queue is renewed meanwhile. One that is given up
 * gives its place back.
 */
import type { CallOptions, ReadOptions } from '../../client/statements.ts';
import type { ModuleCall } from '../../wire/module-operation.ts';
import { RELEASE, RENEW, TURN } from './operations.ts';

/** A node is asked again after so long at the latest, milliseconds. */
const LOOK_MS = 5000;
/** How much longer its answer may take. */
const PATIENCE_MS = 10_000;
/** Giving a place back may take so long. */
const RETURN_MS = 1000;

type Rows = readonly (readonly unknown[])[];

/** How the cluster is asked. */
export interface TurnCalls {
  write(call: ModuleCall, options?: CallOptions): Promise<{ readonly rows: Rows }>;
  read(call: ModuleCall, options?: ReadOptions): Promise<Rows>;
  /** Monotonic milliseconds. */
  now(): number;
}

/** A place in the queue of a lock. */
export interface Place {
  readonly key: string;
  readonly token: number;
  readonly ttlMs: number;
  /** Whether it holds the lock. */
  readonly holds: boolean;
  /** Index of the entry that gave it. */
  readonly index: number;
  /** When it was asked for, by the clock of `TurnCalls`. */
  readonly askedAt: number;
  /** Renew the lease when the wait ends, for a holder that cannot know when it was last renewed. */
  readonly needsFullLease?: boolean;
}

/** Whether a row of token and `holds` says so; the integers of a client may be bigints. */
export function isHeld(rows: Rows): boolean {
  return Number(rows[0]![1]) === 1;
}

/**
 * Waits until a place holds the lock, up to `waitMs` since it was asked for. Resolves with the moment from which its lease counts;
 * throws `LOCK_HELD`, and `LOCK_LOST` when the place was lost.
 */
export async function takeTurn(
  { write, read, now }: TurnCalls,
  { key, token, ttlMs, holds, index, askedAt, needsFullLease }: Place,
  waitMs: number,
  signal?: AbortSignal | undefined,
): Promise<number> {
  let leasedAt = askedAt;
  try {
    for (let isMine = holds; !isMine; ) {
      const leftMs = Math.max(0, askedAt + waitMs - now());
      const lookMs = Math.ceil(Math.min(leftMs, ttlMs / 3, LOOK_MS));
      const fresh = { consistency: 'session', minIndex: index } as const;
      const look = { operation: TURN, params: [key, token, lookMs] };
      let rows = await read(look, { ...fresh, signal, timeoutMs: lookMs + PATIENCE_MS });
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
    await write(release, { timeoutMs: RETURN_MS }).catch(() => {});
    throw error;
  }
}
