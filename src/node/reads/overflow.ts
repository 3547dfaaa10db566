/**
 * Which reads that fit into a slice go to a thread all the same: those that were costly the last time, while others wait for the loop.
 * So the loop and all threads read side by side.
 */
import type { NodeLimits } from '../../config/limits.ts';
import type { Callback, QueryRequest, QueryResult } from '../contract.ts';

/** A read is costly when it takes longer than handing it over and taking its rows back would, milliseconds. */
const HAND_OVER_MS = 0.5;
const ROW_MS = 0.005;
/** So many costly texts are remembered, of this length at most. */
const MOST_TEXTS = 256;
const TEXT_LENGTH = 16_384;

/** A read whose turn has come, and the two places where it can run. */
export interface DueRead {
  readonly request: QueryRequest;
  readonly done: Callback<QueryResult>;
  /** False when it did not fit into its slice, and goes on as a long read. */
  here(done: Callback<QueryResult>): boolean;
  /** Returns how to give up. */
  inThread(done: Callback<QueryResult>, otherwise: () => void): () => void;
  /** How its caller gives up. */
  stop(): void;
}

/** See the file's comment. */
export class Overflow {
  readonly #host: { readonly limits: NodeLimits; now(): number };
  readonly #costly = new Set<string>();
  /** Since when each is in a thread. */
  readonly #away = new Map<DueRead, number>();

  constructor(host: { readonly limits: NodeLimits; now(): number }) {
    this.#host = host;
  }

  /** Runs a read; false when the loop should have its turn before the next one, to hear from threads. */
  run(read: DueRead, threads: { readonly isFree: boolean }): boolean {
    this.#takeBackLate();
    const { sql } = read.request;
    if (this.#costly.has(sql) && threads.isFree) {
      this.#send(read);
      return true;
    }
    const from = this.#host.now();
    const fits = read.here((error, result) => {
      const ms = this.#host.now() - from;
      const isCostly = result !== null && ms > HAND_OVER_MS + ROW_MS * result.rows.length;
      this.#note(sql, isCostly && ms < this.#host.limits.readSliceMs);
      read.done(error, result);
    });
    return fits && !this.#costly.has(sql);
  }

  #send(read: DueRead): void {
    this.#away.set(read, this.#host.now());
    const stop = read.inThread(
      (error, result) => {
        this.#away.delete(read);
        read.done(error, result);
      },
      () => this.#takeBack(read),
    );
    read.stop = () => {
      this.#away.delete(read);
      stop();
    };
  }

  /** A thread that is starting, or has to ask a busy loop for each page, is slower than the loop. */
  #takeBackLate(): void {
    for (const [read, since] of this.#away)
      if (this.#host.now() - since > 2 * this.#host.limits.readSliceMs) this.#takeBack(read);
  }

  #takeBack(read: DueRead): void {
    read.stop();
    read.here(read.done);
  }

  #note(sql: string, isCostly: boolean): void {
    if (this.#costly.size >= MOST_TEXTS) this.#costly.clear();
    if (isCostly && sql.length <= TEXT_LENGTH) this.#costly.add(sql);
    else this.#costly.delete(sql);
  }
}
