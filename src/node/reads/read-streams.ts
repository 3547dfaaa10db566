/**
 * When an open stream of rows ends with `SNAPSHOT_TOO_OLD` (`pinIdleMs`, `pinMs`, `maxPinBytes`), or none more is
 * opened; `config/limits.ts` has the numbers. Each has a bound: idle time, age, and the bytes of old pages that all of
 * them hold together; beyond it the oldest ends with `SNAPSHOT_TOO_OLD`.
 *
 * A stream runs in slices. One whose first portion takes more than a slice moves to a thread, where there are threads:
 * nobody has seen a row of it yet, so it may start anew, on the same snapshot.
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { DetachedRead, ReadCursor, ReadRequest } from '../../state-machine/contract.ts';
import { ranTooLong } from '../../state-machine/reads/read-errors.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { QueryStream } from '../contract.ts';
import { overloaded } from '../overloaded.ts';
import type { LongReadsHost } from './reads-host.ts';
import type { ThreadRows } from './thread-rows.ts';

/** Something that keeps a snapshot. */
export interface Hold {
  /** It is no longer kept. */
  release(): void;
}

interface Held {
  readonly openedAt: number;
  usedAt: number;
  /** Whoever asked for rows and waits: the stream is not idle. */
  waiting: boolean;
  /** No row came yet. */
  readonly silent: boolean;
  end(error: QuorliteError): void;
}

type PortionCallback = Parameters<QueryStream['next']>[1];

/** The open streams of a node, oldest first. */
export class ReadStreams {
  readonly #host: LongReadsHost;
  /** In the order they were opened. */
  readonly #held = new Set<Held>();
  #open = 0;

  constructor(host: LongReadsHost) {
    this.#host = host;
  }

  get size(): number {
    return this.#open;
  }

  /** Throws `OVERLOADED` when no more may be opened. */
  admit(): void {
    if (this.#open < this.#host.limits.maxOpenStreams) return;
    throw overloaded('too many open streams', 'maxOpenStreams');
  }

  /** Makes a stream of a cursor; `detached` is the same read for a thread, of the same moment. */
  open(cursor: ReadCursor, request: ReadRequest, detached: DetachedRead | null): QueryStream {
    this.#open++;
    const stream = new RowStream(this.#host, cursor, request, detached, () => {
      this.#open--;
      this.#held.delete(stream);
    });
    this.#held.add(stream);
    return stream;
  }

  /** Counts a read that is no stream among those that keep a snapshot; `end` is called when it must not any more. */
  hold(end: (error: QuorliteError) => void): Hold {
    const now = this.#host.now();
    const held: Held = { openedAt: now, usedAt: now, waiting: true, silent: true, end };
    this.#held.add(held);
    return { release: () => void this.#held.delete(held) };
  }

  /** Ends streams that hold their snapshot too long; called on ticks. */
  expire(): void {
    if (this.#held.size === 0) return;
    const now = this.#host.now();
    const { pinIdleMs, pinMs, maxPinBytes } = this.#host.limits;
    for (const held of this.#held) {
      if (held.waiting) held.usedAt = now;
      if (now - held.usedAt > pinIdleMs) this.#end(held, `was idle for ${pinIdleMs} ms`);
      else if (now - held.openedAt <= pinMs) continue;
      else if (held.waiting && held.silent) this.#endWith(held, endless(pinMs));
      else this.#end(held, `is older than ${pinMs} ms`);
    }
    for (const held of this.#held) {
      const { pageBytes = 0, pages = 0 } = this.#host.stateMachine().stats();
      // Page versions that only readers still need.
      if (pageBytes - pages * PAGE_SIZE <= maxPinBytes) return;
      this.#end(held, `was the oldest when readers held more than ${maxPinBytes} bytes`);
    }
  }

  /** Ends all of them; each owner hears `error`, of a stream when it asks for more. */
  endAll(error: QuorliteError): void {
    for (const held of [...this.#held]) this.#endWith(held, error);
  }

  #end(held: Held, why: string): void {
    this.#endWith(
      held,
      new QuorliteError(
        'SNAPSHOT_TOO_OLD',
        `the snapshot of this read ${why}: retry with smaller reads`,
      ),
    );
  }

  #endWith(held: Held, error: QuorliteError): void {
    this.#held.delete(held);
    held.end(error);
  }
}

function endless(pinMs: number): QuorliteError {
  return ranTooLong(`the statement returned no row within ${pinMs} ms (limit pinMs)`);
}

/** One open stream. */
class RowStream implements QueryStream, Held {
  readonly columns: QueryStream['columns'];
  readonly index: QueryStream['index'];
  readonly openedAt: number;
  usedAt: number;
  waiting = false;
  silent = true;
  readonly #host: LongReadsHost;
  readonly #cursor: ReadCursor;
  readonly #request: ReadRequest;
  readonly #closed: () => void;
  /** Until rows were given out. */
  #detached: DetachedRead | null;
  /** Where the rows come from once it has moved. */
  #thread: ThreadRows | null = null;
  #isOpen = true;
  /** Why it was ended, until its owner hears of it. */
  #ended: QuorliteError | null = null;

  constructor(
    host: LongReadsHost,
    cursor: ReadCursor,
    request: ReadRequest,
    detached: DetachedRead | null,
    closed: () => void,
  ) {
    this.columns = cursor.columns;
    this.index = cursor.index;
    this.openedAt = host.now();
    this.usedAt = this.openedAt;
    this.#host = host;
    this.#cursor = cursor;
    this.#request = request;
    this.#detached = detached;
    this.#closed = closed;
  }

  next(maxRows: number, callback: PortionCallback): void {
    this.waiting = true;
    this.#portion(maxRows, [], (error, rows, done) => {
      this.waiting = false;
      this.silent = false;
      this.usedAt = this.#host.now();
      callback(error, rows, done);
    });
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#stay();
    this.#cursor.close();
    this.#closed();
    this.#thread?.stop(this.#ended ?? undefined);
  }

  end(error: QuorliteError): void {
    this.#ended = error;
    this.close();
  }

  #portion(maxRows: number, rows: SqlValue[][], callback: PortionCallback): void {
    if (this.#thread !== null && this.#isOpen) {
      this.#fromThread(this.#thread, maxRows, callback);
      return;
    }
    const { turns } = this.#host;
    const slice = (): void => this.#slice(maxRows, rows, callback, slice);
    // At once where nobody waits: most portions take far less than a slice.
    if (turns.idle) slice();
    else turns.after(slice);
  }

  #slice(maxRows: number, rows: SqlValue[][], callback: PortionCallback, again: () => void): void {
    if (!this.#isOpen) {
      callback(this.#ended ?? new QuorliteError('ABORTED', 'the stream is closed'), [], true);
      return;
    }
    const cursor = this.#cursor;
    const sliceMs = this.#host.sliceMs();
    // Twice: a step that begins late in a slice has one of its own.
    const maxStepMs = this.#canMove ? 2 * sliceMs : undefined;
    let done: boolean;
    try {
      done = cursor.next(rows, maxRows - rows.length, sliceMs, maxStepMs);
    } catch (error) {
      if (cursor.outOfStep === true && this.#canMove) this.#move(maxRows, rows, callback, error);
      else this.#fail(error, callback);
      return;
    }
    if (done) this.close();
    if (done || rows.length >= maxRows) {
      this.#stay();
      callback(null, rows, done);
    } else if (this.#canMove && this.#host.threads?.isFree === true) {
      this.#move(maxRows, rows, callback, null);
    } else this.#host.turns.after(again);
  }

  get #canMove(): boolean {
    return this.#detached !== null && this.#host.threads?.isUsable === true;
  }

  #fail(error: unknown, callback: PortionCallback): void {
    this.close();
    callback(asQuorliteError(error, 'not-applied'), [], true);
  }

  /** It will not move any more. */
  #stay(): void {
    this.#detached?.release();
    this.#detached = null;
  }

  /** Starts anew in a thread; `error` is what has ended the cursor, and `rows` what it gave, should there be no thread. */
  #move(maxRows: number, rows: SqlValue[][], callback: PortionCallback, error: unknown): void {
    const detached = this.#detached!;
    this.#detached = null;
    let taken = false;
    this.#thread = this.#host.threads!.stream({
      request: this.#request,
      until: Number.POSITIVE_INFINITY,
      detach: () => {
        taken = true;
        return detached;
      },
      begun: () => this.#cursor.close(),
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
    thread.next(maxRows, (error, rows, done) => {
      if (done) this.close();
      callback(error, rows, done);
    });
  }
}
