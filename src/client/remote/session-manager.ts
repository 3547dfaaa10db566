/**
 * Opens a client's session through the log when a write needs one, and opens another after it has
 * expired.
 *
 * A write that waits, as for a lock, stops the window of its session. The other databases then continue in a further
 * session. The cluster keeps writes in order only within a session, so a database changes its session only when it has no
 * pending write, and a write keeps its session and sequence number for all its attempts. If a session
 * expires, new writes wait until all of its writes have returned, so that they move in order.
 */

import type { QuorliteError } from '../../util/error.ts';
import { backoff } from '../../util/retry.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { CallLimits } from '../driver.ts';
import { WriteCall } from './calls.ts';
import type { RemoteLimits } from './limits.ts';
import { type ClientRuntime, randomFraction, randomId } from './runtime.ts';
import { WriteSession } from './session.ts';
import { type ChainKind, WriteChain } from './write-chain.ts';

const OPEN_TIMEOUT_MS = 10_000;
/** A client needs a further session only when the windows of all that it has are full. */
const MAX_SESSIONS = 16;
/** Above this many databases, those without a pending write are forgotten. */
const MAX_IDLE_LOANS = 1024;
/** After a further session was refused, the client manages with those that it has for this long. */
const REFUSED_MS = 10_000;

/** The session of a database, and its pending writes there. */
interface Loan {
  readonly share: string;
  readonly session: WriteSession;
  readonly chains: Partial<Record<ChainKind, WriteChain<WriteCall>>>;
  pending: number;
}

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
  /** Oldest first. */
  #sessions: WriteSession[] = [];
  /** By database. */
  readonly #loans = new Map<string, Loan>();
  /** The loans of expired sessions that still have pending writes. */
  #expired: Loan[] = [];
  #wasRefused = false;
  /** The pending call that opens a session. */
  #opening: WriteCall | null = null;
  #failures = 0;

  constructor(options: SessionManagerOptions) {
    this.#options = options;
  }

  get ids(): number[] {
    return this.#sessions.map(({ id }) => id);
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
    // A commit goes ahead, because those writes may wait for its lock.
    if (!call.isStep && this.#expired.some(({ share }) => share === call.share)) return false;
    const loan = this.#loanFor(call);
    if (!loan?.session.hasCapacity(call.isStep)) return false;
    loan.pending++;
    call.session = loan.session;
    call.sequence = loan.session.take();
    if (call.chainKind) (loan.chains[call.chainKind] ??= new WriteChain<WriteCall>()).add(call);
    return true;
  }

  #loanFor(call: WriteCall): Loan | undefined {
    const own = this.#loans.get(call.share);
    if (own && (own.pending > 0 || own.session.hasCapacity())) return own;
    let session = this.#sessions.find((one) => one.hasCapacity());
    if (session === undefined) {
      const { length } = this.#sessions;
      if (length === 0 || (length < MAX_SESSIONS && !this.#wasRefused)) this.#open(call);
      // The sequences beyond a window are a last resort: the commit that its stopped write waits for needs one.
      if (call.isStep) session = this.#sessions.find((one) => one.hasCapacity(true));
      if (session === undefined) return undefined;
    }
    const loan = { share: call.share, session, chains: {}, pending: 0 };
    this.#loans.set(call.share, loan);
    return loan;
  }

  /** A write has its outcome, or was abandoned. */
  complete(call: WriteCall): void {
    const { session, sequence, share } = call;
    call.chain?.remove(call);
    session?.complete(sequence);
    const loan = this.#loans.get(share);
    if (loan?.session !== session) {
      const old = this.#expired.find((one) => one.session === session && one.share === share);
      if (old) old.pending--;
      this.#expired = this.#expired.filter(({ pending }) => pending > 0);
      return;
    }
    // A database stays with its session while it can, so that its next write acknowledges an abandoned one.
    if (--loan.pending > 0 || this.#loans.size <= MAX_IDLE_LOANS) return;
    this.#loans.delete(share);
  }

  /** The cluster no longer knows this write's session. A retry gets another one. */
  expired(call: WriteCall): void {
    this.#sessions = this.#sessions.filter((session) => session !== call.session);
    for (const loan of this.#loans.values()) {
      if (loan.session !== call.session) continue;
      this.#loans.delete(loan.share);
      this.#expired.push(loan);
    }
    this.complete(call);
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
        const window = Math.min(this.window, limits.sessionWindow);
        this.#sessions.push(new WriteSession(id, window, this.window));
        this.#options.opened();
      } else {
        this.#failed(outcome);
      }
    });
    this.#opening = call;
    if (this.#sessions.length > 0) {
      // It must not wait among the calls of the database that has stopped the window.
      call.database = waiting.database;
      call.share = waiting.share;
    }
    if (waiting.restartMs > 0) call.restartMs = Math.min(waiting.restartMs, OPEN_TIMEOUT_MS);
    const left = Math.max(1, Math.ceil(waiting.deadline - runtime.monotonicMs()));
    const timeoutMs = Math.min(left, OPEN_TIMEOUT_MS);
    this.#options.submit(call, { signal: undefined, timeoutMs });
  }

  #failed({ error }: CommandOutcome & { ok: false }): void {
    const { runtime, limits, failed, retry } = this.#options;
    const isAtLimit = error.code === 'OVERLOADED' || error.code === 'RATE_LIMITED';
    if (this.#sessions.length > 0 && (isAtLimit || !error.retryable)) {
      this.#opening = null;
      this.#wasRefused = true;
      runtime.timers.after(REFUSED_MS, () => {
        this.#wasRefused = false;
        retry();
      });
      return;
    }
    this.#failures++;
    this.#lastError = error;
    if (!error.retryable) {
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
