/**
 * The share of a node that one token gets, over however many connections: its rates, and how many of its reads and writes are in the
 * node at once unless its limits say. The rest wait in its own queues, so that who sends much holds up itself.
 */
import type { ReadClient } from '../../../node/contract.ts';
import type { Platform } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../wire/error.ts';
import type { TokenLimits } from '../../../wire/grant.ts';
import { Rate } from '../rate.ts';
import type { Company } from './company.ts';
import { Queue } from './queue.ts';
import { Quotas, type SharedNode } from './quotas.ts';

const CONCURRENCY = 64;

/** Kinds of work. Opening and closing a session is a write that no user has asked for: it is counted apart. */
export type Work = 'reads' | 'writes' | 'calls' | 'sessions';

/** See the file's comment. To the node's queues of reads it is one client. */
export class Share implements ReadClient {
  readonly reads: Queue;
  readonly writes: Queue;
  readonly quotas: Quotas;
  /** Its reads that are in the node. */
  readonly reading: Set<{ readonly client?: ReadClient | undefined }> = new Set();
  /** Its streams of rows and exports that are open. */
  streams = 0;
  readonly #clock: Platform['clock'];
  readonly #rates = new Map<Work, { readonly rate: Rate; readonly error: QuorliteError }>();

  constructor(limits: TokenLimits, host: SharedNode, company: Company) {
    const { platform } = host;
    const { concurrency = CONCURRENCY, readsPerSecond, writesPerSecond, callsPerSecond } = limits;
    this.reads = new Queue(concurrency, platform, company, this);
    this.writes = new Queue(concurrency, platform, company, this);
    this.quotas = new Quotas(host, limits);
    this.#clock = platform.clock;
    this.#limit('reads', readsPerSecond);
    this.#limit('writes', writesPerSecond);
    this.#limit('calls', callsPerSecond);
    this.#limit('sessions', 2 * ((writesPerSecond ?? 0) + (callsPerSecond ?? 0)));
  }

  /** That of its quickest connection: one that takes no answers must not stop the others. */
  get bufferedBytes(): number {
    let least = this.reading.size === 0 ? 0 : Infinity;
    for (const { client } of this.reading) least = Math.min(least, client?.bufferedBytes ?? 0);
    return least;
  }

  /** Counts a request. Throws `RATE_LIMITED`. */
  count(work: Work): void {
    const limited = this.#rates.get(work);
    if (limited?.rate.take(this.#clock.monotonicMs()) === false) throw limited.error;
  }

  #limit(work: Work, perSecond: number | undefined): void {
    if (!perSecond) return;
    const message = `this token is limited to ${perSecond} ${work} per second`;
    const error = new QuorliteError('RATE_LIMITED', message, { hint: 'try again in a second' });
    this.#rates.set(work, { rate: new Rate(perSecond), error });
  }
}
