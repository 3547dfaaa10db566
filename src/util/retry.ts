/** The backoff formula and the retry loop. Callers bring the clock and the randomness, so both work in virtual time. */
import { isClientError } from './error.ts';

/** The pause after the first failure, and the longest pause. */
export type BackoffRange = readonly [firstMs: number, longestMs: number];

/**
 * The pause in milliseconds after a number of consecutive failures. It doubles with each one. `random`, from 0 to 1,
 * adds jitter: it takes off up to half.
 */
export function backoff(
  [firstMs, longestMs]: BackoffRange,
  failures: number,
  random: number = 1,
): number {
  const fullMs = Math.min(firstMs * 2 ** Math.min(failures - 1, 30), longestMs);
  return fullMs * (0.5 + random / 2);
}

export interface Failure {
  readonly error: unknown;
  /** The attempts so far, including this one. */
  readonly attempts: number;
  /** Whether an earlier attempt may have taken effect. The outcome in `error` covers only this one. */
  readonly wasInDoubt: boolean;
}

/**
 * Calls `attempt` with 1, 2 and so on until it succeeds. After each failure, `recover` throws to give up, returns a
 * promise to pause, or returns nothing to retry immediately.
 */
export async function retry<T>(
  attempt: (number: number) => Promise<T>,
  recover: (failure: Failure) => unknown,
): Promise<T> {
  let wasInDoubt = false;
  for (let attempts = 1; ; attempts++) {
    try {
      return await attempt(attempts);
    } catch (error) {
      const pause = recover({ error, attempts, wasInDoubt });
      wasInDoubt ||= isClientError(error) && error.outcome !== 'not-applied';
      if (pause !== undefined) await pause;
    }
  }
}
