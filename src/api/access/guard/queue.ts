/** How many requests of one token may wait for their turn, and how large they may be together. Its connections take turns. */
import { ClientQueues } from '../../../node/reads/client-queues.ts';
import type { Platform, TimerHandle } from '../../../platform/contract.ts';
import { QuorliteError } from '../../../wire/error.ts';

const MAX_WAITING = 4096;
const MAX_WAITING_BYTES = 32 * 1024 * 1024;
/** How often deadlines are looked at while something waits, milliseconds. */
const LOOK_MS = 50;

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
  #free: number;
  #bytes = 0;
  #isFilling = false;
  #timer: TimerHandle | null = null;
  #full: QuorliteError | undefined;

  constructor(places: number, platform: Pick<Platform, 'clock' | 'timers'>) {
    this.#free = places;
    this.#platform = platform;
  }

  enter(job: Job): void {
    const { length } = this.#waiting;
    if (this.#free > 0 && length === 0) {
      this.#free--;
      job.start(job.timeoutMs);
    } else if (length >= MAX_WAITING || this.#bytes >= MAX_WAITING_BYTES) {
      this.#full ??= new QuorliteError('RATE_LIMITED', 'too many requests of this token wait', {
        hint: 'send fewer at once',
      });
      job.refuse(this.#full);
    } else {
      this.#bytes += job.bytes;
      this.#waiting.add(job.client, {
        job,
        deadline: this.#platform.clock.monotonicMs() + job.timeoutMs,
      });
      this.#lookLater();
    }
  }

  /** Takes a place beside the line, until `leave`. */
  occupy(): void {
    this.#free--;
  }

  /** A job that was started is over. The next ones start in a turn of their own: the node may be amid its answers. */
  leave(): void {
    this.#free++;
    if (this.#isFilling || this.#waiting.length === 0) return;
    this.#isFilling = true;
    this.#platform.timers.soon(() => this.#fill());
  }

  #fill(): void {
    this.#isFilling = false;
    const now = this.#platform.clock.monotonicMs();
    for (let most = this.#free; most > 0 && this.#free > 0; most--) {
      const next = this.#waiting.next();
      if (next === undefined) return;
      this.#bytes -= next.job.bytes;
      this.#free--;
      next.job.start(Math.max(1, next.deadline - now));
    }
  }

  #lookLater(): void {
    this.#timer ??= this.#platform.timers.after(LOOK_MS, () => {
      this.#timer = null;
      const now = this.#platform.clock.monotonicMs();
      for (const { job } of this.#waiting.takeAll(({ deadline }) => deadline <= now)) {
        this.#bytes -= job.bytes;
        job.refuse(
          new QuorliteError('TIMEOUT', 'it waited too long behind other requests of its token'),
        );
      }
      if (this.#waiting.length > 0) this.#lookLater();
    });
  }
}
