/**
 * The main thread's handle to the thread that applies long entries. The thread starts on demand and
 * exits when idle. If it fails, the entry is applied on the main thread.
 */

import type { EngineParts } from '../../../wasm/engine.ts';
import type { PageStore } from '../../../wasm/page-store.ts';
import { CONTROL } from '../../../wasm/reader-thread/protocol.ts';
import { OUTBOX_BYTES, WRITES_AHEAD, WriteBatch } from '../../../wasm/reader-thread/write-batch.ts';
import type { Clock, TimerHandle, Timers } from '../../platform/contract.ts';
import { isFileFailure } from '../../platform/files.ts';
import type { Logger } from '../../platform/logger.ts';
import type { ReaderThread, ReaderThreads } from '../../platform/reader-threads.ts';
import type {
  EntryResult,
  EntryThread,
  EntryWork,
  Progress,
} from '../../state-machine/database/offload.ts';
import type { ThreadResult, ViewWork } from '../../state-machine/interactive/view-contract.ts';
import { PageSlot, staleSince, storePages } from '../reads/page-slot.ts';
import type { FromApplier, ToApplier } from './apply-protocol.ts';

/** Timeout for the thread to become ready. */
const START_MS = 10_000;
/** An idle thread exits after this long. */
const IDLE_MS = 10_000;
/** Interval for checking whether a full disk has space again. */
const SPACE_MS = 500;

export interface ApplyThreadOptions {
  /** The engine in force. It is read for each task. */
  readonly engine: EngineParts;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  /** Whether the disk can take more changed pages. Absent: always. */
  readonly hasSpace?: (() => boolean) | undefined;
}

export type OpenApplyThread = (options: ApplyThreadOptions) => EntryThread;

/** Returns a factory of apply threads for a runtime's threads. */
export function applyThreadOver(threads: ReaderThreads | undefined): OpenApplyThread | undefined {
  return threads && ((options) => new ApplyThread(threads, options));
}

interface Task {
  readonly work: EntryWork | ViewWork;
  readonly store: PageStore;
  /** The type of result matches the type of work. Null means that the thread failed. */
  done(result: EntryResult | ThreadResult | null, reason?: string, isDisk?: boolean): void;
  readonly progress?: ((progress: Progress) => void) | undefined;
}

interface Running {
  readonly engine: EngineParts;
  readonly thread: ReaderThread;
  readonly slot: PageSlot;
  readonly outbox: SharedArrayBuffer;
  isReady: boolean;
  /** The epoch of the pages that the thread has located; null if they may be invalid. */
  epoch: number | null;
  /** The database that those pages belong to. */
  store: PageStore | null;
  /** Batches of changed pages received for the current entry. */
  batches: number;
  /** The store's open transaction contains pages from the thread. */
  hasWritten: boolean;
}

class ApplyThread implements EntryThread {
  isUsable = true;
  readonly #threads: ReaderThreads;
  readonly #options: ApplyThreadOptions;
  #running: Running | null = null;
  #task: Task | null = null;
  #tasks = 0;
  #staysAlive = false;
  /** The start timeout or the idle timeout. */
  #timer: TimerHandle | null = null;

  constructor(threads: ReaderThreads, options: ApplyThreadOptions) {
    this.#threads = threads;
    this.#options = options;
  }

  run(...[work, store, done, progress]: Parameters<EntryThread['run']>): void {
    this.#take({ work, store, done, progress });
  }

  prepare(): void {
    if (this.#running === null) this.#start();
  }

  keepAlive(): void {
    if (this.#staysAlive) return;
    this.#staysAlive = true;
    if (this.#running?.isReady) this.#stopTimer();
    else if (this.isUsable) this.prepare();
  }

  get isReady(): boolean {
    return this.#running?.isReady === true;
  }

  cancel(): void {
    this.#task?.store.abort();
    this.close();
  }

  runInView(...[work, store, done]: Parameters<EntryThread['runInView']>): void {
    this.#take({ work, store, done });
  }

  #take(task: Task): void {
    this.#task = task;
    // A transaction's view stays on its engine until the next opening.
    const continuesView = 'statement' in task.work && task.work.opening === null;
    const isOutdated =
      this.#running?.engine !== this.#options.engine || this.#running.slot.isOutdated;
    if (isOutdated && !continuesView) this.#end();
    if (this.#running === null) this.#start();
    else if (this.#running.isReady) this.#begin(this.#running);
  }

  #start(): void {
    const { engine, clock, timers } = this.#options;
    this.#timer = timers.after(START_MS, () => this.#fail(new Error('the thread did not start')));
    try {
      const slot = new PageSlot(() => clock.monotonicMs());
      const thread = this.#threads.start({
        message: (message) => this.#receive(message as FromApplier),
        failed: (error) => this.#fail(error),
      });
      const outbox = new SharedArrayBuffer(OUTBOX_BYTES);
      const fresh = { isReady: false, epoch: null, store: null, batches: 0, hasWritten: false };
      this.#running = { engine, thread, slot, outbox, ...fresh };
      this.#send({ op: 'load-applier', engine, control: slot.control, ring: slot.ring, outbox });
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  #send(message: ToApplier, moved?: ArrayBuffer[]): void {
    this.#running!.thread.send(message, moved);
  }

  #begin(running: Running): void {
    this.#stopTimer();
    const { work, store } = this.#task!;
    if ('statement' in work) {
      const { epoch, pageCount } = store;
      // Only an opening switches the thread to a snapshot.
      const snapshot =
        work.opening === null
          ? { epoch, pageCount, stale: null }
          : running.slot.snapshot(store, null);
      this.#send({ op: 'apply', id: ++this.#tasks, work, ...snapshot });
      return;
    }
    const pin = store.pin();
    const stale = staleSince(running.store === store ? running.epoch : null, pin);
    const snapshot = running.slot.snapshot(pin, stale);
    running.store = store;
    pin.release();
    running.batches = 0;
    running.hasWritten = false;
    Atomics.store(running.slot.words, CONTROL.credits, WRITES_AHEAD);
    const message = { op: 'apply', id: ++this.#tasks, work, ...snapshot } as const;
    this.#send(message, [work.bytes.buffer as ArrayBuffer]);
  }

  #receive(message: FromApplier): void {
    const running = this.#running;
    if (running === null) return;
    if (message.op === 'ready') {
      running.isReady = true;
      if (this.#task === null) this.#idle();
      else this.#begin(running);
      return;
    }
    try {
      this.#serve(message, running, this.#task!);
    } catch (error) {
      // The page store failed. The main thread will hit the same error.
      this.#fail(error as Error);
    }
  }

  #serve(message: Exclude<FromApplier, { op: 'ready' }>, running: Running, task: Task): void {
    const { store } = task;
    const { slot, outbox } = running;
    switch (message.op) {
      case 'pages':
        slot.answer(message, storePages(store, message.committed ? store.epoch : Infinity));
        return;
      case 'written':
        running.hasWritten = true;
        new WriteBatch(outbox, running.batches++).take(message.count, (...page) =>
          store.write(...page),
        );
        this.#grant(running, task);
        return;
      case 'truncated':
        running.hasWritten = true;
        store.truncate(message.pages);
        return;
      case 'aborted':
        running.hasWritten = false;
        store.abort();
        return;
      case 'progress':
        task.progress?.(message.progress);
        return;
      case 'applied':
        // The caller commits the written pages, which advances the epoch. It may discard those of a trial.
        running.epoch = task.progress ? null : store.epoch + Number(running.hasWritten);
        this.#finish(task, message.result);
        return;
      case 'failed':
        this.#options.logger.warn(
          task.progress
            ? 'apply thread failed on a long write'
            : 'apply thread failed on an entry: applying it on the main thread',
          {
            index: 'index' in task.work ? task.work.index : undefined,
            reason: message.reason,
          },
        );
        running.epoch = null;
        this.#finish(task, null, message.reason, message.isDisk);
    }
  }

  /**
   * Lets the thread send another batch of pages. A committed entry cannot fail, so on a full disk it
   * waits for space. The leader cancels a trial instead.
   */
  #grant(running: Running, task: Task): void {
    const { timers, hasSpace } = this.#options;
    if (this.#task !== task) return;
    const isCommitted = !task.progress && !('statement' in task.work);
    if (isCommitted && hasSpace?.() === false)
      timers.after(SPACE_MS, () => this.#grant(running, task));
    else running.slot.grant();
  }

  #finish({ store, done }: Task, ...end: Parameters<Task['done']>): void {
    this.#task = null;
    this.#idle();
    if (end[0] === null) store.abort();
    done(...end);
  }

  #idle(): void {
    this.#stopTimer();
    if (!this.#staysAlive) this.#timer = this.#options.timers.after(IDLE_MS, () => this.#end());
  }

  /** The thread has exited or must be terminated. */
  #fail(error: Error): void {
    const { logger } = this.#options;
    const { isReady } = this;
    const task = this.#task;
    this.#task = null;
    this.#end();
    // A thread that never started will not start next time either.
    this.isUsable &&= isReady;
    if (isReady) logger.warn('apply thread exited', { reason: error.message });
    else {
      const reason = error.message;
      logger.warn('cannot start the apply thread: long writes will delay other requests', {
        reason,
      });
    }
    task?.store.abort();
    task?.done(null, error.message, isFileFailure(error));
  }

  #end(): void {
    this.#stopTimer();
    this.#running?.thread.terminate();
    this.#running = null;
  }

  #stopTimer(): void {
    if (this.#timer !== null) this.#options.timers.cancel(this.#timer);
    this.#timer = null;
  }

  close(): void {
    this.#task = null;
    this.#end();
  }
}
