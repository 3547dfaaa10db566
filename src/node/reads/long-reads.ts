/**
 * Runs reads that exceed one time slice (`readSliceMs`). Each waits for a slot, then runs in a free
 * thread or in slices on the main thread. If the runtime has threads, a read with a single step
 * longer than a slice waits for one.
 */
import { INSTANCE_WAIT_TICKS } from '../../../wasm/limits.ts';
import type { ReadCursor, ReadRequest } from '../../state-machine/contract.ts';
import { ThreadRequired } from '../../state-machine/reads/prepare.ts';
import type { Tally } from '../../state-machine/statement-probe.ts';
import { asQuorliteError, type QuorliteError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Callback, QueryRequest, QueryResult } from '../contract.ts';
import { sliceOf } from './fairness.ts';
import { overdue } from './pooled-read.ts';
import { type LongReadDeps, paced, type RunningRead, threadsFor } from './read-deps.ts';
import { ReadSlots, type Slot } from './read-slots.ts';
import type { Hold, ReadStreams } from './read-streams.ts';
import type { ThreadPool } from './thread-pool.ts';

function nothing(): void {}

function noLag(): null {
  return null;
}

export class LongReads {
  readonly slots: ReadSlots;
  readonly #deps: LongReadDeps;
  readonly #streams: ReadStreams;
  /** The running reads, by their abort functions. */
  readonly #running = new Map<RunningRead['end'], RunningRead>();
  #closed: QuorliteError | null = null;

  constructor(deps: LongReadDeps, streams: ReadStreams) {
    this.#deps = deps;
    this.#streams = streams;
    this.slots = new ReadSlots(deps);
  }

  get running(): Iterable<RunningRead> {
    return this.#running.values();
  }

  /** Runs a read when it gets a slot. `isLarge` means that only a thread may compile it. Returns a cancel function. */
  run(request: QueryRequest, done: Callback<QueryResult>, isLarge: boolean = false): () => void {
    let stop = nothing;
    const until = this.#deps.now() + request.timeoutMs;
    const slot: Slot = this.slots.ask(
      request,
      until,
      () => {
        // Deferred, because the slot may be granted while another read is still finishing.
        this.#whenReaderIsFree(request, until, () => {
          if (left) return;
          stop = this.#start(request, until, isLarge, (error, result) => {
            leave();
            done(error, result);
          });
        });
      },
      (error) => done(error, null),
    );
    let left = false;
    const leave = (): void => {
      left = true;
      slot.leave();
    };
    return () => {
      stop();
      leave();
    };
  }

  #start(
    request: QueryRequest,
    until: number,
    isLarge: boolean,
    done: Callback<QueryResult>,
  ): () => void {
    if (this.#closed) {
      done(this.#closed, null);
      return nothing;
    }
    const threads = threadsFor(this.#deps, request);
    let stop = nothing;
    const inSlices = (): void => {
      try {
        stop = this.#inSlices(request, until, done, threads?.isUsable ? inThread : null, inSlices);
      } catch (error) {
        if (error instanceof ThreadRequired) inThread(true);
        else done(asQuorliteError(error, 'not-applied'), null);
      }
    };
    const inThread = (large: boolean = false): void => {
      stop = this.inThread(threads!, request, until, done, inSlices, large);
    };
    if (threads?.isUsable && (isLarge || threads.isFree)) inThread(isLarge);
    else inSlices();
    return () => stop();
  }

  /**
   * Runs a read in a thread, or calls `otherwise` if none is available. Returns a cancel function.
   */
  inThread(
    threads: ThreadPool,
    query: QueryRequest,
    until: number,
    done: Callback<QueryResult>,
    otherwise: () => void,
    isLarge: boolean = false,
  ): () => void {
    const rows: SqlValue[][] = [];
    let tables: readonly string[] | undefined;
    let index = 0;
    let lag: () => number | null = noLag;
    let hold: Hold | null = null;
    let tally: Tally | undefined;
    let startedAt = 0;
    const leave = (error?: QuorliteError | null): boolean => {
      hold?.release();
      if (!this.#running.delete(end)) return false;
      tally?.add('query', this.#deps.now() - startedAt, rows.length, error?.code);
      return true;
    };
    const end = (error: QuorliteError): void => {
      if (!leave(error)) return;
      handle.stop();
      done(error, null);
    };
    this.#running.set(end, { query, openedAt: this.#deps.now(), end });
    const read = this.#deps.readOf(query);
    const request: ReadRequest = isLarge ? { ...read, compileMode: 'thread' } : read;
    const handle = threads.run({
      request,
      token: query.token,
      database: query.database,
      until,
      detach: () => {
        const detached = this.#deps.stateMachine(query.database).detachRead!(request);
        index = detached.index;
        tally = detached.tally;
        if (tally) startedAt = this.#deps.now();
        lag = this.#lagOfNow();
        hold = this.#streams.hold(query, detached.pin, end);
        return detached;
      },
      events: {
        compiled(_, found) {
          tables = found;
        },
        rows(batch) {
          for (const row of batch) rows.push(row);
          handle.more();
        },
        ended: (error, columns) => {
          if (!leave(error)) return;
          if (error) done(error, null);
          else {
            const result = { columns, rows, index, lagMs: lag(), ...(tables && { tables }) };
            paced(this.#deps, query.database, () => done(null, result));
          }
        },
        unavailable() {
          if (leave()) otherwise();
        },
      },
    });
    return () => {
      if (leave()) handle.stop();
    };
  }

  /**
   * Runs a read in slices, and switches to `instead` if one step takes too long. Without that, it calls `restart` if the
   * step has loaded pages into the cache, because it may be quick enough now. Returns a cancel function.
   */
  #inSlices(
    request: QueryRequest,
    until: number,
    done: Callback<QueryResult>,
    instead: (() => void) | null,
    restart: () => void,
  ): () => void {
    const read = this.#deps.readOf(request);
    const cursor = this.#deps.stateMachine(request.database).openRead(read);
    const lag = this.#lagOfNow();
    const rows: SqlValue[][] = [];
    const leave = (error: QuorliteError | null): boolean => {
      if (!this.#running.delete(finish)) return false;
      cursor.tally?.add('query', cursor.runMs ?? 0, rows.length, error?.code);
      cursor.close();
      return true;
    };
    const finish = (error: QuorliteError | null): void => {
      if (!leave(error)) return;
      const { columns, index } = cursor;
      if (error) done(error, null);
      else done(null, { columns, rows, index, lagMs: lag() });
    };
    const slice = (): void => {
      if (!this.#running.has(finish)) return;
      const cachedBytes = this.#deps.cachedBytes?.();
      try {
        if (this.#next(request, cursor, rows, instead !== null, until)) finish(null);
        else if (this.#deps.now() >= until) finish(overdue());
        else this.#deps.scheduler.after(slice, request.database);
      } catch (error) {
        const next = instead ?? (this.#deps.cachedBytes?.() === cachedBytes ? null : restart);
        if (cursor.outOfStep && this.#deps.now() >= until) finish(overdue());
        else if (next !== null && cursor.outOfStep && this.#running.delete(finish)) {
          cursor.close();
          next();
        } else finish(asQuorliteError(error, 'not-applied'));
      }
    };
    this.#running.set(finish, { query: request, openedAt: this.#deps.now(), end: finish });
    this.#deps.scheduler.after(slice, request.database);
    return () => void leave(null);
  }

  /**
   * Returns a function that gives the lag of the current state at the later time of the response.
   */
  #lagOfNow(): () => number | null {
    const { now } = this.#deps;
    const lag = this.#deps.lagNow();
    const at = now();
    return () => (lag === null ? null : lag + Math.ceil(now() - at));
  }

  /**
   * Runs one slice. With `shortSteps` a step may take two slices, so that one that starts late
   * still gets a full slice. No step runs past the request's deadline.
   */
  #next(
    { database }: QueryRequest,
    cursor: ReadCursor,
    rows: SqlValue[][],
    shortSteps: boolean,
    until: number,
  ): boolean {
    const { sliceMs: slice, stepMs, now } = this.#deps;
    const sliceMs = slice();
    const leftMs = Math.max(1, until - now());
    const maxStepMs = Math.min(shortSteps ? 2 * sliceMs : stepMs, leftMs);
    return cursor.next(rows, Number.POSITIVE_INFINITY, sliceOf(database, sliceMs), maxStepMs);
  }

  /** Calls `run` in a later slice, when an instance pool allows a cursor or the wait is over. */
  #whenReaderIsFree(
    request: QueryRequest,
    until: number,
    run: () => void,
    ticks: number = INSTANCE_WAIT_TICKS,
  ): void {
    const { scheduler, stateMachine, now } = this.#deps;
    scheduler.after(() => {
      const waits = !this.#closed && stateMachine().isOutOfReaders && ticks > 0 && now() < until;
      if (waits) this.#whenReaderIsFree(request, until, run, ticks - 1);
      else run();
    }, request.database);
  }

  expire(): void {
    this.slots.expire();
    this.#deps.threads?.expire();
  }

  endRunning(error: QuorliteError): void {
    for (const end of [...this.#running.keys()]) end(error);
  }

  /** Fails all queued, running and future reads. */
  close(error: QuorliteError): void {
    this.#closed = error;
    this.slots.refuseAll(error);
    this.endRunning(error);
  }
}
