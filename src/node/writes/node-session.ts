/**
 * The node's own session, which deduplicates writes that have neither a session nor an idempotency
 * key (rule C1). It is opened through the log when first needed.
 *
 * One write that waits for a lock stops its session's window. Each database besides `main` therefore
 * borrows a session from a pool while it has pending writes.
 */

import { randomId } from '../../platform/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { Shares } from '../../util/shares.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { WriteRequest } from '../contract.ts';
import type { Node } from '../node.ts';
import { cannotServe, mayHandBack, type Outage } from '../replica/outage.ts';
import { copyOperation, databaseOf, NO_SESSION, writeOf } from './encode-command.ts';
import { type PendingWrite, type SessionCursor, submittedBodyOf } from './pending-write.ts';
import { writeTimeout } from './write-errors.ts';

/** Maximum writes that wait for the session to open. */
const MAX_WAITING = 10_000;
/** Limits on the pool, the second as a part of the cluster's sessions. Further databases share its sessions. */
const POOL = { max: 64, share: 1 / 128 } as const;
/** After the cluster has refused a session, the pool does not grow for this long. */
const REFUSED_MS = 60_000;

type Done = (outcome: CommandOutcome) => void;

interface Waiting {
  readonly request: WriteRequest;
  deadline: number;
  readonly done: Done;
  readonly handle: WriteHandle;
  release(): void;
}

/** Identifies a write for `abandon`, across retries. */
export interface WriteHandle {
  /** Counts the writes in the order of their calls. */
  readonly order: number;
  write: PendingWrite | null;
  abandoned: boolean;
  /** Set if `postpone` has taken over the write. */
  abort?: (() => void) | undefined;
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

  /** The part of the window that is in use. */
  get span(): number {
    return this.sequence - this.acknowledged;
  }

  settle(sequence: number): void {
    if (sequence !== this.acknowledged) this.#completed.add(sequence);
    else if (this.#completed.size === 0) this.acknowledged++;
    else while (this.#completed.delete(++this.acknowledged));
  }
}

export class NodeSession {
  /**
   * May take over a write that is refused after it has waited for the session, which can open before the node has caught
   * up. It then returns a function that aborts the write.
   */
  postpone?: (error: QuorliteError, request: WriteRequest, done: Done) => (() => void) | undefined;
  /** The log index of the newest opening. The leader may report it before this node has applied it. */
  openedAt: LogIndex = 0;
  readonly #node: Node;
  #session: SessionSequence | null = null;
  #pool: SessionSequence[] = [];
  readonly #loans = new Map<DatabaseId, { readonly session: SessionSequence; pending: number }>();
  #refusedAt = -Infinity;
  /** The ids of sessions whose opening is in doubt, which retries reuse. */
  readonly #wanted: number[] = [];
  #opening = 0;
  #writes = 0;
  /** While one write waits for a session, all later ones do, so that they keep their order. */
  #waiting: Waiting[] = [];
  readonly #waitingShares = new Shares();

  constructor(node: Node) {
    this.#node = node;
  }

  /** Opens the session ahead of the first write. */
  open(): void {
    if (this.#session === null) this.#openMore();
  }

  /** Opens the session of `main`, or doubles the pool. */
  #openMore(): void {
    if (this.#opening > 0) return;
    const count = Math.max(1, this.#session ? Math.min(this.#pool.length, this.#poolCapacity) : 0);
    this.#opening = count;
    for (let i = 0; i < count; i++) this.#openOne();
  }

  /** The number of sessions that the pool may still gain. */
  get #poolCapacity(): number {
    const { clock, stateMachine } = this.#node.replica;
    if (clock.now() - this.#refusedAt < REFUSED_MS) return 0;
    const { sessions = 0 } = stateMachine.main.settings();
    return Math.min(POOL.max, Math.ceil(sessions * POOL.share)) - this.#pool.length;
  }

  #openOne(): void {
    const { platform, limits } = this.#node.options;
    const session = this.#wanted.pop() ?? randomId(platform.entropy);
    const operation: WriteRequest = {
      ...writeOf({ op: 'openSession', session }),
      timeoutMs: limits.requestTimeoutMs,
      waitForLongWrites: true,
      // The writes of remote clients wait for it too.
      isRemote: true,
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
    const isInDoubt = !outcome.ok && isLeaderOrTimeoutError(outcome.error);
    if (outcome.ok) this.openedAt = Math.max(this.openedAt, outcome.index);
    if (isInDoubt) this.#wanted.push(session);
    else if (!outcome.ok) this.#refusedAt = this.#node.now();
    else if (this.#session === null) this.#session = new SessionSequence(session);
    else this.#pool.push(new SessionSequence(session));
    if (--this.#opening > 0) return;
    if (isInDoubt) {
      // Retry for the writes that have time left. Opening a session is idempotent.
      this.expire(false);
      if (this.#waiting.length > 0) this.#openMore();
      return;
    }
    // The writes of an expired session may have returned after newer ones began to wait.
    const waiting = this.#waiting.sort((a, b) => a.handle.order - b.handle.order);
    this.#waiting = [];
    for (const { request, deadline, done, handle, release } of waiting) {
      release();
      const left = { ...request, timeoutMs: deadline - this.#node.now() };
      if (!outcome.ok && this.#session === null) done(refused(outcome.error));
      else this.#trySubmit(left, done, handle);
    }
  }

  #trySubmit(request: WriteRequest, done: Done, handle: WriteHandle): void {
    try {
      this.#submit(request, done, handle);
    } catch (thrown) {
      const error = asQuorliteError(thrown);
      handle.abort = this.postpone?.(error, request, done);
      if (!handle.abort) done(refused(error));
    }
  }

  /** Runs a write under the node's session. Throws like `Proposals.submit`. */
  write(request: WriteRequest, done: Done): WriteHandle {
    const handle: WriteHandle = { order: this.#writes++, write: null, abandoned: false };
    this.#submit(request, done, handle);
    return handle;
  }

  #wait(request: WriteRequest, done: Done, handle: WriteHandle): void {
    const database = databaseOf(request);
    if (!this.#waitingShares.fits(database, 1, MAX_WAITING))
      throw overloaded('writes are waiting for a leader');
    const deadline = this.#node.now() + request.timeoutMs;
    const operation = copyOperation(request.operation);
    const release = this.#waitingShares.hold(database);
    this.#waiting.push({ request: { ...request, operation }, deadline, done, handle, release });
    this.#openMore();
  }

  /** Fails the writes that timed out while waiting for the session, or can move to another node. None of them was sent. */
  expire(leaderKnown: boolean, outage: Outage | null = null): void {
    if (this.#waiting.length === 0) return;
    const now = this.#node.now();
    if (this.#node.replica.areWritesDelayed) {
      for (const waiting of this.#waiting) {
        if (waiting.request.waitForLongWrites) waiting.deadline = now + waiting.request.timeoutMs;
      }
    }
    const isOver = ({ request, deadline }: Waiting): boolean =>
      deadline <= now || (outage?.canForward === false && mayHandBack(request, deadline - now));
    const expired = this.#waiting.filter(isOver);
    if (expired.length === 0) return;
    this.#waiting = this.#waiting.filter((waiting) => !isOver(waiting));
    const { slowLink } = this.#node.replica;
    for (const { deadline, done, release } of expired) {
      release();
      const isDue = deadline <= now;
      done(
        refused(isDue ? writeTimeout(leaderKnown, 'not-applied', slowLink) : cannotServe(outage!)),
      );
    }
  }

  /** Aborts a write. The outcome passed to `error` says whether it may still take effect. */
  abandon(handle: WriteHandle, error: (outcome: 'unknown' | 'not-applied') => QuorliteError): void {
    if (handle.abandoned) return;
    handle.abandoned = true;
    handle.abort?.();
    if (handle.write) {
      this.#node.replica.proposals.abandon(handle.write, error);
      return;
    }
    const at = this.#waiting.findIndex((waiting) => waiting.handle === handle);
    if (at < 0) return;
    const [waiting] = this.#waiting.splice(at, 1);
    waiting!.release();
    waiting!.done(refused(error('not-applied')));
  }

  #submit(request: WriteRequest, done: Done, handle: WriteHandle): void {
    const { sessionWindow = 1024 } = this.#node.replica.stateMachine.main.settings();
    const database = databaseOf(request);
    const session = this.#waiting.length > 0 ? null : this.#sessionOf(database);
    if (session === null) {
      this.#wait(request, done, handle);
      return;
    }
    if (session.span >= sessionWindow) {
      throw overloaded('writes of this node are pending (cluster setting sessionWindow)');
    }
    const loan =
      database === MAIN_ID ? null : (this.#loans.get(database) ?? { session, pending: 0 });
    const write = this.#node.replica.proposals.submit(request, session, (outcome) => {
      if (loan && --loan.pending === 0 && this.#loans.get(database) === loan)
        this.#loans.delete(database);
      if (outcome.ok || outcome.error.code !== 'SESSION_EXPIRED') done(outcome);
      else this.#expired(request, write, done, handle);
    });
    if (loan && ++loan.pending === 1) this.#loans.set(database, loan);
    handle.write = write;
  }

  /** Null if the write must wait for a new session. */
  #sessionOf(database: DatabaseId): SessionSequence | null {
    if (database === MAIN_ID) return this.#session;
    const own = this.#loans.get(database)?.session ?? this.#pool.find(({ span }) => span === 0);
    if (own !== undefined || this.#poolCapacity > 0) return own ?? null;
    if (this.#pool.length === 0) return this.#session;
    return this.#pool.reduce((least, one) => (one.span < least.span ? one : least));
  }

  #forget(expired: SessionCursor): void {
    if (expired === this.#session) this.#session = null;
    for (const [database, { session }] of this.#loans)
      if (session === expired) this.#loans.delete(database);
    const at = this.#pool.indexOf(expired as SessionSequence);
    // Sessions are lent from the front, so the idle ones after it have expired too.
    if (at >= 0) this.#pool = this.#pool.filter(({ span }, i) => i < at || (i > at && span > 0));
  }

  /**
   * The cluster no longer knows the session. A write that was sent only once was not applied, and
   * is retried.
   */
  #expired(request: WriteRequest, write: PendingWrite, done: Done, handle: WriteHandle): void {
    this.#forget(write.own!);
    // The write did not time out while its entry was being applied.
    const timeoutMs = write.isApplying ? request.timeoutMs : write.deadline - this.#node.now();
    if (write.attempts > 1 || handle.abandoned || timeoutMs <= 0) {
      const outcome = write.attempts > 1 ? 'unknown' : 'not-applied';
      const message = "the node's session expired during the write";
      done(refused(new QuorliteError('SESSION_EXPIRED', message), outcome));
      return;
    }
    handle.write = null;
    // The bytes of the first attempt, because the caller may have changed its parameters since.
    this.#trySubmit({ ...request, operation: submittedBodyOf(write), timeoutMs }, done, handle);
  }
}

function isLeaderOrTimeoutError({ code }: QuorliteError): boolean {
  return (
    code === 'TIMEOUT' || code === 'NO_QUORUM' || code === 'NOT_LEADER' || code === 'LEADER_CHANGED'
  );
}

/** A failed outcome with the code and message of an error. By default, the write was never sent. */
function refused(
  { code, message, hint, retryable }: QuorliteError,
  outcome: 'unknown' | 'not-applied' = 'not-applied',
): CommandOutcome {
  return {
    ok: false,
    index: 0,
    error: new QuorliteError(code, message, { outcome, hint, retryable }),
  };
}

function overloaded(what: string): QuorliteError {
  return new QuorliteError('OVERLOADED', `too many ${what}`);
}
