/** Calls that wait, in order, before they are sent. Each keeps its timeout and its signal. */
import type { TimerHandle } from '../../platform/contract.ts';
import { startCountdown } from '../../util/deadline.ts';
import { QuorliteError } from '../../util/error.ts';
import { aborted, onAbort } from '../abort.ts';
import type { CallLimits } from '../driver.ts';
import { asClientError } from '../local-error.ts';
import type { RemoteLimits } from './limits.ts';
import type { ClientClock } from './runtime.ts';

export interface WaitingCall {
  readonly bytes: number;
  /** `limits` has the time that is left. An exception is passed to `fail`. */
  start(limits: CallLimits): void;
  fail(error: QuorliteError): void;
}

interface Hold {
  readonly limits: CallLimits;
  readonly leftMs: () => number;
  readonly stopListening: (() => void) | undefined;
  timer: TimerHandle;
}

export interface HeldCallsOptions {
  readonly clock: ClientClock;
  readonly limits: RemoteLimits;
  timeoutError(): QuorliteError;
  /** The last call has failed. */
  abandoned?(): void;
}

export class WaitingCalls {
  readonly #options: HeldCallsOptions;
  readonly #holds = new Map<WaitingCall, Hold>();
  #bytes = 0;

  constructor(options: HeldCallsOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#holds.size;
  }

  add(call: WaitingCall, limits: CallLimits): void {
    const { signal } = limits;
    const { calls, callBytes } = this.#options.limits;
    if (signal?.aborted) {
      this.#fail(call, aborted(signal, 'not-applied'));
    } else if (this.size >= calls || (this.size > 0 && this.#bytes + call.bytes > callBytes)) {
      this.#fail(call, new QuorliteError('OVERLOADED', 'this client has too many pending calls'));
    } else {
      this.#bytes += call.bytes;
      this.#holds.set(call, {
        limits,
        leftMs: startCountdown(limits, () => this.#options.clock.monotonicMs()),
        stopListening:
          signal && onAbort(signal, () => this.#fail(call, aborted(signal, 'not-applied'))),
        timer: this.#startTimer(call, limits),
      });
    }
  }

  /** Starts the oldest call. There must be one. */
  startNext(): void {
    const [call, { limits, leftMs }] = this.#holds.entries().next().value!;
    this.#remove(call);
    try {
      call.start({ ...limits, timeoutMs: leftMs() });
    } catch (error) {
      call.fail(asClientError(error));
    }
  }

  /** A long write is running. */
  restartTimeouts(): void {
    for (const [call, hold] of this.#holds) {
      if (!hold.limits.waitForLongWrites) continue;
      this.#options.clock.timers.cancel(hold.timer);
      hold.timer = this.#startTimer(call, hold.limits);
    }
  }

  failAll(error: QuorliteError): void {
    for (const call of this.#holds.keys()) this.#fail(call, error);
  }

  #startTimer(call: WaitingCall, { timeoutMs }: CallLimits): TimerHandle {
    const { clock, timeoutError } = this.#options;
    return clock.timers.after(timeoutMs, () => {
      // A Worker cannot always cancel a timer. Only a call that is still held is known not to be applied.
      if (this.#holds.has(call)) this.#fail(call, timeoutError());
    });
  }

  #fail(call: WaitingCall, error: QuorliteError): void {
    this.#remove(call);
    if (this.size === 0) this.#options.abandoned?.();
    call.fail(error);
  }

  #remove(call: WaitingCall): void {
    const hold = this.#holds.get(call);
    if (hold === undefined) return;
    this.#holds.delete(call);
    this.#bytes -= call.bytes;
    this.#options.clock.timers.cancel(hold.timer);
    hold.stopListening?.();
  }
}
