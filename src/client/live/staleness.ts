/**
 * Decides when a live query calls `onStale`. A query is stale when its requests fail. A `session` query stays on its node
 * and never fails for lag, so it is also stale when that node keeps reporting a high or unknown replication lag.
 */
import type { QuorliteError } from '../../wire/error.ts';
import type { FollowOptions } from './contract.ts';
import { LAG_MS, WAIT_MS } from './pace.ts';
import type { Tools } from './tools.ts';

/** A high lag must last this long, which hides elections and reconnects. It is also the polling interval meanwhile. */
const CONFIRM_MS = 1000;

/** The staleness of one live query. */
export class Staleness {
  /** How long the next request may wait for a change: until the node's lag could exceed the limit. */
  waitMs: number = WAIT_MS;
  readonly #tools: Tools;
  readonly #onStale: FollowOptions['onStale'];
  readonly #watchesLag: boolean;
  #isStale = false;
  #laggingSince: number | null = null;

  constructor(tools: Tools, onStale: FollowOptions['onStale'], isSession: boolean) {
    this.#tools = tools;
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
    const now = this.#tools.driver.monotonicMs();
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
    const { driver, QuorliteError } = this.#tools;
    const status = await driver.status({ signal, timeoutMs: CONFIRM_MS }).catch(() => null);
    const cause = status?.waiting || `the replication lag may exceed ${LAG_MS} ms`;
    return new QuorliteError('NOT_READY', `the live query is not receiving updates: ${cause}`);
  }
}
