/**
 * The request queue of one token. It limits concurrency and bytes in flight, and serves connections round-robin. A flood
 * is paced while other tokens use the node.
 */
import { ClientQueues } from '../../../node/reads/client-queues.ts';
import type { Platform, TimerHandle } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../util/error.ts';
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
  /** Jobs of one client start in order. */
  readonly client: object;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** If it returns true, the timeout restarts. */
  readonly isHeldUp?: (() => boolean) | undefined;
  /** Called with the remaining timeout. The job must call `Queue.leave` with its `bytes` when it finishes. */
  start(timeoutMs: number): void;
  refuse(error: QuorliteError): void;
}

export class Queue {
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  readonly #waiting = new ClientQueues<object, { readonly job: Job; deadline: number }>();
  readonly #slots: number;
  readonly #contention: TokenContention;
  readonly #owner: object;
  #free: number;
  /** A job starts while this is positive, so a job of any size can run. */
  #freeBytes: number;
  #bytes = 0;
  #isFilling = false;
  #isEntering = false;
  /** Slots of jobs that finished synchronously in this tick. */
  #spent = 0;
  #timer: TimerHandle | null = null;
  #full: QuorliteError | undefined;

  constructor(
    slots: number,
    bytes: number,
    platform: Pick<Platform, 'clock' | 'timers'>,
    contention: TokenContention,
    owner: object,
  ) {
    this.#slots = slots;
    this.#free = slots;
    this.#freeBytes = bytes;
    this.#platform = platform;
    this.#contention = contention;
    this.#owner = owner;
  }

  enter(job: Job): void {
    const { length } = this.#waiting;
    const now = this.#platform.clock.monotonicMs();
    if (!this.#isFlood) this.#contention.record(this.#owner, now);
    if (this.#hasCapacity && length === 0) {
      this.#free--;
      this.#freeBytes -= job.bytes;
      this.#isEntering = true;
      job.start(job.timeoutMs);
      this.#isEntering = false;
    } else if (length >= MAX_WAITING || this.#bytes >= MAX_WAITING_BYTES) {
      this.#full ??= new QuorliteError(
        'RATE_LIMITED',
        'too many requests are queued for this token',
        {
          hint: 'send fewer concurrent requests',
        },
      );
      job.refuse(this.#full);
    } else {
      this.#bytes += job.bytes;
      this.#waiting.add(job.client, { job, deadline: now + job.timeoutMs });
      this.#scheduleExpiry();
    }
  }

  /** Takes a slot without queueing, until `leave`. */
  occupy(): void {
    this.#free--;
  }

  /**
   * Releases a slot. Waiting jobs start in a later tick, because the node may be delivering
   * results.
   */
  leave(bytes: number = 0): void {
    this.#freeBytes += bytes;
    if (!this.#isEntering) this.#release(1);
    // Hold the slot until the next tick. Otherwise synchronous reads could monopolise the event
    // loop.
    else if (this.#spent++ === 0) this.#platform.timers.soon(this.#releaseSpent);
  }

  readonly #releaseSpent = (): void => {
    this.#release(this.#spent);
    this.#spent = 0;
  };

  #release(slots: number): void {
    this.#free += slots;
    this.#fillLater();
  }

  get #hasCapacity(): boolean {
    return this.#free > 0 && this.#freeBytes > 0;
  }

  get #isFlood(): boolean {
    return this.#waiting.length > Math.max(FLOOD.waiting, FLOOD.perSlot * this.#slots);
  }

  #fillLater(): void {
    if (this.#isFilling || !this.#hasCapacity || this.#waiting.length === 0) return;
    const { clock, timers } = this.#platform;
    this.#isFilling = true;
    if (this.#isFlood && this.#contention.isContended(this.#owner, clock.monotonicMs())) {
      timers.after(PACE.pauseMs, () => this.#fill(Math.ceil(PACE.part * this.#slots)));
    } else timers.soon(() => this.#fill(this.#free));
  }

  #fill(count: number): void {
    this.#isFilling = false;
    const now = this.#platform.clock.monotonicMs();
    for (let left = count; left > 0 && this.#hasCapacity; left--) {
      const next = this.#waiting.next();
      if (next === undefined) return;
      this.#bytes -= next.job.bytes;
      this.#freeBytes -= next.job.bytes;
      this.#free--;
      next.job.start(Math.max(1, next.deadline - now));
    }
    this.#fillLater();
  }

  #scheduleExpiry(): void {
    this.#timer ??= this.#platform.timers.after(CHECK_INTERVAL_MS, () => {
      this.#timer = null;
      const now = this.#platform.clock.monotonicMs();
      const expired = this.#waiting.takeAll((waiting) => {
        if (waiting.job.isHeldUp?.()) waiting.deadline = now + waiting.job.timeoutMs;
        return waiting.deadline <= now;
      });
      for (const { job } of expired) {
        this.#bytes -= job.bytes;
        job.refuse(new QuorliteError('TIMEOUT', "the request timed out in this token's queue"));
      }
      if (this.#waiting.length > 0) this.#scheduleExpiry();
    });
  }
}
