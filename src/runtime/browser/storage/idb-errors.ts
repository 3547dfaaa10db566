/** What IndexedDB throws, as a node says it. */
import { QuorliteError } from '../../../wire/error.ts';

/** Converts an IndexedDB error to `STORAGE_FAILED`. */
export function idbFailed(label: string, error: unknown): QuorliteError {
  if (error instanceof QuorliteError) return error;
  const full = error instanceof Error && error.name === 'QuotaExceededError';
  const message = error instanceof Error ? error.message || error.name : String(error);
  return new QuorliteError('STORAGE_FAILED', `${label}: ${message}`, {
    outcome: 'unknown',
    hint: full
      ? "the browser's quota is full: free some space or request persistent storage; no acknowledged write is lost"
      : "the browser's storage failed: reload the page",
    cause: error,
  });
}
