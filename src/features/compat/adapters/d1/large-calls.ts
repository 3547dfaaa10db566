/** Runs the large calls of an isolate serially, because a client holds several copies of a request while it sends it. */
import type { OrmStatement } from '../connection.ts';

const LARGE_BYTES = 2 * 1024 * 1024;
const NUMBER_BYTES = 8;
const POLL_MS = 25;
/** A call that has missed this many polls has ended with its request. Polls do not count time in which the isolate is busy. */
const MISSED_POLLS_MAX = 40;

/** The running call. Others poll it, because the platform cancels the promises and timers of a request that ends. */
let running: { beats: number } | null = null;

export function isLarge(statements: readonly OrmStatement[]): boolean {
  return lengthOf(statements) > LARGE_BYTES;
}

/** The approximate size of a call. A character counts as one byte. */
export function lengthOf(statements: readonly OrmStatement[]): number {
  let bytes = 0;
  for (const { sql, params } of statements) {
    bytes += sql.length;
    for (const value of params)
      bytes += (value as ArrayLike<unknown> | null)?.length ?? NUMBER_BYTES;
  }
  return bytes;
}

export async function runSerially<T>(call: () => Promise<T>): Promise<T> {
  for (let missed = 0; running !== null && missed < MISSED_POLLS_MAX;) {
    const other = running;
    const { beats } = other;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    missed = running === other && other.beats === beats ? missed + 1 : 0;
  }
  const own = { beats: 0 };
  running = own;
  const heartbeat = setInterval(() => own.beats++, POLL_MS);
  try {
    return await call();
  } finally {
    clearInterval(heartbeat);
    if (running === own) running = null;
  }
}
