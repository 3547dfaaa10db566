/**
 * Adapts a read in a thread to pull-based batches of any size. The thread runs only a few batches
 * ahead of the consumer.
 */
import type { SqlValue } from '../../../wasm/engine.ts';
import { QuorliteError } from '../../util/error.ts';
import type { Column } from '../../wire/result.ts';
import type { QueryStream } from '../contract.ts';
import type { PooledHandle, PooledRead } from './pooled-read.ts';

type PortionCallback = Parameters<QueryStream['next']>[1];

export interface ThreadRowsOptions extends Omit<PooledRead, 'events'> {
  /** See `PooledReadEvents.compiled`. From then on, `until` no longer applies. */
  compiled?(columns: readonly Column[]): void;
  /** The read has failed. A pending or later `next` gets the error too. */
  failed?(error: QuorliteError): void;
  /** The thread has taken over, so the read will not fall back to the main thread. */
  begun?(): void;
  /** The read was cancelled, possibly before it ran. */
  stopped?(): void;
  /** No thread is available. Nothing has run, and the pending `next` callback is not called. */
  unavailable(): void;
}

export class ThreadRows {
  readonly #options: ThreadRowsOptions;
  readonly #handle: PooledHandle;
  /** Received batches. `#taken` rows of the first are consumed. */
  readonly #batches: SqlValue[][][] = [];
  #taken = 0;
  #end: { readonly error: QuorliteError | null } | null = null;
  #asked: { readonly maxRows: number; readonly callback: PortionCallback } | null = null;

  constructor(pool: { run(read: PooledRead): PooledHandle }, options: ThreadRowsOptions) {
    this.#options = options;
    const read: { until: number } & Omit<PooledRead, 'until'> = {
      ...options,
      events: {
        compiled: (columns) => {
          read.until = Number.POSITIVE_INFINITY;
          options.compiled?.(columns);
        },
        rows: (rows) => {
          options.begun?.();
          this.#batches.push(rows);
          this.#serve();
        },
        ended: (error) => {
          options.begun?.();
          this.#end ??= { error };
          if (error) options.failed?.(error);
          this.#serve();
        },
        unavailable: options.unavailable,
      },
    };
    this.#handle = pool.run(read);
  }

  /** Calls back with up to `maxRows` rows as soon as there are any, or the read has finished. */
  next(maxRows: number, callback: PortionCallback): void {
    this.#asked = { maxRows, callback };
    this.#serve();
  }

  /** Cancels the read, and fails a pending `next` with `error`. */
  stop(error: QuorliteError = new QuorliteError('ABORTED', 'the stream is closed')): void {
    if (this.#end === null) {
      this.#handle.stop();
      this.#options.stopped?.();
    }
    this.#end = { error };
    this.#batches.length = 0;
    this.#serve();
  }

  #serve(): void {
    const asked = this.#asked;
    if (asked === null || (this.#end === null && this.#batches.length === 0)) return;
    this.#asked = null;
    const error = this.#end?.error ?? null;
    if (error !== null) {
      asked.callback(error, [], true);
      return;
    }
    const rows = this.#take(asked.maxRows);
    asked.callback(null, rows, this.#end !== null && this.#batches.length === 0);
  }

  #take(maxRows: number): SqlValue[][] {
    const rows: SqlValue[][] = [];
    while (rows.length < maxRows && this.#batches.length > 0) {
      const batch = this.#batches[0]!;
      const part = batch.slice(this.#taken, this.#taken + maxRows - rows.length);
      for (const row of part) rows.push(row);
      this.#taken += part.length;
      if (this.#taken < batch.length) break;
      this.#taken = 0;
      this.#batches.shift();
      this.#handle.more();
    }
    return rows;
  }
}
