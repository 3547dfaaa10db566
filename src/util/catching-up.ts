/**
 * Restarts the default timeout of a membership change while the member catches up. Each attempt keeps its own deadline,
 * so the leader proposes nothing long after the caller has left.
 */
import { amendError, QuorliteError } from './error.ts';

/** Ends the message of a leader's `TIMEOUT`. It is part of the protocol: nodes forward no other details of an error. */
export const CATCHING_UP = ' (the node is still receiving data)';

export async function repeatWhileCatchingUp<T>(change: () => Promise<T>): Promise<T> {
  for (let isInDoubt = false; ; ) {
    try {
      return await change();
    } catch (error) {
      if (!(error instanceof QuorliteError)) throw error;
      if (error.code !== 'TIMEOUT' || !error.message.endsWith(CATCHING_UP))
        throw isInDoubt ? amendError(error, { outcome: 'unknown' }) : error;
      isInDoubt ||= error.outcome === 'unknown';
    }
  }
}
