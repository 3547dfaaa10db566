/** Abort signal handling, and the errors of cancelled calls. */
import { type Outcome, QuorliteError } from '../util/error.ts';

/** Returns a function that removes the listener. The signal must not be aborted yet. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  signal.addEventListener('abort', listener, { once: true });
  return () => signal.removeEventListener('abort', listener);
}

export function aborted(signal: AbortSignal, outcome: Outcome): QuorliteError {
  return new QuorliteError('ABORTED', 'the call was aborted', { outcome, cause: signal.reason });
}

export function clientClosed(outcome: Outcome): QuorliteError {
  return new QuorliteError('SHUTTING_DOWN', 'the client is closed', { outcome, retryable: false });
}
