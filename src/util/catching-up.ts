/**
 * Restarts the default timeout of a membership change while the member catches up. Each attempt keeps its own deadline,
 * so the leader proposes nothing long after the caller has left.
 */
import { amendError, QuorliteError } from './error.ts';
import { retry } from './retry.ts';

/** Ends the message of a leader's `TIMEOUT`. It is part of the protocol: nodes forward no other details of an error. */
export const CATCHING_UP = ' (the node is still receiving data)';

export function repeatWhileCatchingUp<T>(change: () => Promise<T>): Promise<T> {
  return retry(change, ({ error, wasInDoubt }) => {
    if (!(error instanceof QuorliteError)) throw error;
    const isCatchingUp = error.code === 'TIMEOUT' && error.message.endsWith(CATCHING_UP);
    if (!isCatchingUp) throw wasInDoubt ? amendError(error, { outcome: 'unknown' }) : error;
  });
}
