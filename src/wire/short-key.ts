/**
 * Short keys: the idempotency keys that clients generate for one call. The cluster keeps their records for minutes instead of
 * a day. A key carries the client's date, so the cluster can refuse one whose record it may have dropped (`KEY_REFUSED`).
 *
 * The date is part of the text, because earlier releases refuse unknown fields. They treat it as an ordinary key.
 */

const PREFIX = 'quorlite-short-key.';
const SHORT_KEY = /^quorlite-short-key\.(\d{1,15})\./;

/**
 * The cluster keeps a record at least this long. A refusal that comes later after the first attempt leaves the write in doubt,
 * so a call with a longer timeout does not use a short key.
 */
export const SHORT_KEY_RETRY_MS = 60_000;

/** `date` is in Unix milliseconds, and `unique` is random. */
export function shortKey(date: number, unique: string): string {
  return `${PREFIX}${Math.floor(date)}.${unique}`;
}

/** Null for an ordinary key. This decides results, so it must not change. */
export function dateOfShortKey(key: string): number | null {
  const match = SHORT_KEY.exec(key);
  return match && Number(match[1]);
}
