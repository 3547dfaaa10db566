/**
 * Runs the statements of interactive transactions in views of the database. The lock holder has its
 * own view, and all other transactions share one. Long statements move to a thread if the runtime
 * has threads.
 */
import type { EntryThread } from '../../state-machine/database/offload.ts';
import type { Recorded } from '../../state-machine/interactive/transcript.ts';
import { type Left, View } from '../../state-machine/interactive/view.ts';
import type {
  Opening,
  ThreadResult,
  ViewResult,
  ViewWork,
} from '../../state-machine/interactive/view-contract.ts';
import { Pace, type Sliced } from '../../state-machine/time-slicing.ts';
import { must } from '../../wire/assert.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { asQuorliteError } from '../../wire/error.ts';
import { readLongOutcome } from '../../wire/long-result.ts';
import { tablesPart } from '../../wire/scope.ts';
import type { PartOptions } from '../part-options.ts';
import { threadOf } from '../replica/open-machine.ts';
import { longWriteSteps } from './long-writes.ts';
import type { Transaction } from './transaction.ts';

type Done = (result: ViewResult) => void;

function* keeping(running: Sliced<ViewResult>, keep: Done): Sliced<void> {
  keep(yield* running);
}

/** One view, which runs one statement at a time. */
class Lane {
  readonly #options: PartOptions;
  /** The thread that hosts the view; undefined for the main thread. */
  readonly #thread: EntryThread | undefined;
  readonly #queue = new Map<Transaction, { statement: Recorded; mayLeave: boolean; done: Done }>();
  #pace!: Pace;
  #view!: View;
  /** The transaction whose statements the view has run. */
  #current: Transaction | null = null;

  constructor(options: PartOptions, thread?: EntryThread) {
    this.#options = options;
    this.#thread = thread;
    this.#renew();
  }

  #renew(): void {
    const { clock, timers } = this.#options.platform;
    this.#pace = new Pace({ now: () => clock.monotonicMs(), soon: (run) => timers.soon(run) });
    this.#view = new View(this.#options.engine, this.#pace);
  }

  run(transaction: Transaction, statement: Recorded, mayLeave: boolean, done: Done): void {
    this.#queue.set(transaction, { statement, mayLeave, done });
    this.#next();
  }

  #next(): void {
    const [first] = this.#queue;
    if (first === undefined || this.#pace.busy) return;
    const [transaction, { statement, mayLeave, done }] = first;
    this.#queue.delete(transaction);
    const opening = transaction === this.#current ? null : this.#opening(transaction, mayLeave);
    this.#current = transaction;
    const work = { opening, statement };
    const running = this.#thread
      ? this.#inThread(this.#thread, transaction, work)
      : this.#view.run(work, must(transaction.snapshot).pages);
    let result: ViewResult;
    const kept = keeping(running, (it) => {
      result = it;
    });
    this.#pace.run(kept, (error) => {
      if (error !== null) result = { type: 'ended', answer: asQuorliteError(error, 'not-applied') };
      if (result.type !== 'answered') this.#current = null;
      done(result);
      this.#nextSoon();
    });
  }

  #nextSoon(): void {
    if (this.#queue.size > 0) this.#options.platform.timers.soon(() => this.#next());
  }

  #opening(transaction: Transaction, mayLeave: boolean): Opening {
    const { seed, holdsLock } = transaction;
    const scope = tablesPart(transaction.scope);
    const { settings, level, schemaAt, pages } = must(transaction.snapshot);
    const past = holdsLock ? transaction.transcript : transaction.settings;
    const slow = transaction.slow || this.#thread !== undefined;
    const mayBeLong = level > 2 && holdsLock && this.#thread !== undefined;
    const longSteps = mayBeLong ? longWriteSteps(settings, pages.pageCount) : settings.slowSteps;
    const steps = Math.min(
      transaction.isBrief ? settings.hardSteps : longSteps,
      transaction.maxSteps,
    );
    return {
      steps,
      seed,
      scope,
      settings,
      level,
      schemaAt,
      mayWrite: holdsLock,
      mayLeave,
      slow,
      past,
    };
  }

  /** Returns `takesLong` if the thread is unavailable. */
  *#inThread(thread: EntryThread, transaction: Transaction, work: ViewWork): Sliced<ViewResult> {
    const { pages } = must(transaction.snapshot);
    const ask = (asked: ViewWork): Sliced<ThreadResult | null> =>
      this.#pace.until((done) => thread.runInView(asked, pages, done));
    let result = yield* ask(work);
    if (work.opening === null)
      result ??= yield* ask({ ...work, opening: this.#opening(transaction, false) });
    if (result === null) return { type: 'takesLong' };
    const outcome = yield* readLongOutcome(new ByteReader(result.outcomes));
    const answer = outcome.ok ? (outcome.result as { results: unknown }).results : outcome.error;
    return { ...result.rest, answer } as ViewResult;
  }

  /** Removes a transaction, even during its statement. Returns null if the view did not have it. */
  leave(transaction: Transaction, keep: boolean): Left | null {
    this.#queue.delete(transaction);
    if (transaction !== this.#current) return null;
    this.#current = null;
    if (this.#pace.busy) {
      this.close();
      this.#renew();
      this.#nextSoon();
    }
    return this.#view.leave(keep);
  }

  close(): void {
    this.#pace.stop();
    this.#view.close();
    this.#thread?.close();
  }
}

/**
 * One view on the main thread and one in a worker. The engine instance and the thread are created
 * on first use.
 */
export class Views {
  readonly #thread: EntryThread | undefined;
  readonly #local: Lane;
  readonly #threaded: Lane;

  constructor(options: PartOptions) {
    this.#thread = threadOf(options);
    this.#local = new Lane(options);
    this.#threaded = new Lane(options, this.#thread);
  }

  /** `done` is never called after `leave`, and never with `takesLong`. */
  run(transaction: Transaction, statement: Recorded, done: Done): void {
    if (transaction.isInThread) {
      this.#runThreaded(transaction, statement, done);
      return;
    }
    this.#local.run(transaction, statement, this.#thread?.isUsable === true, (result) => {
      if (result.type === 'takesLong') this.#runThreaded(transaction, statement, done);
      else done(result);
    });
  }

  #runThreaded(transaction: Transaction, statement: Recorded, done: Done): void {
    this.#threaded.run(transaction, statement, false, (result) => {
      transaction.isInThread = transaction.holdsLock && result.type === 'answered';
      if (!transaction.isInThread) this.#threaded.leave(transaction, false);
      if (result.type === 'takesLong') this.#local.run(transaction, statement, false, done);
      else done(result);
    });
  }

  /** See `View.leave`. Null when no view has the transaction. */
  leave(transaction: Transaction, keep: boolean = false): Left | null {
    return this.#threaded.leave(transaction, false) ?? this.#local.leave(transaction, keep);
  }

  close(): void {
    this.#local.close();
    this.#threaded.close();
  }
}
