/** When the callback of a concurrent transaction runs again, and when it asks for the write lock. */
import { retry } from '../../util/retry.ts';

/** The first attempts of a callback do not ask for the lock. A later one fails only if the transaction is lost. */
export const ATTEMPTS = { withoutLock: 2, total: 4 } as const;

/** An internal option of `begin`, for transactions whose callback can run again. The adapters are bundled separately. */
export const MANAGED: unique symbol = Symbol.for('quorlite.managed');

export interface Managed {
  /** With `locks`, a concurrent transaction takes the write lock. Otherwise the leader decides. */
  readonly [MANAGED]?: { readonly locks: boolean } | undefined;
}

/** An internal option of `commit`: the callback has returned, so it reads no row id while the commit runs. */
export const RETURNED: unique symbol = Symbol.for('quorlite.returned');

export interface Returned {
  readonly [RETURNED]?: boolean | undefined;
}

/** Calls `attempt` again while it fails with an error that `mayRetry` accepts. `locks` asks it to take the write lock. */
export function withRetries<T>(
  attempt: (locks: boolean) => Promise<T>,
  mayRetry: (error: unknown) => boolean,
): Promise<T> {
  return retry(
    (number) => attempt(number > ATTEMPTS.withoutLock),
    ({ error, attempts }) => {
      if (attempts === ATTEMPTS.total || !mayRetry(error)) throw error;
    },
  );
}
