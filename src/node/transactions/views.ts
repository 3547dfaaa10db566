/**
 * Runs the statements of interactive transactions in views of the database. The lock holder has its
 * own view, and all other transactions share one. When that view switches, a concurrent transaction keeps
 * its writes in its own pages. Long statements move to a thread if the runtime has threads.
 *
 * The number of views is bounded, so databases may share one. It then gets a new engine instance at every switch
 * between them, and a lock holder reruns its statements. Databases take turns on the threads.
 */

import type { Engine } from '../../../wasm/engine.ts';
import type { EntryThread } from '../../state-machine/database/offload.ts';
import {
  MAX_THREADS,
  type ThreadTask,
  ThreadTurns,
} from '../../state-machine/database/thread-turns.ts';
import type { Recorded } from '../../state-machine/interactive/transcript.ts';
import { type Left, View } from '../../state-machine/interactive/view.ts';
import type {
  Opening,
  ThreadResult,
  ViewResult,
  ViewWork,
} from '../../state-machine/interactive/view-contract.ts';
import { addRange } from '../../state-machine/sequences/id-ranges.ts';
import { type Sliced, TimeSlicer } from '../../state-machine/time-slicing.ts';
import { must } from '../../util/assert.ts';
import { asQuorliteError } from '../../util/error.ts';
import { tablesPart } from '../../wire/access/scope.ts';
import { ByteReader } from '../../wire/bytes.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { readLongOutcome } from '../../wire/long-result.ts';
import { type OpenMachineOptions, threadOf } from '../open-machine.ts';
import type { Transaction } from './holder.ts';
import { longWriteSteps } from './long-writes.ts';

type Done = (result: ViewResult) => void;

interface Job {
  readonly statement: Recorded;
  readonly mayLeave: boolean;
  readonly done: Done;
}

function* keeping(running: Sliced<ViewResult>, keep: Done): Sliced<void> {
  keep(yield* running);
}

/** One view, which runs one statement at a time. */
class Lane {
  /** The database that the view was used for last. */
  database: DatabaseId | null = null;
  /** The number of databases that are assigned to it, and when one was last released. */
  users = 0;
  releasedAt = 0;
  readonly #options: OpenMachineOptions;
  readonly #inForce: () => Engine;
  /** The thread that hosts the view; undefined for the main thread. */
  readonly #thread: EntryThread | undefined;
  readonly #queue = new Map<Transaction, Job>();
  #slicer!: TimeSlicer;
  #view!: View;
  #engine!: Engine;
  /** The transaction whose statements the view has run. */
  #current: Transaction | null = null;

  constructor(options: OpenMachineOptions, inForce: () => Engine, thread?: EntryThread) {
    this.#inForce = inForce;
    this.#options = options;
    this.#thread = thread;
    this.#renew();
  }

  get current(): Transaction | null {
    return this.#current;
  }

  get hasFailedThread(): boolean {
    return this.#thread?.isUsable === false;
  }

  #renew(): void {
    const { clock, timers } = this.#options.platform;
    this.#slicer = new TimeSlicer({
      now: () => clock.monotonicMs(),
      soon: (run) => timers.soon(run),
    });
    this.#engine = this.#inForce();
    this.#view = new View(this.#engine, this.#slicer);
  }

  run(transaction: Transaction, job: Job): void {
    if (this.#queue.size === 0 && !this.#slicer.busy) {
      this.#start(transaction, job);
      return;
    }
    this.#queue.set(transaction, job);
    this.#next();
  }

  #next(): void {
    const [first] = this.#queue;
    if (first === undefined || this.#slicer.busy) return;
    this.#queue.delete(first[0]);
    this.#start(...first);
  }

  #start(transaction: Transaction, { statement, mayLeave, done }: Job): void {
    if (transaction !== this.#current) this.#suspend();
    const { id } = transaction.machine.database;
    if (id !== this.database) this.#view.close();
    this.database = id;
    const isOpen = transaction === this.#current && !this.#view.isEvicted;
    // A transaction stays on its engine while the view has it. Replicas compare its results at commit.
    if (!isOpen && this.#engine !== this.#inForce()) {
      this.#view.close();
      this.#renew();
    }
    const opening = isOpen ? null : this.#opening(transaction, mayLeave);
    this.#current = transaction;
    const work = { opening, statement, supply: transaction.view.supply };
    const running = this.#thread
      ? this.#inThread(this.#thread, transaction, work)
      : this.#view.run(work, must(transaction.snapshot).pages);
    const { clock } = this.#options.platform;
    const timed = this.#options.monitor?.statements && transaction.work;
    const startedAt = timed ? clock.monotonicMs() : 0;
    let result: ViewResult;
    const kept = keeping(running, (it) => {
      result = it;
    });
    this.#slicer.run(kept, (error) => {
      if (error !== null) result = { type: 'ended', answer: asQuorliteError(error, 'not-applied') };
      if (result.type !== 'answered') this.#current = null;
      if (timed) timed.runMs += clock.monotonicMs() - startedAt;
      done(result);
      this.#nextSoon();
    });
  }

  /** Moves the writes of the current transaction to its pages, if it is concurrent. */
  #suspend(): void {
    const current = this.#current;
    if (current === null) return;
    const { draft, transcript, snapshot } = current;
    if (current.holdsLock) current.view.isSlow = this.#view.leave().isSlow;
    if (!draft || this.#thread) return;
    const { isEvicted } = this.#view;
    const { progress, isSlow } = this.#view.leave(true);
    current.view.isSlow = isSlow;
    // An evicted view counts as slow only because its cost is unknown.
    if (isSlow && !isEvicted) draft.reruns = Infinity;
    if (progress === undefined) return;
    const { pages } = must(snapshot);
    if (pages.occupiedBytes <= draft.maxBytes) {
      draft.progress = progress;
      draft.statements = transcript.length;
    } else {
      pages.discard();
      Object.assign(draft, { progress: null, statements: 0, reruns: Infinity });
    }
  }

  #nextSoon(): void {
    if (this.#queue.size > 0) this.#options.platform.timers.soon(() => this.#next());
  }

  #opening(transaction: Transaction, mayLeave: boolean): Opening {
    const { seed, budget, holdsLock, transcript } = transaction;
    // A concurrent transaction reaches a thread only before its first write.
    const draft = this.#thread ? null : transaction.draft;
    const scope = tablesPart(transaction.scope);
    const { settings, level, schemaAt, pages } = must(transaction.snapshot);
    const needsAll = holdsLock || (draft !== null && transaction.needsLog);
    const past = needsAll ? transcript.slice(draft?.statements) : transaction.settings;
    if (draft) draft.reruns += past.length;
    const slow = budget.slow || this.#thread !== undefined;
    const mayBeLong = holdsLock && this.#thread !== undefined;
    const longSteps = mayBeLong ? longWriteSteps(settings, pages.pageCount) : settings.slowSteps;
    const steps = Math.min(budget.isBrief ? settings.hardSteps : longSteps, budget.maxSteps);
    return {
      steps,
      seed,
      scope,
      settings,
      level,
      schemaAt,
      mayWrite: holdsLock ? 'everything' : draft ? 'rows' : 'nothing',
      progress: draft?.progress ?? null,
      mayLeave,
      slow,
      past,
    };
  }

  /** Returns `takesLong` if the thread is unavailable. */
  *#inThread(thread: EntryThread, transaction: Transaction, work: ViewWork): Sliced<ViewResult> {
    const { pages } = must(transaction.snapshot);
    const ask = (asked: ViewWork): Sliced<ThreadResult | null> =>
      this.#slicer.until((done) => thread.runInView(asked, pages, done));
    // The thread gets a copy of the spare ids, so no other view may have them meanwhile.
    const { spare, unreserved } = work.supply;
    const lent = { ...work, supply: { spare: new Map(spare), unreserved } };
    spare.clear();
    let result = yield* ask(lent);
    if (work.opening === null)
      result ??= yield* ask({ ...lent, opening: this.#opening(transaction, false) });
    if (result === null) return { type: 'takesLong' };
    for (const [table, ranges] of result.spareIds)
      for (const range of ranges) addRange(spare, table, range);
    for (const [position, ids] of result.ids)
      (transaction.transcript[position] ?? work.statement).ids = ids;
    const outcome = yield* readLongOutcome(new ByteReader(result.outcomes));
    const answer = outcome.ok ? (outcome.result as { results: unknown }).results : outcome.error;
    return { ...result.rest, answer } as ViewResult;
  }

  /** Removes a transaction, even during its statement. Returns null if the view did not have it. */
  leave(transaction: Transaction, keep: boolean): Left | null {
    this.#queue.delete(transaction);
    if (transaction !== this.#current) return null;
    this.#current = null;
    if (this.#slicer.busy) {
      this.close();
      this.#renew();
      this.#nextSoon();
    }
    return this.#view.leave(keep);
  }

  close(): void {
    this.#slicer.stop();
    this.#view.close();
    this.#thread?.close();
  }
}

/** A bounded set of lanes. A database keeps its lane while it has transactions, because they pass on their pages. */
class Lanes {
  all: Lane[] = [];
  readonly #assigned = new Map<DatabaseId, Lane>();
  readonly #max: number;
  readonly #create: () => Lane;

  constructor(max: number, create: () => Lane) {
    this.#max = max;
    this.#create = create;
  }

  run(transaction: Transaction, job: Job): void {
    const { id } = transaction.machine.database;
    (this.#assigned.get(id) ?? this.#assign(id)).run(transaction, job);
  }

  #assign(id: DatabaseId): Lane {
    let lane = this.all.find(({ database, users }) => database === id && users === 0);
    if (lane === undefined && this.all.length < this.#max) this.all.push((lane = this.#create()));
    lane ??= this.all.reduce((a, b) =>
      (b.users - a.users || b.releasedAt - a.releasedAt) < 0 ? b : a,
    );
    lane.users++;
    this.#assigned.set(id, lane);
    return lane;
  }

  leave(transaction: Transaction, keep: boolean): Left | null {
    return this.#assigned.get(transaction.machine.database.id)?.leave(transaction, keep) ?? null;
  }

  release(id: DatabaseId, now: number): void {
    const lane = this.#assigned.get(id);
    if (lane === undefined) return;
    this.#assigned.delete(id);
    lane.users--;
    lane.releasedAt = now;
  }

  closeIdle(before: number): void {
    this.all = withoutIdle(this.all, before);
  }
}

/** The lanes that have a thread. A statement takes one for its turn, and `users` is 1 meanwhile. */
class ThreadedLanes {
  all: Lane[] = [];
  readonly #options: OpenMachineOptions;
  readonly #create: () => Lane;
  readonly #turns: ThreadTurns;
  /** Ends the turn of each statement that waits or runs. */
  readonly #ends = new Map<Transaction, () => void>();

  constructor(options: OpenMachineOptions, create: () => Lane) {
    this.#options = options;
    this.#create = create;
    this.#turns = new ThreadTurns(options.platform);
  }

  run(transaction: Transaction, job: Job): void {
    let lane: Lane | undefined;
    const release = (): void => {
      if (lane === undefined) return;
      lane.users = 0;
      lane.releasedAt = this.#options.platform.clock.monotonicMs();
      lane = undefined;
    };
    const end = (): void => {
      release();
      this.#ends.delete(transaction);
      this.#turns.remove(task);
    };
    function done(result: ViewResult): void {
      end();
      job.done(result);
    }
    const task: ThreadTask = {
      database: transaction.machine.database.id,
      start: () => {
        lane = this.#laneFor(transaction);
        lane.users = 1;
        lane.run(transaction, { ...job, done });
      },
      stop() {
        lane!.leave(transaction, false);
        release();
      },
    };
    this.#ends.set(transaction, end);
    this.#turns.add(task);
  }

  /** Takes the view of another lock holder only as a last resort, because that one must then rerun its statements. */
  #laneFor(transaction: Transaction): Lane {
    const free = this.all.filter(({ users }) => users === 0);
    const lane =
      free.find(({ current }) => current === transaction) ??
      free.find(({ current }) => current === null);
    if (lane !== undefined) return lane;
    if (this.all.length === MAX_THREADS)
      return free.reduce((a, b) => (b.releasedAt < a.releasedAt ? b : a));
    this.all.push(this.#create());
    return this.all.at(-1)!;
  }

  leave(transaction: Transaction): Left | null {
    let left: Left | null = null;
    for (const lane of this.all) left = lane.leave(transaction, false) ?? left;
    this.#ends.get(transaction)?.();
    return left;
  }

  closeIdle(before: number): void {
    this.all = withoutIdle(this.all, before);
  }
}

/** Closes the lanes that were last used before the monotonic time `before`, and returns the others. */
function withoutIdle(lanes: readonly Lane[], before: number): Lane[] {
  const isIdle = ({ users, current, releasedAt }: Lane): boolean =>
    users === 0 && current === null && releasedAt < before;
  for (const lane of lanes) if (isIdle(lane)) lane.close();
  return lanes.filter((lane) => !isIdle(lane));
}

/** Views on the main thread and in workers. Engine instances and threads are created on first use. */
export class Views {
  readonly #hasThreads: boolean;
  readonly #local: Lanes;
  readonly #threaded: ThreadedLanes;

  constructor(options: OpenMachineOptions, inForce: () => Engine) {
    const maxLocal = Math.ceil(options.limits.maxOpenDatabases / 2);
    this.#hasThreads = threadOf(options, inForce)?.isUsable === true;
    this.#local = new Lanes(maxLocal, () => new Lane(options, inForce));
    this.#threaded = new ThreadedLanes(
      options,
      () => new Lane(options, inForce, threadOf(options, inForce)),
    );
  }

  /** `done` is never called after `leave`, and never with `takesLong`. */
  run(transaction: Transaction, statement: Recorded, done: Done): void {
    if (transaction.view.isInThread) {
      this.#runThreaded(transaction, statement, done);
      return;
    }
    const ran: Done = (result) => {
      if (result.type !== 'takesLong') done(result);
      // A thread cannot see the writes of a concurrent transaction, so it continues under the lock.
      else if (transaction.draft && transaction.needsLog) done({ type: 'writes' });
      else this.#runThreaded(transaction, statement, done);
    };
    const mayLeave = this.#hasThreads && !this.#threaded.all.some((lane) => lane.hasFailedThread);
    this.#local.run(transaction, { statement, mayLeave, done: ran });
  }

  #runThreaded(transaction: Transaction, statement: Recorded, done: Done): void {
    const ran: Done = (result) => {
      transaction.view.isInThread = transaction.holdsLock && result.type === 'answered';
      if (!transaction.view.isInThread) this.#threaded.leave(transaction);
      if (result.type !== 'takesLong') done(result);
      else this.#local.run(transaction, { statement, mayLeave: false, done });
    };
    this.#threaded.run(transaction, { statement, mayLeave: false, done: ran });
  }

  /** See `View.leave`. Null when no view has the transaction. */
  leave(transaction: Transaction, keep: boolean = false): Left | null {
    return this.#threaded.leave(transaction) ?? this.#local.leave(transaction, keep);
  }

  /** Called when a database has no transactions left. */
  release(database: DatabaseId, now: number): void {
    this.#local.release(database, now);
  }

  /** Frees the views that were last used before the monotonic time `before`. */
  closeIdle(before: number): void {
    this.#local.closeIdle(before);
    this.#threaded.closeIdle(before);
  }
}
