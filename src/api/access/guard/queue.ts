/**
 * The request queue of one token. It limits concurrency and bytes in flight, and serves databases and their connections
 * round-robin. Each database has a share of its limits. A flood is paced while other tokens use the node.
 */
import { FairQueues } from '../../../node/reads/fairness.ts';
import type { Platform, TimerHandle } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
import { Shares } from '../../../util/shares.ts';
import type { DatabaseId } from '../../../wire/databases.ts';
import type { TokenContention } from './token-contention.ts';

const MAX_WAITING = 4096;
const MAX_WAITING_BYTES = 32 * 1024 * 1024;
/** Interval between deadline checks while requests wait. */
const CHECK_INTERVAL_MS = 50;
/** A backlog above both thresholds is a flood. */
const FLOOD = { waiting: 256, perSlot: 4 } as const;
/**
 * Under contention, a flood starts this fraction of its slots and then pauses, which leaves the
 * event loop free for other tokens.
 */
const PACE = { part: 1 / 8, pauseMs: 1 } as const;

export interface Job {
  /** Jobs of one client and database start in order. */
  readonly client: object;
  readonly database: DatabaseId;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** If it returns true, the timeout restarts. */
  readonly isDelayed?: (() => boolean) | undefined;
  /** Called with the remaining timeout. The job must call `Queue.leave` with its database and `bytes` when it finishes. */
  start(timeoutMs: number): void;
  refuse(error: QuorliteError): void;
}

export class Queue {
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  readonly #waiting = new FairQueues<object, { readonly job: Job; deadline: number }>();
  readonly #slots: number;
  readonly #reserve: number;
  readonly #contention: TokenContention;
  readonly #owner: object;
  /** A job starts while one byte is free, so a job of any size can run. */
  readonly #maxBytes: number;
  readonly #running = new Shares();
  readonly #runningBytes = new Shares();
  readonly #waitingBytes = new Shares();
  #isFilling = false;
  #isEntering = false;
  /** The databases of the jobs that finished synchronously in this tick. */
  readonly #spent: DatabaseId[] = [];
  #timer: TimerHandle | null = null;
  #full: QuorliteError | undefined;

  constructor(
    slots: number,
    reserve: number,
    bytes: number,
    platform: Pick<Platform, 'clock' | 'timers'>,
    contention: TokenContention,
    owner: object,
  ) {
    this.#slots = slots;
    this.#reserve = reserve;
    this.#maxBytes = Math.ceil(bytes);
    this.#platform = platform;
    this.#contention = contention;
    this.#owner = owner;
  }

  enter(job: Job): void {
    const { database } = job;
    const now = this.#platform.clock.monotonicMs();
    if (!this.#isFlood) this.#contention.record(this.#owner, now);
    if (this.#hasCapacity(database) && this.#waiting.lengthOf(database) === 0) {
      this.occupy(database, job.bytes);
      this.#isEntering = true;
      job.start(job.timeoutMs);
      this.#isEntering = false;
    } else if (
      this.#waiting.isFull(MAX_WAITING, database) ||
      !this.#waitingBytes.fits(database, 1, MAX_WAITING_BYTES)
    ) {
      this.#full ??= new QuorliteError(
        'RATE_LIMITED',
        'too many requests are queued for this token',
        {
          hint: 'send fewer concurrent requests',
        },
      );
      job.refuse(this.#full);
    } else {
      this.#waitingBytes.charge(database, job.bytes);
      this.#waiting.add(job.client, { job, deadline: now + job.timeoutMs }, database);
      this.#scheduleExpiry();
    }
  }

  /** Takes a slot without queueing, until `leave`. */
  occupy(database: DatabaseId, bytes: number = 0): void {
    this.#running.charge(database, 1);
    this.#runningBytes.charge(database, bytes);
  }

  /**
   * Releases a slot. Waiting jobs start in a later tick, because the node may be delivering
   * results.
   */
  leave(database: DatabaseId, bytes: number = 0): void {
    this.#runningBytes.charge(database, -bytes);
    if (!this.#isEntering) this.#release(database);
    // Hold the slot until the next tick. Otherwise synchronous reads could monopolise the event
    // loop.
    else if (this.#spent.push(database) === 1) this.#platform.timers.soon(this.#releaseSpent);
  }

  readonly #releaseSpent = (): void => {
    for (const database of this.#spent.splice(0)) this.#release(database);
  };

  #release(database: DatabaseId): void {
    this.#running.charge(database, -1);
    this.#fillLater();
  }

  readonly #hasCapacity = (database: DatabaseId): boolean =>
    this.#running.fits(database, 1, this.#slots, this.#reserve) &&
    this.#runningBytes.fits(database, 1, this.#maxBytes);

  /** The free slots, or else those of the reserve. */
  get #free(): number {
    const free = this.#slots - this.#running.used;
    return free > 0 ? free : free + this.#reserve;
  }

  get #isFlood(): boolean {
    return this.#waiting.length > Math.max(FLOOD.waiting, FLOOD.perSlot * this.#slots);
  }

  #fillLater(): void {
    if (this.#isFilling || !this.#waiting.some(this.#hasCapacity)) return;
    const { clock, timers } = this.#platform;
    this.#isFilling = true;
    if (this.#isFlood && this.#contention.isContended(this.#owner, clock.monotonicMs())) {
      timers.after(PACE.pauseMs, () => this.#fill(Math.ceil(PACE.part * this.#slots)));
    } else timers.soon(() => this.#fill(this.#free));
  }

  #fill(count: number): void {
    this.#isFilling = false;
    const now = this.#platform.clock.monotonicMs();
    for (let left = count; left > 0; left--) {
      const next = this.#waiting.next(undefined, this.#hasCapacity);
      if (next === undefined) return;
      this.#waitingBytes.charge(next.job.database, -next.job.bytes);
      this.occupy(next.job.database, next.job.bytes);
      next.job.start(Math.max(1, next.deadline - now));
    }
    this.#fillLater();
  }

  #scheduleExpiry(): void {
    this.#timer ??= this.#platform.timers.after(CHECK_INTERVAL_MS, () => {
      this.#timer = null;
      const now = this.#platform.clock.monotonicMs();
      const expired = this.#waiting.takeAll((waiting) => {
        if (waiting.job.isDelayed?.()) waiting.deadline = now + waiting.job.timeoutMs;
        return waiting.deadline <= now;
      });
      for (const { job } of expired) {
        this.#waitingBytes.charge(job.database, -job.bytes);
        job.refuse(new QuorliteError('TIMEOUT', "the request timed out in this token's queue"));
      }
      if (this.#waiting.length > 0) this.#scheduleExpiry();
    });
  }
}
