/**
 * How a client follows a live query: which failures end it, how long it pauses after others, and how many it may follow at once. News
 * is asked for when the caller has taken the last, so that nothing piles up for a slow one.
 */
import { badRequest, QuorliteError } from '../../wire/error.ts';
import { LIVE } from '../../wire/live.ts';
import type { Steps } from '../../wire/long-result.ts';
import type { DecodeOptions, IntegerMode } from '../contract.ts';
import type { CallLimits, Driver, DriverQuery, DriverResult, Freshness } from '../driver.ts';
import { told } from '../module-calls.ts';
import { copyRow, toArrays, toObjects } from '../rows.ts';
import type { FollowOptions, LiveRows } from './contract.ts';
import { type Difference, Differences } from './differences.ts';
import { following, LAG_MS, WAIT_MS } from './pace.ts';

/** The first pause after a failure, and the longest, milliseconds. */
const AGAIN_MS = 250;
const LONGEST_MS = 4000;
/** Comparing rows gives way to others after so long, milliseconds. */
const SLICE_MS = 10;
/** Each takes one of the 1,024 requests of a connection, and other calls need some, too. */
const CLIENT_QUERIES = 500;
/** A high lag must last this long, which hides elections and reconnects. It is also the polling interval meanwhile. */
const CONFIRM_MS = 1000;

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
  driver: Driver,
  followed: Followed,
): AsyncGenerator<LiveRows<T>, undefined> {
  const {
    stop,
    all,
    limits: { signal },
    key = [],
    format = 'objects',
  } = followed;
  if (format !== 'objects' && format !== 'arrays')
    throw badRequest("format must be 'objects' or 'arrays'");
  if (all.size >= CLIENT_QUERIES) {
    const what = `a client can run at most ${CLIENT_QUERIES} live queries: stop some, or use another client`;
    throw new QuorliteError('OVERLOADED', what);
  }
  const abort = (): void => {
    all.delete(stop);
    stop.abort(signal?.reason);
  };
  all.add(stop);
  if (signal?.aborted) abort();
  signal?.addEventListener('abort', abort);
  try {
    const differences = new Differences([key].flat(), badRequest);
    let shown: readonly T[] = [];
    const isSession = following(followed.query.consistency) === 'session';
    const staleness = new Staleness(driver, followed.onStale, isSession);
    let answer = await ask(driver, followed, '', followed.query);
    for (; ; answer = await news(driver, followed, staleness, differences.version, answer.index)) {
      await staleness.responded(answer.lagMs, stop.signal);
      const difference = await inSlices(driver, differences.take(answer), stop.signal);
      if (difference === null) continue;
      const rows: LiveRows<T> = present(followed, difference, shown, answer.index);
      // The caller may sort its own.
      shown = rows.slice();
      yield rows;
    }
  } catch (error) {
    if (signal?.aborted || !stop.signal.aborted) throw error;
    // The client was closed; `return` gives no reason.
    if (stop.signal.reason instanceof QuorliteError) throw stop.signal.reason;
  } finally {
    signal?.removeEventListener('abort', abort);
    all.delete(stop);
  }
}

/** The next answer, from whichever node; never one older than `minIndex`. */
async function news(
  driver: Driver,
  followed: Followed,
  staleness: Staleness,
  version: string,
  minIndex: number,
): Promise<DriverResult> {
  const { query, stop } = followed;
  const consistency = following(query.consistency);
  const isSession = consistency === 'session';
  let freshness: Freshness = { consistency, minIndex: isSession ? undefined : minIndex };
  for (let failures = 0; ; failures++) {
    const askedAt = driver.monotonicMs();
    try {
      return await ask(driver, followed, version, freshness, failures ? 0 : staleness.waitMs);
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
  driver: Driver,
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

async function inSlices<T>(driver: Driver, steps: Steps<T>, signal: AbortSignal): Promise<T> {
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
  { format, integers, decode }: Followed,
  { columns, rows, from, added, changed, removed }: Difference,
  before: readonly T[],
  index: number,
): LiveRows<T> {
  const fresh = rows.filter((_, at) => from[at]! < 0).map(copyRow);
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

/**
 * Decides when a live query calls `onStale`. A query is stale when its requests fail. A `session` query stays on its node
 * and never fails for lag, so it is also stale when that node keeps reporting a high or unknown replication lag.
 */
class Staleness {
  /** How long the next request may wait for a change: until the node's lag could exceed the limit. */
  waitMs: number = WAIT_MS;
  readonly #driver: Driver;
  readonly #onStale: FollowOptions['onStale'];
  readonly #watchesLag: boolean;
  #isStale = false;
  #laggingSince: number | null = null;

  constructor(driver: Driver, onStale: FollowOptions['onStale'], isSession: boolean) {
    this.#driver = driver;
    this.#onStale = onStale;
    this.#watchesLag = isSession && onStale !== undefined;
  }

  /** Records the lag that a response reported; null if the node does not know it. */
  async responded(lagMs: number | null, signal: AbortSignal): Promise<void> {
    const lag = this.#watchesLag ? (lagMs ?? Infinity) : 0;
    this.waitMs = Math.max(CONFIRM_MS, WAIT_MS - lag);
    if (lag < LAG_MS) {
      this.#laggingSince = null;
      this.report(null);
      return;
    }
    const now = this.#driver.monotonicMs();
    this.#laggingSince ??= now;
    if (this.#isStale || now - this.#laggingSince < CONFIRM_MS) return;
    const reason = await this.#explain(signal);
    if (!signal.aborted) this.report(reason);
  }

  /** Calls `onStale` if the query has become stale or current. */
  report(reason: QuorliteError | null): void {
    if (this.#isStale === (reason !== null)) return;
    this.#isStale = reason !== null;
    this.#onStale?.(reason);
  }

  /** The node's status has the cause, such as an expired token. */
  async #explain(signal: AbortSignal): Promise<QuorliteError> {
    const status = await this.#driver.status({ signal, timeoutMs: CONFIRM_MS }).catch(() => null);
    const cause = status?.waiting || `the replication lag may exceed ${LAG_MS} ms`;
    return new QuorliteError('NOT_READY', `the live query is not receiving updates: ${cause}`);
  }
}
