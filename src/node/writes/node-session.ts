/**
 * The node's own session, which deduplicates writes that have neither a session nor an idempotency
 * key (rule C1). It is opened through the log when first needed.
 */
import { randomId } from '../../platform/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { WriteRequest } from '../contract.ts';
import type { NodeInside } from '../inside.ts';
import { NO_SESSION } from './encode-command.ts';
import type { PendingWrite, SessionCursor } from './pending-write.ts';
import { writeTimeout } from './write-errors.ts';

/** Maximum writes that wait for the session to open. */
const MAX_WAITING = 10_000;

type Done = (outcome: CommandOutcome) => void;

interface Waiting {
  readonly request: WriteRequest;
  deadline: number;
  readonly done: Done;
  readonly handle: WriteHandle;
}

/** Identifies a write for `abandon`, across retries. */
export interface WriteHandle {
  write: PendingWrite | null;
  abandoned: boolean;
}

/** Assigns the sequence numbers of a session, and tracks which of them are acknowledged (rule C1). */
export class SessionSequence implements SessionCursor {
  readonly session: number;
  sequence = 1;
  acknowledged = 1;
  /** Completed sequence numbers above `acknowledged`. */
  readonly #completed = new Set<number>();

  constructor(session: number) {
    this.session = session;
  }

  settle(sequence: number): void {
    if (sequence !== this.acknowledged) this.#completed.add(sequence);
    else if (this.#completed.size === 0) this.acknowledged++;
    else while (this.#completed.delete(++this.acknowledged));
  }
}

export class NodeSession {
  readonly #node: NodeInside;
  #session: SessionSequence | null = null;
  /** The session id being opened, which retries reuse; otherwise 0. */
  #wanted = 0;
  #opening = false;
  #waiting: Waiting[] = [];

  constructor(node: NodeInside) {
    this.#node = node;
  }

  /** Opens the session ahead of the first write. */
  open(): void {
    if (this.#session !== null || this.#opening) return;
    this.#opening = true;
    const { platform, limits } = this.#node.options;
    this.#wanted ||= randomId(platform.entropy);
    const session = this.#wanted;
    const operation: WriteRequest = {
      operation: (out) => writeOperation(out, { op: 'openSession', session }),
      timeoutMs: limits.requestTimeoutMs,
    };
    try {
      this.#node.replica.proposals.submit(operation, NO_SESSION, (outcome) => {
        this.#opened(session, outcome);
      });
    } catch (error) {
      this.#opened(session, refused(asQuorliteError(error)));
    }
  }

  #opened(session: number, outcome: CommandOutcome): void {
    this.#opening = false;
    if (!outcome.ok && isLeaderOrTimeoutError(outcome.error)) {
      // Retry for the writes that have time left. Opening a session is idempotent.
      this.expire(false);
      if (this.#waiting.length > 0) this.open();
      return;
    }
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#wanted = 0;
    if (outcome.ok) this.#session = new SessionSequence(session);
    for (const { request, deadline, done, handle } of waiting) {
      const left = { ...request, timeoutMs: deadline - this.#node.now() };
      if (!outcome.ok) done(refused(outcome.error));
      else this.#trySubmit(left, done, handle);
    }
  }

  #trySubmit(request: WriteRequest, done: Done, handle: WriteHandle): void {
    try {
      this.#submit(request, done, handle);
    } catch (error) {
      done(refused(asQuorliteError(error)));
    }
  }

  /** Runs a write under the node's session. Throws like `Proposals.submit`. */
  write(request: WriteRequest, done: Done): WriteHandle {
    const handle: WriteHandle = { write: null, abandoned: false };
    if (this.#session === null) this.#wait(request, done, handle);
    else this.#submit(request, done, handle);
    return handle;
  }

  #wait(request: WriteRequest, done: Done, handle: WriteHandle): void {
    if (this.#waiting.length >= MAX_WAITING) throw overloaded('writes are waiting for a leader');
    const deadline = this.#node.now() + request.timeoutMs;
    this.#waiting.push({ request, deadline, done, handle });
    this.open();
  }

  /** Fails the writes that timed out while waiting for the session. None of them was sent. */
  expire(leaderKnown: boolean): void {
    if (this.#waiting.length === 0) return;
    const now = this.#node.now();
    if (this.#node.replica.awaitsLongWrite) {
      for (const waiting of this.#waiting) {
        if (waiting.request.waitForLongWrites) waiting.deadline = now + waiting.request.timeoutMs;
      }
    }
    const expired = this.#waiting.filter(({ deadline }) => deadline <= now);
    if (expired.length === 0) return;
    this.#waiting = this.#waiting.filter(({ deadline }) => deadline > now);
    const { slowLink } = this.#node.replica;
    for (const { done } of expired)
      done(refused(writeTimeout(leaderKnown, 'not-applied', slowLink)));
  }

  /** Aborts a write. The outcome passed to `error` says whether it may still take effect. */
  abandon(handle: WriteHandle, error: (outcome: 'unknown' | 'not-applied') => QuorliteError): void {
    if (handle.abandoned) return;
    handle.abandoned = true;
    if (handle.write) {
      this.#node.replica.proposals.abandon(handle.write, error);
      return;
    }
    const at = this.#waiting.findIndex((waiting) => waiting.handle === handle);
    if (at < 0) return;
    const [waiting] = this.#waiting.splice(at, 1);
    waiting!.done(refused(error('not-applied')));
  }

  #submit(request: WriteRequest, done: Done, handle: WriteHandle): void {
    const { sessionWindow = 1024 } = this.#node.replica.stateMachine.settings();
    const session = this.#session!;
    if (session.sequence - session.acknowledged >= sessionWindow) {
      throw overloaded('writes of this node are pending (cluster setting sessionWindow)');
    }
    const write = this.#node.replica.proposals.submit(request, session, (outcome) => {
      if (outcome.ok || outcome.error.code !== 'SESSION_EXPIRED') done(outcome);
      else this.#expired(request, write, done, handle);
    });
    handle.write = write;
  }

  /**
   * The cluster no longer knows the session. A write that was sent only once was not applied, and
   * is retried.
   */
  #expired(request: WriteRequest, write: PendingWrite, done: Done, handle: WriteHandle): void {
    if (write.own === this.#session) this.#session = null;
    // The write did not time out while its entry was being applied.
    const timeoutMs = write.isApplying ? request.timeoutMs : write.deadline - this.#node.now();
    if (write.attempts > 1 || handle.abandoned || timeoutMs <= 0) {
      const outcome = write.attempts > 1 ? 'unknown' : 'not-applied';
      const message = "the node's session expired during the write";
      done(refused(new QuorliteError('SESSION_EXPIRED', message), outcome));
      return;
    }
    handle.write = null;
    const again = { ...request, timeoutMs };
    try {
      if (this.#session === null) this.#wait(again, done, handle);
      else this.#submit(again, done, handle);
    } catch (error) {
      done(refused(asQuorliteError(error)));
    }
  }
}

function isLeaderOrTimeoutError({ code }: QuorliteError): boolean {
  return (
    code === 'TIMEOUT' || code === 'NO_QUORUM' || code === 'NOT_LEADER' || code === 'LEADER_CHANGED'
  );
}

/** A failed outcome with the code and message of an error. By default, the write was never sent. */
function refused(
  { code, message, hint }: QuorliteError,
  outcome: 'unknown' | 'not-applied' = 'not-applied',
): CommandOutcome {
  return { ok: false, index: 0, error: new QuorliteError(code, message, { outcome, hint }) };
}

function overloaded(what: string): QuorliteError {
  return new QuorliteError('OVERLOADED', `too many ${what}`);
}
