/**
 * Opens a client's session through the log when a write needs one, and opens another after it has
 * expired.
 */

import type { QuorliteError } from '../../util/error.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { CallLimits } from '../driver.ts';
import { WriteCall } from './calls.ts';
import { backoff, type RemoteLimits } from './limits.ts';
import { type ClientRuntime, randomFraction, randomId } from './runtime.ts';
import { WriteSession } from './session.ts';

const OPEN_TIMEOUT_MS = 10_000;

export interface SessionManagerOptions {
  readonly runtime: ClientRuntime;
  readonly limits: RemoteLimits;
  submit(call: WriteCall, limits: CallLimits): void;
  opened(): void;
  /** Called after the backoff, to try again if writes are still waiting. */
  retry(): void;
  /** No session can be opened. Waiting writes fail with `error`. */
  failed(error: QuorliteError): void;
}

export class SessionManager {
  /** The number of results per session that the cluster retains. */
  window = 1;
  readonly #options: SessionManagerOptions;
  #lastError: QuorliteError | null = null;
  #current: WriteSession | null = null;
  /** The pending call that opens a session. */
  #opening: WriteCall | null = null;
  #failures = 0;

  constructor(options: SessionManagerOptions) {
    this.#options = options;
  }

  get id(): number | null {
    return this.#current?.id ?? null;
  }

  /**
   * The latest error in opening a session, including that of an attempt that is still being
   * retried.
   */
  get lastError(): QuorliteError | null {
    return this.#opening?.lastError ?? this.#lastError;
  }

  /** Assigns a sequence number to a write that has none. Returns false if none is available yet. */
  prepare(call: WriteCall): boolean {
    if (call.session !== null) return true;
    const session = this.#current;
    if (session === null) {
      this.#open(call);
      return false;
    }
    if (!session.hasCapacity(call.isStep)) return false;
    call.session = session;
    call.sequence = session.take();
    return true;
  }

  /** The cluster no longer knows this write's session. A retry gets a new one. */
  expired(call: WriteCall): void {
    if (call.session === this.#current) this.#current = null;
    call.session = null;
    call.sequence = 0;
  }

  /** The call may be repeated, because opening an open session has no effect. */
  #open(waiting: WriteCall): void {
    if (this.#opening) return;
    const { runtime, limits } = this.#options;
    const id = randomId(runtime.entropy);
    const out = new ByteWriter(16);
    writeOperation(out, { op: 'openSession', session: id });
    const call = new WriteCall(out.take(), false, (outcome) => {
      if (outcome.ok) {
        this.#failures = 0;
        this.#lastError = null;
        this.#opening = null;
        this.#current = new WriteSession(
          id,
          Math.min(this.window, limits.sessionWindow),
          this.window,
        );
        this.#options.opened();
      } else {
        this.#failed(outcome);
      }
    });
    this.#opening = call;
    if (waiting.restartMs > 0) call.restartMs = Math.min(waiting.restartMs, OPEN_TIMEOUT_MS);
    const left = Math.max(1, Math.ceil(waiting.deadline - runtime.monotonicMs()));
    const timeoutMs = Math.min(left, OPEN_TIMEOUT_MS);
    this.#options.submit(call, { signal: undefined, timeoutMs });
  }

  #failed({ error }: CommandOutcome & { ok: false }): void {
    const { runtime, limits, failed, retry } = this.#options;
    this.#failures++;
    this.#lastError = error;
    if (!error.retryable || error.code === 'OVERLOADED') {
      this.#opening = null;
      failed(error);
      return;
    }
    const pause = backoff(limits.retryMs, this.#failures, randomFraction(runtime.entropy));
    runtime.timers.after(pause, () => {
      this.#opening = null;
      retry();
    });
  }
}
