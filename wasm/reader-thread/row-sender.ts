/**
 * When a thread sends the rows that it has found: in batches of how many rows and bytes, after how long at the latest.
 */
import type { SqlValue } from '../engine.ts';
import { CONTROL, type FromThread } from './protocol.ts';
import type { Sleeper } from './sleep.ts';

/** A batch ends with the row that reaches one of these. */
const BATCH_ROWS = 512;
const BATCH_BYTES = 256 * 1024;
/** Rows do not wait longer than this for others, milliseconds of engine time. */
const BATCH_MS = 50;

/** Gathers the rows of one read. */
export class RowSender {
  /** Rows and bytes so far. */
  rows = 0;
  bytes = 0;
  readonly #read: number;
  readonly #sleeper: Sleeper;
  readonly #host: { send(message: FromThread): void };
  #batch: SqlValue[][] = [];
  #wholeReals: Map<number, readonly number[]> | undefined;
  #batchBytes = 0;
  #sentAt: number;

  constructor(read: number, sleeper: Sleeper, host: { send(message: FromThread): void }) {
    this.#read = read;
    this.#sleeper = sleeper;
    this.#host = host;
    this.#sentAt = sleeper.engineMs();
  }

  /** Takes a row of `bytes`; may sleep until a batch may go. */
  add(row: SqlValue[], bytes: number, wholeReals: readonly number[] | undefined): void {
    if (wholeReals) (this.#wholeReals ??= new Map()).set(this.#batch.length, wholeReals);
    this.#batch.push(row);
    this.rows++;
    this.bytes += bytes;
    this.#batchBytes += bytes;
    const full = this.#batch.length >= BATCH_ROWS || this.#batchBytes >= BATCH_BYTES;
    if (full || this.#sleeper.engineMs() - this.#sentAt >= BATCH_MS) this.flush();
  }

  /** Sends what was gathered. */
  flush(): void {
    if (this.#batch.length === 0) return;
    const { words } = this.#sleeper;
    this.#sleeper.whileIs(CONTROL.credits, 0);
    Atomics.sub(words, CONTROL.credits, 1);
    this.#host.send({
      op: 'rows',
      id: this.#read,
      rows: this.#batch,
      wholeReals: this.#wholeReals,
    });
    this.#wholeReals = undefined;
    this.#batch = [];
    this.#batchBytes = 0;
    this.#sentAt = this.#sleeper.engineMs();
  }
}
