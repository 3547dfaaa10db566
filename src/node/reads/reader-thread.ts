/**
 * The main thread's handle to one reader thread, which runs one read at a time. It never blocks on
 * the thread, and terminates a thread that hangs.
 */

import type { EngineParts, SqlValue } from '../../../wasm/engine.ts';
import {
  BATCHES_AHEAD,
  CONTROL,
  type FromThread,
  type PageRequest,
  type ThreadColumns,
  type ThreadError,
} from '../../../wasm/reader-thread/protocol.ts';
import type {
  ReaderThread as PlatformThread,
  ReaderThreads,
} from '../../platform/reader-threads.ts';
import type { DetachedRead } from '../../state-machine/contract.ts';
import { withWholeReals } from '../../wire/whole-reals.ts';
import { PageSlot, pinnedPages, staleSince } from './page-slot.ts';

/** A thread is terminated if it has not stopped this long after it should have. */
const STOP_MS = 500;
/** Grace period after a read's deadline, because one engine call may delay the stop. */
const OVERTIME_MS = 500;

export interface ThreadBounds {
  readonly deadlineMs: number;
  readonly maxRows: number;
  readonly maxBytes: number;
  readonly memoryBytes: number;
  readonly timeZone?: string | undefined;
}

/** No event follows `ended` or `lost`. */
export interface ThreadReadEvents {
  /** Only for a read that the main thread has not compiled. */
  compiled(columns: ThreadColumns, tables: readonly string[] | undefined): void;
  /** The owner calls `more` when it has consumed the rows. */
  rows(rows: SqlValue[][]): void;
  ended(columns: ThreadColumns, error: ThreadError | null): void;
  /**
   * A page could not be read, or the thread exited. `overtime` is true if the deadline had passed.
   */
  lost(error: Error, overtime: boolean): void;
}

/** Callbacks to the pool that owns the thread. */
export interface ReaderThreadEvents {
  now(): number;
  /** The thread can take its first read. */
  ready(): void;
  /** The thread can take the next read. */
  free(): void;
  /** The thread has exited. */
  ended(error: Error): void;
}

interface Running {
  readonly id: number;
  readonly read: DetachedRead;
  readonly events: ThreadReadEvents;
  readonly deadlineMs: number;
  readonly startedAt: number;
  /** Batches that the owner has not consumed. */
  ahead: number;
  /** It was cancelled, and emits no more events. */
  isStopped: boolean;
  /** When it was first seen to be overdue. */
  lateSince: number | null;
}

export class ReaderThread {
  readonly #pool: ReaderThreadEvents;
  readonly #thread: PlatformThread;
  readonly #slot: PageSlot;
  #running: Running | null = null;
  #reads = 0;
  /** The state machine and epoch of the pages that the thread has located. */
  #seen: { readonly source: object; readonly epoch: number } | null = null;
  #ended = false;
  isReady = false;

  constructor(threads: ReaderThreads, engine: EngineParts, pool: ReaderThreadEvents) {
    this.#pool = pool;
    this.#slot = new PageSlot(pool.now);
    const { control, ring } = this.#slot;
    this.#thread = threads.start({
      message: (message) => this.#receive(message as FromThread),
      failed: (error) => this.#fail(error, false),
    });
    this.#thread.send({ op: 'load', engine, control, ring });
  }

  /** Whether the read is blocked because its rows are not being consumed. */
  get isParked(): boolean {
    return this.#running !== null && this.#running.ahead >= BATCHES_AHEAD;
  }

  /** Whether the thread must be replaced, to free the memory of a closed page store. */
  get isOutdated(): boolean {
    return this.#slot.isOutdated;
  }

  /** The thread must be ready and free. */
  start(
    read: DetachedRead,
    bounds: ThreadBounds,
    events: ThreadReadEvents,
  ): { more(): void; stop(): void } {
    const { pin, source, sql, values, unchecked, limits } = read;
    const id = ++this.#reads;
    const running: Running = {
      id,
      read,
      events,
      deadlineMs: bounds.deadlineMs,
      startedAt: this.#pool.now(),
      ahead: 0,
      isStopped: false,
      lateSince: null,
    };
    this.#running = running;
    Atomics.store(this.#slot.words, CONTROL.credits, BATCHES_AHEAD);
    const seen = this.#seen?.source === source ? this.#seen.epoch : null;
    const snapshot = this.#slot.snapshot(pin, staleSince(seen, pin));
    this.#seen = { source, epoch: pin.epoch };
    this.#thread.send({
      op: 'read',
      id,
      ...snapshot,
      sql,
      values,
      unchecked,
      limits,
      ...bounds,
    });
    return { more: () => this.#more(running), stop: () => this.#stop(running) };
  }

  #more(running: Running): void {
    if (this.#running !== running || running.ahead === 0) return;
    running.ahead--;
    this.#slot.grant();
  }

  /** Cancels a read and unpins its pages. The thread becomes free when it notices. */
  #stop(running: Running): void {
    if (this.#running !== running || running.isStopped) return;
    running.isStopped = true;
    running.read.release();
    Atomics.store(this.#slot.words, CONTROL.cancelled, running.id);
    this.#slot.grant();
  }

  #receive(message: FromThread): void {
    if (this.#ended) return;
    switch (message.op) {
      case 'ready':
        this.isReady = true;
        this.#pool.ready();
        return;
      case 'compiled':
        if (!this.#running!.isStopped)
          this.#running!.events.compiled(message.columns, message.tables);
        return;
      case 'pages':
        this.#answer(message);
        return;
      case 'rows':
        for (const [at, reals] of message.wholeReals ?? [])
          withWholeReals(message.rows[at]!, reals);
        this.#take(message.rows);
        return;
      default:
        this.#end(message.columns, message.error);
    }
  }

  #take(rows: SqlValue[][]): void {
    const running = this.#running!;
    // A cancelled read must not block on credits.
    if (running.isStopped) this.#slot.grant();
    else {
      running.ahead++;
      running.events.rows(rows);
    }
  }

  #end(columns: ThreadColumns, error: ThreadError | null): void {
    const { isStopped, read, events } = this.#running!;
    this.#running = null;
    if (!isStopped) {
      read.release();
      events.ended(columns, error);
    }
    this.#pool.free();
  }

  #answer(request: PageRequest): void {
    const running = this.#running;
    if (running === null || running.isStopped) {
      this.#slot.refuse();
      return;
    }
    try {
      this.#slot.answer(request, pinnedPages(running.read.pin));
    } catch (error) {
      this.#lose(running, error as Error, false);
    }
  }

  /** Fails a read, whether or not its thread survives. */
  #lose(running: Running, error: Error, overtime: boolean): void {
    if (running.isStopped) return;
    running.isStopped = true;
    running.read.release();
    running.events.lost(error, overtime);
  }

  /** Terminates the thread if its read is overdue. Called periodically. */
  watch(): void {
    const running = this.#running;
    if (running === null || !this.#isOverdue(running)) return;
    const now = this.#pool.now();
    // Count from the first observation, so that a pause of the whole process is not blamed on the
    // thread.
    running.lateSince ??= now;
    if (now - running.lateSince < STOP_MS) return;
    const { isStopped } = running;
    this.#kill(isStopped ? 'did not stop' : 'exceeded its deadline', !isStopped);
  }

  #isOverdue({ isStopped, startedAt, deadlineMs }: Running): boolean {
    if (isStopped) return true;
    if (Atomics.load(this.#slot.words, CONTROL.asleep) !== 0) return false;
    const awakeMs = this.#pool.now() - startedAt - Atomics.load(this.#slot.words, CONTROL.sleptMs);
    return awakeMs > deadlineMs + OVERTIME_MS;
  }

  #kill(why: string, overtime: boolean): void {
    this.#thread.terminate();
    this.#fail(new Error(`the thread ${why} and was terminated`), overtime);
  }

  #fail(error: Error, overtime: boolean): void {
    if (this.#ended) return;
    this.#ended = true;
    const running = this.#running;
    this.#running = null;
    if (running !== null) this.#lose(running, error, overtime);
    this.#pool.ended(error);
  }

  /** Terminates the thread without emitting events. */
  close(): void {
    if (this.#ended) return;
    this.#ended = true;
    if (this.#running?.isStopped === false) this.#running.read.release();
    this.#running = null;
    this.#thread.terminate();
  }
}
