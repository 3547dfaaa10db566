/**
 * Reads that take more than a slice (`readSliceMs`): each waits for a place, then runs in a thread, where one is free,
 * or in slices. A read whose single steps are longer than that waits for a thread: where there are threads, no step is
 * long here.
 */
import type { ReadCursor } from '../../state-machine/contract.ts';
import { asQuorliteError, type QuorliteError } from '../../wire/error.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Callback, QueryRequest, QueryResult } from '../contract.ts';
import { overdue } from './overdue.ts';
import { type Place, ReadPlaces } from './read-places.ts';
import type { Hold, ReadStreams } from './read-streams.ts';
import type { LongReadsHost } from './reads-host.ts';
import type { ThreadPool } from './thread-pool.ts';

function nothing(): void {}

function noLag(): null {
  return null;
}

/** See the file's comment. */
export class LongReads {
  readonly places: ReadPlaces;
  readonly #host: LongReadsHost;
  readonly #streams: ReadStreams;
  /** Reads that run; each ends its own with an error. */
  readonly #running = new Set<(error: QuorliteError) => void>();
  #closed: QuorliteError | null = null;

  constructor(host: LongReadsHost, streams: ReadStreams) {
    this.#host = host;
    this.#streams = streams;
    this.places = new ReadPlaces(host);
  }

  /** Runs a read as soon as it has a place. Returns how to give up. */
  run(request: QueryRequest, done: Callback<QueryResult>): () => void {
    let stop = nothing;
    const until = this.#host.now() + request.timeoutMs;
    const place: Place = this.places.ask(
      request.client,
      until,
      () => {
        // Later: whoever gives the place away may be amid the end of another read.
        this.#host.turns.after(() => {
          if (left) return;
          stop = this.#start(request, until, (error, result) => {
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
      place.leave();
    };
    return () => {
      stop();
      leave();
    };
  }

  #start(request: QueryRequest, until: number, done: Callback<QueryResult>): () => void {
    if (this.#closed) {
      done(this.#closed, null);
      return nothing;
    }
    const { threads } = this.#host;
    let stop = nothing;
    const inSlices = (): void => {
      try {
        stop = this.#inSlices(request, until, done, threads?.isUsable ? inThread : null);
      } catch (error) {
        done(asQuorliteError(error, 'not-applied'), null);
      }
    };
    const inThread = (): void => {
      stop = this.inThread(threads!, request, until, done, inSlices);
    };
    if (threads?.isFree) inThread();
    else inSlices();
    return () => stop();
  }

  /** Runs a read in a thread, or `otherwise`. Returns how to give up. */
  inThread(
    threads: ThreadPool,
    query: QueryRequest,
    until: number,
    done: Callback<QueryResult>,
    otherwise: () => void,
  ): () => void {
    const rows: SqlValue[][] = [];
    let index = 0;
    let lag: () => number | null = noLag;
    let hold: Hold | null = null;
    const leave = (): boolean => {
      hold?.release();
      return this.#running.delete(end);
    };
    const end = (error: QuorliteError): void => {
      if (!leave()) return;
      handle.stop();
      done(error, null);
    };
    this.#running.add(end);
    const request = this.#host.readOf(query);
    const handle = threads.run({
      request,
      until,
      detach: () => {
        const detached = this.#host.stateMachine().detachRead!(request);
        index = detached.index;
        lag = this.#lagOfNow();
        hold = this.#streams.hold(end);
        return detached;
      },
      events: {
        rows(batch) {
          for (const row of batch) rows.push(row);
          handle.more();
        },
        ended: (error, columns) => {
          if (!leave()) return;
          if (error) done(error, null);
          else done(null, { columns, rows, index, lagMs: lag() });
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

  /** Runs a read in slices; `instead` runs it when a step takes too long for that. Returns how to give up. */
  #inSlices(
    request: QueryRequest,
    until: number,
    done: Callback<QueryResult>,
    instead: (() => void) | null,
  ): () => void {
    const read = this.#host.readOf(request);
    const cursor = this.#host.stateMachine().openRead(read);
    const lag = this.#lagOfNow();
    const rows: SqlValue[][] = [];
    const finish = (error: QuorliteError | null): void => {
      if (!this.#running.delete(finish)) return;
      const { columns, index } = cursor;
      cursor.close();
      if (error) done(error, null);
      else done(null, { columns, rows, index, lagMs: lag() });
    };
    const slice = (): void => {
      if (!this.#running.has(finish)) return;
      try {
        if (this.#next(cursor, rows, instead !== null, until)) finish(null);
        else if (this.#host.now() >= until) finish(overdue());
        else this.#host.turns.after(slice);
      } catch (error) {
        if (cursor.outOfStep && this.#host.now() >= until) finish(overdue());
        else if (instead !== null && cursor.outOfStep && this.#running.delete(finish)) {
          cursor.close();
          instead();
        } else finish(asQuorliteError(error, 'not-applied'));
      }
    };
    this.#running.add(finish);
    this.#host.turns.after(slice);
    return () => {
      if (this.#running.delete(finish)) cursor.close();
    };
  }

  /** How far behind rows of this moment are, asked when they are answered. */
  #lagOfNow(): () => number | null {
    const { now } = this.#host;
    const lag = this.#host.lagNow();
    const at = now();
    return () => (lag === null ? null : lag + Math.ceil(now() - at));
  }

  /**
   * One slice. Short steps may take two: one that begins late in a slice has as long as others. None goes on when the
   * request's time is over: whoever waits for the answer would hear of it too late.
   */
  #next(cursor: ReadCursor, rows: SqlValue[][], shortSteps: boolean, until: number): boolean {
    const { sliceMs: slice, stepMs, now } = this.#host;
    const sliceMs = slice();
    const leftMs = Math.max(1, until - now());
    const maxStepMs = Math.min(shortSteps ? 2 * sliceMs : stepMs, leftMs);
    return cursor.next(rows, Number.POSITIVE_INFINITY, sliceMs, maxStepMs);
  }

  /** Looks for reads whose time is over. Called on ticks. */
  expire(): void {
    this.places.expire();
    this.#host.threads?.expire();
  }

  /** Ends those that run. */
  endRunning(error: QuorliteError): void {
    for (const end of [...this.#running]) end(error);
  }

  /** Refuses those that wait, ends those that run, and takes no more. */
  close(error: QuorliteError): void {
    this.#closed = error;
    this.places.refuseAll(error);
    this.endRunning(error);
  }
}
