/**
 * Runs one read at a time in a thread, and says how much longer than its deadline it may take before the thread is
 * ended. Nothing here waits for it.
 */

import type { EngineParts, SqlValue } from '../../../wasm/engine.ts';
import {
  BATCHES_AHEAD,
  CONTROL,
  type FromThread,
  type ThreadColumns,
  type ThreadError,
} from '../../../wasm/reader-thread/protocol.ts';
import type {
  ReaderThread as PlatformThread,
  ReaderThreads,
} from '../../platform/reader-threads.ts';
import type { DetachedRead } from '../../state-machine/contract.ts';
import { withWholeReals } from '../../wire/whole-reals.ts';
import { PageSlot, staleSince } from './page-slot.ts';

/** A thread that is to stop, and is seen not to have stopped for so long, is ended, milliseconds. */
const STOP_MS = 500;
/** Engine time beyond its deadline after which a read is to have stopped: one call may hold it up. */
const OVERTIME_MS = 500;

/** Bounds of one read. */
export interface ThreadBounds {
  readonly deadlineMs: number;
  readonly maxRows: number;
  readonly maxBytes: number;
  readonly memoryBytes: number;
}

/** What the owner of a read is told; nothing comes after `ended` or `lost`. */
export interface ThreadReadEvents {
  /** `more` is to be called when they were taken. */
  rows(rows: SqlValue[][]): void;
  ended(columns: ThreadColumns, error: ThreadError | null): void;
  /** A page could not be had, or the thread has ended; `overtime` when its deadline had passed. */
  lost(error: Error, overtime: boolean): void;
}

/** What a thread tells its pool, which it does not know: the pool makes the threads. */
export interface ReaderThreadHost {
  now(): number;
  /** It can take its first read. */
  ready(): void;
  /** It can take the next read. */
  free(): void;
  /** It is no more. */
  ended(error: Error): void;
}

interface Running {
  readonly id: number;
  readonly read: DetachedRead;
  readonly events: ThreadReadEvents;
  readonly deadlineMs: number;
  readonly startedAt: number;
  /** Batches that nobody has taken yet. */
  ahead: number;
  /** It was told to stop; its owner hears nothing more. */
  isStopped: boolean;
  /** When it was first seen to be late. */
  lateSince: number | null;
}

/** See the file's comment. */
export class ReaderThread {
  readonly #host: ReaderThreadHost;
  readonly #thread: PlatformThread;
  readonly #slot: PageSlot;
  #running: Running | null = null;
  #reads = 0;
  /** Pages that it has are of this state at this epoch. */
  #seen: { readonly source: object; readonly epoch: number } | null = null;
  #ended = false;
  isReady = false;

  constructor(threads: ReaderThreads, engine: EngineParts, host: ReaderThreadHost) {
    this.#host = host;
    this.#slot = new PageSlot(host.now);
    const { control, slot } = this.#slot;
    this.#thread = threads.start({
      message: (message) => this.#receive(message as FromThread),
      failed: (error) => this.#fail(error, false),
    });
    this.#thread.send({ op: 'load', engine, control, slot });
  }

  /** Whether a read of this thread sleeps because nobody takes its rows. */
  get isParked(): boolean {
    return this.#running !== null && this.#running.ahead >= BATCHES_AHEAD;
  }

  /** Starts a read; returns how it goes on. The thread is ready and free. */
  start(
    read: DetachedRead,
    bounds: ThreadBounds,
    events: ThreadReadEvents,
  ): { more(): void; stop(): void } {
    const { pin, source, sql, values, limits } = read;
    const id = ++this.#reads;
    const running: Running = {
      id,
      read,
      events,
      deadlineMs: bounds.deadlineMs,
      startedAt: this.#host.now(),
      ahead: 0,
      isStopped: false,
      lateSince: null,
    };
    this.#running = running;
    Atomics.store(this.#slot.words, CONTROL.credits, BATCHES_AHEAD);
    const { epoch, pageCount } = pin;
    const seen = this.#seen?.source === source ? this.#seen.epoch : null;
    const stale = staleSince(seen, pin);
    this.#seen = { source, epoch };
    this.#thread.send({ op: 'read', id, epoch, pageCount, stale, sql, values, limits, ...bounds });
    return { more: () => this.#more(running), stop: () => this.#stop(running) };
  }

  #more(running: Running): void {
    if (this.#running !== running || running.ahead === 0) return;
    running.ahead--;
    this.#slot.grant();
  }

  /** The read is not wanted any more: its pages go, and the thread is free as soon as it has noticed. */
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
        this.#host.ready();
        return;
      case 'pages':
        this.#answer(message.first, message.count);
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
    // A thread that is to stop must not sleep.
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
    this.#host.free();
  }

  #answer(first: number, count: number): void {
    const running = this.#running;
    if (running === null || running.isStopped) {
      this.#slot.refuse();
      return;
    }
    const { pin } = running.read;
    try {
      this.#slot.answer(first, count, (number, out) => {
        const page = pin.page(number);
        if (page !== null) out.set(page);
        return page !== null;
      });
    } catch (error) {
      this.#lose(running, error as Error, false);
    }
  }

  /** Ends a read whose thread goes on, or has ended. */
  #lose(running: Running, error: Error, overtime: boolean): void {
    if (running.isStopped) return;
    running.isStopped = true;
    running.read.release();
    running.events.lost(error, overtime);
  }

  /** Ends the thread when its read goes on for longer than it may. Called now and then. */
  watch(): void {
    const running = this.#running;
    if (running === null || !this.#isLate(running)) return;
    const now = this.#host.now();
    // From when it is seen: a process that stood still as a whole was not late.
    running.lateSince ??= now;
    if (now - running.lateSince < STOP_MS) return;
    const { isStopped } = running;
    this.#kill(isStopped ? 'did not stop' : 'exceeded its deadline', !isStopped);
  }

  #isLate({ isStopped, startedAt, deadlineMs }: Running): boolean {
    if (isStopped) return true;
    if (Atomics.load(this.#slot.words, CONTROL.asleep) !== 0) return false;
    const awakeMs = this.#host.now() - startedAt - Atomics.load(this.#slot.words, CONTROL.sleptMs);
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
    this.#host.ended(error);
  }

  /** Ends the thread; a read in it hears nothing. */
  close(): void {
    if (this.#ended) return;
    this.#ended = true;
    if (this.#running?.isStopped === false) this.#running.read.release();
    this.#running = null;
    this.#thread.terminate();
  }
}
