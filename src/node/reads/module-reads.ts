/**
 * When reads of modules are answered: at once, or, where there is nothing to tell yet, after a change or a wait. Whether a lock is free
 * is such a read: its operation says how long it may wait.
 */

import { moduleOperation } from '../../modules/operations.ts';
import type { TimerHandle } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { PendingRead } from '../../state-machine/pending-read.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { Callback, QueryRequest, QueryResult } from '../contract.ts';
import type { QueryHost } from '../live/host.ts';
import { TrackedReads } from '../live/tracked-reads.ts';
import { ListenerTurns } from './listener-turns.ts';
import { Scans } from './scans.ts';

/** What such reads need of the node around them. */
export interface ModuleReadHost extends QueryHost {
  /** Calls back when what ended while the node slept is gone; absent where others keep the time. */
  whenAwake?(run: () => void): void;
}

interface Look {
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
  last: Look & { readonly pending: PendingRead };
  /** It was answered or given up. */
  isOver: boolean;
  /** It is in line for another look. */
  isDue: boolean;
}

/** Reads with one subject: however many wait, an entry that leaves it as it was costs one look. */
interface Group {
  readonly reads: Set<Waiting>;
  subjectChanged(): boolean;
}

/** See the file's comment. */
export class ModuleReads {
  readonly #scans: Scans;
  readonly #host: ModuleReadHost;
  readonly #turns: ListenerTurns;
  /** By their subjects. */
  readonly #groups = new Map<string, Group>();
  /** The state that they belong to. */
  #machine: StateMachine | null = null;
  #unwatch: (() => void) | null = null;
  /** Made for the first live or cached query. */
  #tracked: TrackedReads | null = null;
  #closed: QuorliteError | null = null;

  constructor(host: ModuleReadHost) {
    this.#host = host;
    this.#scans = new Scans(host.platform);
    this.#turns = new ListenerTurns(host.platform.timers);
  }

  /** Runs the operation that `request` names, once the gate lets it pass. Returns how to give up. */
  run(request: QueryRequest, done: Callback<QueryResult>): () => void {
    let stop = (): void => {};
    let leaveLine: (() => void) | undefined;
    let isLeft = false;
    const begin = (): void => {
      if (isLeft) return;
      leaveLine = this.#inTurn(request, () => {
        const look = this.#look(request);
        if (isPending(look)) stop = this.#wait(request, look, done);
        else if (look.scan) stop = this.#scan(request, look, done);
        else done(look.error, look.result);
      });
    };
    const leave = this.#host.gate.whenFresh(request, (refused) => {
      if (refused) {
        done(refused, null);
        return;
      }
      if (request.sql.startsWith('query.')) {
        stop = this.#track(request, done);
        return;
      }
      if (this.#host.whenAwake) this.#host.whenAwake(begin);
      else begin();
    });
    return () => {
      isLeft = true;
      leave();
      leaveLine?.();
      stop();
    };
  }

  /** The node stops: nobody waits any more. */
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
    this.#tracked ??= new TrackedReads(this.#host);
    return this.#tracked.run(request, done);
  }

  /** Listeners wait for their turn; other reads never do. */
  #inTurn({ sql }: QueryRequest, serve: () => void): (() => void) | undefined {
    if (moduleOperation(sql)?.listens) return this.#turns.take(serve);
    serve();
    return undefined;
  }

  #look({ sql, params }: QueryRequest): Look {
    const { gate, stateMachine } = this.#host;
    try {
      const { columns, rows, index, pending, scan } = stateMachine().readModule(sql, params);
      if (pending && this.#closed) throw this.#closed;
      return { error: null, result: { columns, rows, index, lagMs: gate.lagNow() }, pending, scan };
    } catch (error) {
      return { error: asQuorliteError(error, 'not-applied'), result: null };
    }
  }

  #scan(
    { timeoutMs }: QueryRequest,
    { result, scan }: Look,
    done: Callback<QueryResult>,
  ): () => void {
    return this.#scans.run(scan!, timeoutMs, (error, found) =>
      done(error, found && { ...result!, rows: found.rows! }),
    );
  }

  /** Waits until there is something to tell, or for as long as it may. */
  #wait(request: QueryRequest, last: Waiting['last'], done: Callback<QueryResult>): () => void {
    const late = (): void => this.#settle(waiting, waiting.last);
    const ms = Math.min(last.pending.waitMs, request.timeoutMs);
    const timer = this.#host.platform.timers.after(ms, late);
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
    this.#machine ??= this.#host.stateMachine();
    this.#unwatch ??= this.#host.watchers.watch(() => this.#changed());
  }

  #leave(waiting: Waiting): void {
    const { subject } = waiting.last.pending;
    const group = this.#groups.get(subject);
    group?.reads.delete(waiting);
    if (group?.reads.size === 0) this.#groups.delete(subject);
    if (this.#groups.size > 0) return;
    // Nothing is watched for nobody.
    this.#machine = null;
    this.#unwatch?.();
    this.#unwatch = null;
  }

  #all(): Waiting[] {
    return Array.from(this.#groups.values(), ({ reads }) => [...reads]).flat();
  }

  /** Looks again for those whose subject has changed. */
  #changed(): void {
    const machine = this.#host.stateMachine();
    if (machine !== this.#machine) {
      // A snapshot brings another state for all.
      const all = this.#all();
      this.#groups.clear();
      this.#machine = machine;
      for (const waiting of all) this.#again(waiting);
      return;
    }
    for (const { reads, subjectChanged } of [...this.#groups.values()]) {
      if (!subjectChanged()) continue;
      for (const waiting of [...reads]) {
        if (waiting.isDue || !waiting.last.pending.hasChanged()) continue;
        waiting.isDue = true;
        this.#inTurn(waiting.request, () => this.#again(waiting));
      }
    }
  }

  #again(waiting: Waiting): void {
    // Whoever was answered before may have ended it.
    if (waiting.isOver) return;
    waiting.isDue = false;
    const look = this.#look(waiting.request);
    if (isPending(look)) {
      waiting.last = look;
      this.#join(waiting);
    } else this.#settle(waiting, look);
  }

  #settle(waiting: Waiting, { error, result }: Look): void {
    if (waiting.isOver) return;
    this.#end(waiting);
    waiting.done(error, result);
  }

  #end(waiting: Waiting): void {
    waiting.isOver = true;
    this.#host.platform.timers.cancel(waiting.timer);
    this.#leave(waiting);
  }
}

function isPending(look: Look): look is Waiting['last'] {
  return look.pending !== undefined;
}
