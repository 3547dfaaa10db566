/**
 * How many requests of one token may wait for their turn, and how large they may be together; from how many on they are a flood, which is
 * paced while other tokens use the node. Its connections take turns.
 */
import { ClientQueues } from '../../../node/reads/client-queues.ts';
import type { Platform, TimerHandle } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../wire/error.ts';
import type { Company } from './company.ts';

const MAX_WAITING = 4096;
const MAX_WAITING_BYTES = 32 * 1024 * 1024;
/** How often deadlines are looked at while something waits, milliseconds. */
const LOOK_MS = 50;
/** More than so many that wait, and more than so many for each place, are a flood. */
const FLOOD = { waiting: 256, perPlace: 4 } as const;
/** In company a flood fills this part of its places, then pauses. Else the loop would never be free when another's request comes. */
const PACE = { part: 1 / 8, pauseMs: 1 } as const;

/** A request that wants its turn. */
export interface Job {
  /** Jobs of one client keep their order. */
  readonly client: object;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** Its turn has come, with so much time left; it calls `leave` when it is over. */
  start(timeoutMs: number): void;
  refuse(error: QuorliteError): void;
}

/** Lets some jobs run at once. */
export class Queue {
  readonly #platform: Pick<Platform, 'clock' | 'timers'>;
  readonly #waiting = new ClientQueues<object, { readonly job: Job; readonly deadline: number }>();
  readonly #places: number;
  readonly #company: Company;
  readonly #owner: object;
  #free: number;
  #bytes = 0;
  #isFilling = false;
  #isEntering = false;
  /** Places of jobs that were over as soon as they came. */
  #spent = 0;
  #timer: TimerHandle | null = null;
  #full: QuorliteError | undefined;

  constructor(
    places: number,
    platform: Pick<Platform, 'clock' | 'timers'>,
    company: Company,
    owner: object,
  ) {
    this.#places = places;
    this.#free = places;
    this.#platform = platform;
    this.#company = company;
    this.#owner = owner;
  }

  enter(job: Job): void {
    const { length } = this.#waiting;
    const now = this.#platform.clock.monotonicMs();
    if (!this.#isFlood) this.#company.note(this.#owner, now);
    if (this.#free > 0 && length === 0) {
      this.#free--;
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
      this.#lookLater();
    }
  }

  /** Takes a place beside the line, until `leave`. */
  occupy(): void {
    this.#free--;
  }

  /** A job that was started is over. The next ones start in a turn of their own: the node may be amid its answers. */
  leave(): void {
    if (!this.#isEntering) this.#giveBack(1);
    // It keeps its place for this turn: reads that never wait could else take the loop for as long as they come.
    else if (this.#spent++ === 0) this.#platform.timers.soon(this.#endTurn);
  }

  readonly #endTurn = (): void => {
    this.#giveBack(this.#spent);
    this.#spent = 0;
  };

  #giveBack(places: number): void {
    this.#free += places;
    this.#fillLater();
  }

  get #isFlood(): boolean {
    return this.#waiting.length > Math.max(FLOOD.waiting, FLOOD.perPlace * this.#places);
  }

  #fillLater(): void {
    if (this.#isFilling || this.#free <= 0 || this.#waiting.length === 0) return;
    const { clock, timers } = this.#platform;
    this.#isFilling = true;
    if (this.#isFlood && this.#company.isBeside(this.#owner, clock.monotonicMs())) {
      timers.after(PACE.pauseMs, () => this.#fill(Math.ceil(PACE.part * this.#places)));
    } else timers.soon(() => this.#fill(this.#free));
  }

  #fill(count: number): void {
    this.#isFilling = false;
    const now = this.#platform.clock.monotonicMs();
    for (let left = count; left > 0 && this.#free > 0; left--) {
      const next = this.#waiting.next();
      if (next === undefined) return;
      this.#bytes -= next.job.bytes;
      this.#free--;
      next.job.start(Math.max(1, next.deadline - now));
    }
    this.#fillLater();
  }

  #lookLater(): void {
    this.#timer ??= this.#platform.timers.after(LOOK_MS, () => {
      this.#timer = null;
      const now = this.#platform.clock.monotonicMs();
      for (const { job } of this.#waiting.takeAll(({ deadline }) => deadline <= now)) {
        this.#bytes -= job.bytes;
        job.refuse(new QuorliteError('TIMEOUT', "the request timed out in this token's queue"));
      }
      if (this.#waiting.length > 0) this.#lookLater();
    });
  }
}
