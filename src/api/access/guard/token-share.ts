/**
 * One token's share of a node, across all its connections: rate limits, concurrency and quotas.
 * Excess requests wait in the token's own queues, so a heavy client delays only itself.
 */
import type { ReadClient } from '../../../node/contract.ts';
import type { Platform } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { TokenLimits } from '../../../wire/access/grant.ts';
import { RateLimiter } from '../rate-limiter.ts';
import {
  SYNC_BURST_SECONDS,
  SYNC_SESSIONS_PER_SECOND,
  SYNC_STEPS_PER_WRITE,
} from '../sync-limits.ts';
import { PaidWrites } from './paid-writes.ts';
import { Queue } from './queue.ts';
import { Quotas, reserveAbove, type SharedNode } from './quotas.ts';
import type { TokenContention } from './token-contention.ts';

const CONCURRENCY = 64;
/** The fraction of `maxPendingBytes` at which a token's further requests wait in its queue. */
const PENDING_SHARE = 3 / 8;

/** Sessions have their own rate, because clients open and close them implicitly. Only actions count steps. */
export type Work = 'reads' | 'writes' | 'calls' | 'sessions' | 'steps';

/** The node's read scheduler treats a share as one client. */
export class TokenShare implements ReadClient {
  readonly reads: Queue;
  readonly writes: Queue;
  readonly quotas: Quotas;
  /** Undefined unless a rate limits writes. */
  readonly paid: PaidWrites | undefined;
  readonly reading: Set<{ readonly client?: ReadClient | undefined }> = new Set();

  readonly #clock: Platform['clock'];
  readonly #burstSeconds: number;
  readonly #rates = new Map<Work, { readonly rate: RateLimiter; readonly error: QuorliteError }>();

  constructor(
    limits: TokenLimits,
    context: SharedNode,
    contention: TokenContention,
    isSyncOnly: boolean = false,
  ) {
    const { platform } = context;
    const { concurrency = CONCURRENCY, readsPerSecond, writesPerSecond, callsPerSecond } = limits;
    const bytes = PENDING_SHARE * context.limits.maxPendingBytes;
    const reserve = reserveAbove(limits.concurrency, concurrency);
    this.reads = new Queue(concurrency, reserve, bytes, platform, contention, this);
    this.writes = new Queue(concurrency, reserve, bytes, platform, contention, this);
    this.quotas = new Quotas(context, limits);
    this.paid = writesPerSecond || callsPerSecond ? new PaidWrites() : undefined;
    this.#clock = platform.clock;
    this.#burstSeconds = isSyncOnly ? SYNC_BURST_SECONDS : 1;
    this.#limit('reads', readsPerSecond);
    this.#limit('writes', writesPerSecond);
    this.#limit('steps', SYNC_STEPS_PER_WRITE * (writesPerSecond ?? 0));
    this.#limit('calls', callsPerSecond);
    const sessionsPerSecond = 2 * ((writesPerSecond ?? 0) + (callsPerSecond ?? 0));
    this.#limit('sessions', isSyncOnly ? SYNC_SESSIONS_PER_SECOND : sessionsPerSecond);
  }

  /**
   * The minimum over the token's connections, so that one stalled connection does not block the
   * others.
   */
  get bufferedBytes(): number {
    let least = this.reading.size === 0 ? 0 : Infinity;
    for (const { client } of this.reading) least = Math.min(least, client?.bufferedBytes ?? 0);
    return least;
  }

  /** Counts a request. Throws `RATE_LIMITED`. */
  count(work: Work): void {
    if (!this.take(work)) throw this.#rates.get(work)!.error;
  }

  /** Counts a request, unless that would exceed the rate. */
  take(work: Work): boolean {
    return this.#rates.get(work)?.rate.take(this.#clock.monotonicMs()) ?? true;
  }

  /** Counts more for a request that was admitted. */
  charge(work: Work, requests: number): void {
    this.#rates.get(work)?.rate.charge(requests, this.#clock.monotonicMs());
  }

  #limit(work: Work, perSecond: number | undefined): void {
    if (!perSecond) return;
    const message = `this token is limited to ${perSecond} ${work} per second`;
    const error = new QuorliteError('RATE_LIMITED', message, { hint: 'try again in a second' });
    this.#rates.set(work, {
      rate: new RateLimiter(perSecond, this.#burstSeconds * perSecond),
      error,
    });
  }
}
