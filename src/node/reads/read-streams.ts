/**
 * Row streams, and the limits on the snapshots that they pin: idle time (`pinIdleMs`), age
 * (`pinMs`) and their database's share of old pages (`maxPinBytes`). A stream over a limit fails with
 * `SNAPSHOT_TOO_OLD`. Both times allow for rows on a slow link.
 * A stream runs in slices. If its first batch takes more than one slice, it moves to a thread. No
 * row has been returned yet, so it can restart there on the same snapshot.
 */
import type { Pin } from '../../../wasm/page-store.ts';
import type { DetachedRead, ReadCursor, ReadRequest } from '../../state-machine/contract.ts';
import { ranTooLong } from '../../state-machine/reads/read-errors.ts';
import type { Tally } from '../../state-machine/statement-probe.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { Shares } from '../../util/shares.ts';
import { SLOWEST_BYTES_PER_MS, UnreadBytes } from '../../util/slow-transfer.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import { memoryOf } from '../../wire/live.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Callback, QueryRequest, QueryStream } from '../contract.ts';
import { overloaded } from '../overloaded.ts';
import type { LongReadDeps, RunningRead } from './read-deps.ts';
import type { ThreadRows } from './thread-rows.ts';

/** Allows for a step that loads and verifies its pages, instead of finding them in memory. */
const COLD_STEP_FACTOR = 20;

/** A registered snapshot pin. */
export interface Hold {
  release(): void;
}

interface PinnedReader {
  readonly query: QueryRequest;
  /** See `Pin.exceeds`. */
  exceeds(maxBytes: number): boolean;
  readonly openedAt: number;
  usedAt: number;
  /** The consumer is waiting for rows, so the stream is not idle. */
  waiting: boolean;
  /** No row has been returned yet. */
  readonly silent: boolean;
  readonly unread?: UnreadBytes;
  /** The part of its age in which the consumer was receiving rows. */
  transferMs?(now: number): number;
  end(error: QuorliteError): void;
}

type PortionCallback = Parameters<QueryStream['next']>[1];

export class ReadStreams {
  readonly #deps: LongReadDeps;
  /** Oldest first. */
  readonly #readers = new Set<PinnedReader>();
  readonly #shares = new Shares();

  constructor(deps: LongReadDeps) {
    this.#deps = deps;
  }

  get size(): number {
    return this.#shares.used;
  }

  get running(): RunningRead[] {
    return [...this.#readers].filter((reader) => reader instanceof RowStream);
  }

  /** Throws `OVERLOADED` when no more may be opened. */
  admit(database: DatabaseId = MAIN_ID): void {
    const { maxOpenStreams } = this.#deps.limits;
    if (this.#shares.fits(database, 1, maxOpenStreams)) return;
    throw overloaded('too many open streams', 'maxOpenStreams');
  }

  /** Opens a stream that only a thread may compile. Returns a cancel function, which has no effect after `done`. */
  openInThread(query: QueryRequest, request: ReadRequest, done: Callback<QueryStream>): () => void {
    return this.open(query, null, { ...request, compileMode: 'thread' }, null).openInThread(done);
  }

  /** Wraps a cursor in a stream. `detached` is the same read on the same snapshot, for a thread. */
  open(
    query: QueryRequest,
    cursor: ReadCursor | null,
    request: ReadRequest,
    detached: DetachedRead | null,
  ): RowStream {
    const release = this.#shares.hold(query.database ?? MAIN_ID);
    const stream = new RowStream(this.#deps, query, cursor, request, detached, () => {
      release();
      this.#readers.delete(stream);
    });
    this.#readers.add(stream);
    return stream;
  }

  /** Subjects a read that is not a stream to the pin limits. `end` aborts it. */
  hold(query: QueryRequest, pin: Pin, end: (error: QuorliteError) => void): Hold {
    const now = this.#deps.now();
    const reader: PinnedReader = {
      query,
      exceeds: (maxBytes) => pin.exceeds?.(maxBytes) === true,
      openedAt: now,
      usedAt: now,
      waiting: true,
      silent: true,
      end,
    };
    this.#readers.add(reader);
    return { release: () => void this.#readers.delete(reader) };
  }

  /** Aborts streams that exceed a pin limit. */
  expire(): void {
    if (this.#readers.size === 0) return;
    const now = this.#deps.now();
    const { pinIdleMs, pinMs, maxPinBytes } = this.#deps.limits;
    for (const reader of this.#readers) {
      if (reader.waiting) reader.usedAt = now;
      const idleMs = reader.unread?.stretch(pinIdleMs) ?? pinIdleMs;
      if (now - reader.usedAt > idleMs) this.#end(reader, `was idle for ${idleMs} ms`);
      else if (now - reader.openedAt - (reader.transferMs?.(now) ?? 0) <= pinMs) continue;
      else if (reader.waiting && reader.silent) this.#endWith(reader, endless(pinMs));
      else this.#end(reader, `is older than ${pinMs} ms`);
    }
    for (const reader of this.#readers)
      if (reader.exceeds(maxPinBytes))
        this.#end(reader, `was the oldest when readers held more than ${maxPinBytes} bytes`);
  }

  /** Aborts all pins. A stream reports `error` on its next call. */
  endAll(error: QuorliteError): void {
    for (const reader of [...this.#readers]) this.#endWith(reader, error);
  }

  #end(reader: PinnedReader, why: string): void {
    this.#endWith(
      reader,
      new QuorliteError(
        'SNAPSHOT_TOO_OLD',
        `the snapshot of this read ${why}: retry with smaller reads`,
      ),
    );
  }

  #endWith(reader: PinnedReader, error: QuorliteError): void {
    this.#readers.delete(reader);
    reader.end(error);
  }
}

function endless(pinMs: number): QuorliteError {
  return ranTooLong(`the statement returned no row within ${pinMs} ms (limit pinMs)`);
}

class RowStream implements QueryStream, PinnedReader, RunningRead {
  readonly query: QueryRequest;
  columns: QueryStream['columns'];
  index: QueryStream['index'];
  readonly openedAt: number;
  usedAt: number;
  waiting = false;
  silent = true;
  readonly unread: UnreadBytes = new UnreadBytes();
  #sentBytes = 0;
  /** Total time between a batch and the request for the next. */
  #pausedMs = 0;
  readonly #deps: LongReadDeps;
  /** Null if the stream has been in a thread from its start. */
  readonly #cursor: ReadCursor | null;
  readonly #request: ReadRequest;
  readonly #closed: () => void;
  /** Null once rows were returned. */
  #detached: DetachedRead | null;
  /** The source of rows after the move to a thread. */
  #thread: ThreadRows | null = null;
  /** The snapshot for the thread. */
  #threadPin: Pin | null = null;
  #tally: Tally | undefined;
  #rows = 0;
  /** When a thread took the stream, and for how long the consumer has waited for that thread. */
  #threadAt = Infinity;
  #threadMs = 0;
  #isOpen = true;
  /** The error that aborted the stream, for the next call. */
  #ended: QuorliteError | null = null;
  /** The caller of `openInThread`, until the statement is compiled. */
  #opening: Callback<QueryStream> | null = null;

  constructor(
    deps: LongReadDeps,
    query: QueryRequest,
    cursor: ReadCursor | null,
    request: ReadRequest,
    detached: DetachedRead | null,
    closed: () => void,
  ) {
    this.query = query;
    this.columns = cursor?.columns ?? [];
    this.index = cursor?.index ?? 0;
    this.openedAt = deps.now();
    this.usedAt = this.openedAt;
    this.#deps = deps;
    this.#cursor = cursor;
    this.#tally = cursor?.tally;
    this.#request = request;
    this.#detached = detached;
    this.#closed = closed;
  }

  openInThread(done: Callback<QueryStream>): () => void {
    const { threads, stateMachine, now } = this.#deps;
    this.#opening = done;
    this.waiting = true;
    const fail = (error: QuorliteError): void => {
      if (this.#opening !== null) this.end(error);
    };
    this.#thread = threads!.stream({
      request: this.#request,
      database: this.query.database,
      token: this.query.token,
      until: now() + this.query.timeoutMs,
      detach: () => {
        const detached = stateMachine(this.query.database).detachRead!(this.#request);
        this.index = detached.index;
        this.#tally = detached.tally;
        this.#threadAt = now();
        this.#threadPin = detached.pin;
        return detached;
      },
      compiled: (columns) => {
        this.columns = columns;
        this.#opening = null;
        this.waiting = false;
        this.usedAt = now();
        done(null, this);
      },
      failed: fail,
      unavailable: () =>
        fail(new QuorliteError('OVERLOADED', 'no reader thread could start: retry the read')),
    });
    return () => {
      if (this.#opening === null) return;
      this.#opening = null;
      this.close();
    };
  }

  exceeds(maxBytes: number): boolean {
    return [this.#cursor, this.#threadPin].some((holder) => holder?.exceeds?.(maxBytes));
  }

  transferMs(now: number): number {
    return Math.min(this.#pausedMs + now - this.usedAt, this.#sentBytes / SLOWEST_BYTES_PER_MS);
  }

  next(maxRows: number, callback: PortionCallback): void {
    this.#pausedMs += this.#deps.now() - this.usedAt;
    this.waiting = true;
    this.#portion(maxRows, [], (error, rows, done) => {
      this.waiting = false;
      this.silent = false;
      const bytes = memoryOf(rows);
      this.#sentBytes += bytes;
      this.unread.sent(bytes);
      this.usedAt = this.#deps.now();
      callback(error, rows, done);
    });
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#stay();
    this.#cursor?.close();
    this.#closed();
    this.#thread?.stop(this.#ended ?? undefined);
    const ms = (this.#cursor?.runMs ?? 0) + this.#threadMs;
    this.#tally?.add('stream', ms, this.#rows, this.#ended?.code);
  }

  end(error: QuorliteError): void {
    const opening = this.#opening;
    this.#opening = null;
    this.#ended = error;
    this.close();
    opening?.(error, null);
  }

  #portion(maxRows: number, rows: SqlValue[][], callback: PortionCallback): void {
    if (this.#thread !== null && this.#isOpen) {
      this.#fromThread(this.#thread, maxRows, callback);
      return;
    }
    const slice = (): void => this.#slice(maxRows, rows, callback, slice);
    // Most batches take far less than a slice.
    this.#deps.scheduler.attempt(slice, this.query.database);
  }

  #slice(maxRows: number, rows: SqlValue[][], callback: PortionCallback, again: () => void): void {
    if (!this.#isOpen) {
      callback(this.#ended ?? new QuorliteError('ABORTED', 'the stream is closed'), [], true);
      return;
    }
    const cursor = this.#cursor!;
    const sliceMs = this.#deps.sliceMs();
    // Two slices, so that a step that starts late still gets a full one.
    const maxStepMs = this.#canMove ? 2 * sliceMs : this.#coldStepMs;
    let done: boolean;
    try {
      done = cursor.next(rows, maxRows - rows.length, sliceMs, maxStepMs);
    } catch (error) {
      if (cursor.outOfStep === true && this.#canMove) this.#move(maxRows, rows, callback, error);
      else this.#fail(error, callback);
      return;
    }
    if (done || rows.length >= maxRows) {
      this.#rows += rows.length;
      if (done) this.close();
      this.#stay();
      callback(null, rows, done);
    } else if (this.#canMove && this.#deps.threads?.isFree === true) {
      this.#move(maxRows, rows, callback, null);
    } else this.#deps.scheduler.after(again, this.query.database);
  }

  /** Unlike a query, a stream cannot restart once its pages are loaded, so its steps get time for that. */
  get #coldStepMs(): number | undefined {
    const { cachedBytes, stepMs } = this.#deps;
    return cachedBytes === undefined ? undefined : COLD_STEP_FACTOR * stepMs;
  }

  get #canMove(): boolean {
    return this.#detached !== null && this.#deps.threads?.isUsable === true;
  }

  #fail(error: unknown, callback: PortionCallback): void {
    this.close();
    callback(asQuorliteError(error, 'not-applied'), [], true);
  }

  /** Gives up the option of moving to a thread. */
  #stay(): void {
    this.#detached?.release();
    this.#detached = null;
  }

  /**
   * Restarts in a thread. If none is available, the stream fails with the cursor's `error`, or
   * continues after `rows`.
   */
  #move(maxRows: number, rows: SqlValue[][], callback: PortionCallback, error: unknown): void {
    const detached = this.#detached!;
    this.#detached = null;
    this.#threadPin = detached.pin;
    let taken = false;
    this.#thread = this.#deps.threads!.stream({
      request: this.#request,
      database: this.query.database,
      until: Number.POSITIVE_INFINITY,
      detach: () => {
        taken = true;
        this.#threadAt = this.#deps.now();
        return detached;
      },
      begun: () => this.#cursor!.close(),
      stopped: () => {
        if (!taken) detached.release();
      },
      unavailable: () => {
        this.#thread = null;
        detached.release();
        if (error !== null) this.#fail(error, callback);
        else this.#portion(maxRows, rows, callback);
      },
    });
    this.#fromThread(this.#thread, maxRows, callback);
  }

  #fromThread(thread: ThreadRows, maxRows: number, callback: PortionCallback): void {
    const askedAt = this.#deps.now();
    thread.next(maxRows, (error, rows, done) => {
      this.#threadMs += Math.max(0, this.#deps.now() - Math.max(askedAt, this.#threadAt));
      this.#rows += rows.length;
      if (done) this.close();
      callback(error, rows, done);
    });
  }
}
