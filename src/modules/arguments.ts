/**
 * How many names or keys a page of a list has (prefix, after, limit), and which arguments operations of several modules accept. What is wrong
 * is `BAD_REQUEST`.
 */
import { badRequest, QuorliteError } from '../wire/error.ts';
import type { BoundValue } from '../wire/value.ts';

/** A name or a key: `what` it is, and its greatest length in UTF-16 units. */
export function textIn(given: BoundValue | undefined, what: string, most: number): string {
  if (typeof given === 'string' && given !== '' && given.length <= most) return given;
  throw badRequest(`${what} is a text of 1 to ${most} characters`);
}

/** A whole number within bounds; `what` it is. */
export function wholeIn(
  given: BoundValue | undefined,
  what: string,
  least: number,
  most: number,
): number {
  const number = given as number;
  if (Number.isSafeInteger(number) && number >= least && number <= most) return number;
  throw badRequest(`${what} is a whole number from ${least} to ${most}`);
}

/** Milliseconds that a read may wait for a change; 0 when nothing was said. */
export function waitIn(given: BoundValue | undefined): number {
  return wholeIn(given ?? 0, 'waitMs', 0, Number.MAX_SAFE_INTEGER);
}

/** Longest lease, milliseconds: a day. */
export const MAX_LEASE_MS = 86_400_000;

/** Most names or keys that are listed at once. */
const MAX_LISTED = 1000;

/** Which names or keys are listed: how they begin, behind which one, how many. Null for what was not said. */
export function listIn([prefix, after, limit]: readonly BoundValue[]): [string, string, number] {
  const most = limit ?? 100;
  if (typeof (prefix ?? '') !== 'string' || typeof (after ?? '') !== 'string') {
    throw badRequest('prefix and after are texts');
  }
  if (Number.isSafeInteger(most) && (most as number) > 0 && (most as number) <= MAX_LISTED) {
    return [(prefix ?? '') as string, (after ?? '') as string, most as number];
  }
  throw badRequest(`limit is a whole number from 1 to ${MAX_LISTED}`);
}

/** Milliseconds that a new record lives; `Infinity` when nothing was said. */
export function ttlIn(given: BoundValue | undefined): number {
  const ttlMs = given ?? Number.POSITIVE_INFINITY;
  if (ttlMs === Number.POSITIVE_INFINITY) return ttlMs;
  if (Number.isSafeInteger(ttlMs) && (ttlMs as number) > 0) return ttlMs as number;
  throw badRequest('ttlMs must be a whole number of milliseconds from 1 on');
}

/** Throws `ENTRY_TOO_LARGE` for a value of more than `most` bytes; `taker` does not take it, and `setting` bounds all of them. */
export function refuseLarge(
  value: string | { readonly length: number },
  most: number,
  taker: string,
  setting: string,
): void {
  // No character takes more than three bytes.
  if (value.length * 3 <= most) return;
  const { length } = typeof value === 'string' ? new TextEncoder().encode(value) : value;
  if (length <= most) return;
  throw new QuorliteError(
    'ENTRY_TOO_LARGE',
    `the value has ${length} bytes, ${taker} takes ${most}`,
    { hint: `raise the cluster settings valueBytes and ${setting}` },
  );
}
