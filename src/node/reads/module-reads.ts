/**
 * Runs the read operations of modules. A read without a result yet, such as waiting for a free
 * lock, long-polls: it waits for a change for as long as its operation allows.
 */

import type { TimerHandle } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { PendingRead } from '../../state-machine/modules/pending-read.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { moduleOperation } from '../../wire/modules/operations.ts';
import type { Callback, QueryRequest, QueryResult } from '../contract.ts';
import type { QueryDeps } from '../live/query-deps.ts';
import { TrackedReads } from '../live/tracked-reads.ts';
import { ListenerThrottle } from './listener-throttle.ts';
import { Scans } from './scans.ts';

export interface ModuleReadDeps extends QueryDeps {
  stateMachine(): StateMachine;
  /**
   * Calls `run` once the records that expired while the node was down are gone. Absent on
   * observers.
   */
  whenAwake?(run: () => void): void;
}

interface Attempt {
  readonly error: QuorliteError | null;
  readonly result: QueryResult | null;
  readonly pending?: PendingRead | undefined;
  readonly scan?: ReturnType<StateMachine['readModule']>['scan'];
}

/** A read that waits for a change. */
interface Waiting {
  readonly request: QueryRequest;
  readonly done: Callback<QueryResult>;
  readonly timer: TimerHandle;
  last: Attempt & { readonly pending: PendingRead };
  /** Completed or cancelled. */
  isOver: boolean;
  /** Queued for another attempt. */
  isDue: boolean;
}

/**
 * Waiting reads with the same subject. An entry that does not change the subject costs one check
 * for all of them.
 */
interface Group {
  readonly reads: Set<Waiting>;
  subjectChanged(): boolean;
}

export class ModuleReads {
  readonly #scans: Scans;
  readonly #deps: ModuleReadDeps;
  readonly #throttle: ListenerThrottle;
  /** By subject. */
  readonly #groups = new Map<string, Group>();
  /** The state machine that the groups refer to. */
  #machine: StateMachine | null = null;
  #unwatch: (() => void) | null = null;
  /** Created by the first live or cached query. */
  #tracked: TrackedReads | null = null;
  #closed: QuorliteError | null = null;

  constructor(deps: ModuleReadDeps) {
    this.#deps = deps;
    this.#scans = new Scans(deps.platform);
    this.#throttle = new ListenerThrottle(deps.platform.timers);
  }

  /** Runs the operation that `request` names, after the read gate. Returns a cancel function. */
  run(request: QueryRequest, done: Callback<QueryResult>): () => void {
    let stop = (): void => {};
    let dequeue: (() => void) | undefined;
    let isCancelled = false;
    const begin = (): void => {
      if (isCancelled) return;
      dequeue = this.#throttled(request, () => {
        const attempt = this.#attempt(request);
        if (isPending(attempt)) stop = this.#wait(request, attempt, done);
        else if (attempt.scan) stop = this.#scan(request, attempt, done);
        else done(attempt.error, attempt.result);
      });
    };
    const leave = this.#deps.gate.whenFresh(
      request,
      (refused) => {
        if (refused) {
          done(refused, null);
          return;
        }
        if (request.sql.startsWith('query.')) {
          stop = this.#track(request, done);
          return;
        }
        if (this.#deps.whenAwake) this.#deps.whenAwake(begin);
        else begin();
      },
      'query',
      done,
    );
    return () => {
      isCancelled = true;
      leave();
      dequeue?.();
      stop();
    };
  }

  close(): void {
    const error = new QuorliteError('SHUTTING_DOWN', 'this node is shutting down');
    this.#closed = error;
    this.#tracked?.close(error);
    for (const waiting of this.#all()) this.#settle(waiting, { error, result: null });
  }

  /** Runs a live or cached query. */
  #track(request: QueryRequest, done: Callback<QueryResult>): () => void {
    if (this.#closed) {
      done(this.#closed, null);
      return () => {};
    }
    this.#tracked ??= new TrackedReads(this.#deps);
    return this.#tracked.run(request, done);
  }

  /** Only listeners are throttled. */
  #throttled({ sql }: QueryRequest, serve: () => void): (() => void) | undefined {
    if (moduleOperation(sql)?.listens) return this.#throttle.take(serve);
    serve();
    return undefined;
  }

  #attempt({ sql, params }: QueryRequest): Attempt {
    const { gate, stateMachine } = this.#deps;
    try {
      const { columns, rows, index, pending, scan } = stateMachine().readModule(sql, params);
      if (pending && this.#closed) throw this.#closed;
      return { error: null, result: { columns, rows, index, lagMs: gate.lagNow() }, pending, scan };
    } catch (error) {
      return { error: asQuorliteError(error, 'not-applied'), result: null };
    }
  }

  #scan(request: QueryRequest, { result, scan }: Attempt, done: Callback<QueryResult>): () => void {
    return this.#scans.run(scan!, request, (error, found) =>
      done(error, found && { ...result!, rows: found.rows! }),
    );
  }

  /** Waits for a result. After the wait time, responds with the last, empty one. */
  #wait(request: QueryRequest, last: Waiting['last'], done: Callback<QueryResult>): () => void {
    const onTimeout = (): void => this.#settle(waiting, waiting.last);
    const ms = Math.min(last.pending.waitMs, request.timeoutMs);
    const timer = this.#deps.platform.timers.after(ms, onTimeout);
    const waiting: Waiting = { request, done, last, timer, isOver: false, isDue: false };
    this.#join(waiting);
    return () => this.#end(waiting);
  }

  #join(waiting: Waiting): void {
    const { subject, subjectChanged } = waiting.last.pending;
    let group = this.#groups.get(subject);
    if (group === undefined) {
      group = { reads: new Set(), subjectChanged };
      this.#groups.set(subject, group);
    }
    group.reads.add(waiting);
    this.#machine ??= this.#deps.stateMachine();
    this.#unwatch ??= this.#deps.watchers.watch(() => this.#changed());
  }

  #leave(waiting: Waiting): void {
    const { subject } = waiting.last.pending;
    const group = this.#groups.get(subject);
    group?.reads.delete(waiting);
    if (group?.reads.size === 0) this.#groups.delete(subject);
    if (this.#groups.size > 0) return;
    // Stop watching when no read waits.
    this.#machine = null;
    this.#unwatch?.();
    this.#unwatch = null;
  }

  #all(): Waiting[] {
    return Array.from(this.#groups.values(), ({ reads }) => [...reads]).flat();
  }

  /** Retries the reads whose subject has changed. */
  #changed(): void {
    const machine = this.#deps.stateMachine();
    if (machine !== this.#machine) {
      // A snapshot replaced the state machine, so retry all reads.
      const all = this.#all();
      this.#groups.clear();
      this.#machine = machine;
      for (const waiting of all) this.#retry(waiting);
      return;
    }
    for (const { reads, subjectChanged } of [...this.#groups.values()]) {
      if (!subjectChanged()) continue;
      for (const waiting of [...reads]) {
        if (waiting.isDue || !waiting.last.pending.hasChanged()) continue;
        waiting.isDue = true;
        this.#throttled(waiting.request, () => this.#retry(waiting));
      }
    }
  }

  #retry(waiting: Waiting): void {
    // The callback of an earlier read may have cancelled this one.
    if (waiting.isOver) return;
    waiting.isDue = false;
    const attempt = this.#attempt(waiting.request);
    if (isPending(attempt)) {
      waiting.last = attempt;
      this.#join(waiting);
    } else this.#settle(waiting, attempt);
  }

  #settle(waiting: Waiting, { error, result }: Attempt): void {
    if (waiting.isOver) return;
    this.#end(waiting);
    waiting.done(error, result);
  }

  #end(waiting: Waiting): void {
    waiting.isOver = true;
    this.#deps.platform.timers.cancel(waiting.timer);
    this.#leave(waiting);
  }
}

function isPending(attempt: Attempt): attempt is Waiting['last'] {
  return attempt.pending !== undefined;
}
