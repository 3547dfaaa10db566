/**
 * How a client follows a live query: which failures end it, how long it pauses after others, and how many it may follow at once. News
 * is asked for when the caller has taken the last, so that nothing piles up for a slow one.
 */
import type { QuorliteError } from '../../wire/error.ts';
import { LIVE } from '../../wire/live.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { DecodeOptions, IntegerMode } from '../contract.ts';
import type { CallLimits, DriverQuery, DriverResult, Freshness } from '../driver.ts';
import type { FollowOptions, LiveRows } from './contract.ts';
import { type Difference, Differences } from './differences.ts';
import { ownRow } from './own-row.ts';
import { following } from './pace.ts';
import { Staleness } from './staleness.ts';
import type { Tools } from './tools.ts';

/** The first pause after a failure, and the longest, milliseconds. */
const AGAIN_MS = 250;
const LONGEST_MS = 4000;
/** Comparing rows gives way to others after so long, milliseconds. */
const SLICE_MS = 10;
/** Each takes one of the 1,024 requests of a connection, and other calls need some, too. */
const CLIENT_QUERIES = 500;

/** A live query as it was asked for. */
export interface Followed extends FollowOptions, DecodeOptions {
  readonly query: DriverQuery;
  /** Its parameters. */
  readonly encoded: Uint8Array;
  readonly limits: CallLimits;
  readonly integers: IntegerMode;
  /** Ends it. */
  readonly stop: AbortController;
  /** What ends the live queries that the client follows. */
  readonly all: Set<AbortController>;
}

/** The results of a live query, until it is stopped. */
export async function* follow<T>(
  tools: Tools,
  followed: Followed,
): AsyncGenerator<LiveRows<T>, undefined> {
  const {
    stop,
    all,
    limits: { signal },
    key = [],
    format = 'objects',
  } = followed;
  const refuse = (what: string): Error => new tools.QuorliteError('BAD_REQUEST', what);
  if (format !== 'objects' && format !== 'arrays')
    throw refuse("format must be 'objects' or 'arrays'");
  if (all.size >= CLIENT_QUERIES) {
    const what = `a client can run at most ${CLIENT_QUERIES} live queries: stop some, or use another client`;
    throw new tools.QuorliteError('OVERLOADED', what);
  }
  const abort = (): void => {
    all.delete(stop);
    stop.abort(signal?.reason);
  };
  all.add(stop);
  if (signal?.aborted) abort();
  signal?.addEventListener('abort', abort);
  try {
    const differences = new Differences([key].flat(), refuse);
    let shown: readonly T[] = [];
    const isSession = following(followed.query.consistency) === 'session';
    const staleness = new Staleness(tools, followed.onStale, isSession);
    let answer = await ask(tools, followed, '', followed.query);
    for (; ; answer = await news(tools, followed, staleness, differences.version, answer.index)) {
      await staleness.responded(answer.lagMs, stop.signal);
      const difference = await inSlices(tools, differences.take(answer), stop.signal);
      if (difference === null) continue;
      const rows: LiveRows<T> = present(tools, followed, difference, shown, answer.index);
      // The caller may sort its own.
      shown = rows.slice();
      yield rows;
    }
  } catch (error) {
    if (signal?.aborted || !stop.signal.aborted) throw error;
    // The client was closed; `return` gives no reason.
    if (stop.signal.reason instanceof tools.QuorliteError) throw stop.signal.reason;
  } finally {
    signal?.removeEventListener('abort', abort);
    all.delete(stop);
  }
}

/** The next answer, from whichever node; never one older than `minIndex`. */
async function news(
  tools: Tools,
  followed: Followed,
  staleness: Staleness,
  version: string,
  minIndex: number,
): Promise<DriverResult> {
  const { driver } = tools;
  const { query, stop } = followed;
  const consistency = following(query.consistency);
  const isSession = consistency === 'session';
  let freshness: Freshness = { consistency, minIndex: isSession ? undefined : minIndex };
  for (let failures = 0; ; failures++) {
    const askedAt = driver.monotonicMs();
    try {
      return await ask(tools, followed, version, freshness, failures ? 0 : staleness.waitMs);
    } catch (thrown) {
      const error = thrown as QuorliteError;
      // A client inside the node that stops is told at once, a remote one after it has tried the others.
      const isOver = error.code === 'SHUTTING_DOWN' && driver.monotonicMs() - askedAt < AGAIN_MS;
      if (!error.retryable || isOver) throw error;
      staleness.report(error);
    }
    // As new without an index, which an observer that has started over may never reach.
    if (!isSession) freshness = { consistency: 'linearizable', minIndex: undefined };
    const pause = Math.min(AGAIN_MS * 2 ** failures, LONGEST_MS);
    await driver.pause((pause * (1 + driver.random())) / 2, stop.signal);
  }
}

function ask(
  { driver, told }: Tools,
  { query, encoded, limits, stop: { signal } }: Followed,
  version: string,
  { consistency, minIndex }: Freshness,
  waitMs: number = 0,
): Promise<DriverResult> {
  const params = [query.sql, encoded, version, waitMs];
  const timeoutMs = Math.min(limits.timeoutMs + waitMs, 2 ** 31 - 1);
  return new Promise((resolve, reject) => {
    const read = { sql: LIVE, call: true, params, consistency, minIndex, tables: false };
    driver.query({ ...read, listens: true }, { signal, timeoutMs }, (error, result) =>
      result ? resolve(result) : reject(told(error!, LIVE)),
    );
  });
}

async function inSlices<T>({ driver }: Tools, steps: Steps<T>, signal: AbortSignal): Promise<T> {
  let since = driver.monotonicMs();
  for (;;) {
    const { done, value } = steps.next();
    if (driver.monotonicMs() - since >= SLICE_MS) {
      await driver.pause(0, signal);
      since = driver.monotonicMs();
    }
    if (done) return value;
  }
}

/** The rows as the caller gets them. */
function present<T>(
  { toArrays, toObjects }: Tools,
  { format, integers, decode }: Followed,
  { columns, rows, from, added, changed, removed }: Difference,
  before: readonly T[],
  index: number,
): LiveRows<T> {
  const fresh = rows.filter((_, at) => from[at]! < 0).map(ownRow);
  const made = (format === 'arrays' ? toArrays : toObjects)(
    columns,
    fresh,
    integers,
    decode,
  ) as T[];
  let next = 0;
  const all = from.map((at) => (at < 0 ? made[next++]! : before[at]!));
  // Not enumerable: whatever compares, prints or copies the rows sees an array.
  return Object.defineProperties(all, {
    index: hidden(index),
    columns: hidden(columns.map((column) => ({ ...column }))),
    added: hidden(added.map((at) => all[at])),
    changed: hidden(changed.map((at) => all[at])),
    removed: hidden(removed.map((at) => before[at])),
  }) as LiveRows<T>;
}

/** Configurable, or the proxies of Vue and Svelte could not wrap it. */
function hidden(value: unknown): PropertyDescriptor {
  return { value, configurable: true };
}
