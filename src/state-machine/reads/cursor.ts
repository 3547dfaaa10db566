/** A cursor that returns the rows of one read in slices, all from one snapshot. */

import type { EngineHost, Statement } from '../../../wasm/engine.ts';
import { SqlError } from '../../../wasm/engine.ts';
import type { PageStore, Pin } from '../../../wasm/page-store.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Column } from '../../wire/result.ts';
import type { SqlValue } from '../../wire/value.ts';
import { withWholeReals } from '../../wire/whole-reals.ts';
import type { ReadCursor, ReadRequest } from '../contract.ts';
import { isCrash } from '../database/errors.ts';
import { columnsOf } from '../database/statement-facts.ts';
import type { Tally } from '../statement-probe.ts';
import type { TakenReader } from './pool.ts';
import { lost, readError, tooLarge } from './read-errors.ts';

/** `retained` means that the parameters are small enough to stay bound. */
export class Cursor implements ReadCursor {
  readonly columns: readonly Column[];
  readonly index: LogIndex;
  readonly #taken: TakenReader;
  readonly #statement: Statement;
  readonly #retained: boolean;
  readonly #request: ReadRequest;
  readonly #host: EngineHost;
  /** The same snapshot as the reader's own pin, which is not accessible. */
  readonly #pin: Pin;
  tally: Tally | undefined;
  runMs = 0;
  outOfStep = false;
  #leftMs: number;
  #rows = 0;
  #bytes = 0;
  #state: 'open' | 'ended' | 'closed' = 'open';

  constructor(
    taken: TakenReader,
    statement: Statement,
    retained: boolean,
    request: ReadRequest,
    host: EngineHost,
    index: LogIndex,
    store: PageStore,
  ) {
    this.columns = columnsOf(statement) ?? [];
    this.index = index;
    this.#taken = taken;
    this.#statement = statement;
    this.#retained = retained;
    this.#request = request;
    this.#host = host;
    this.#pin = store.pin('expirable');
    this.#leftMs = request.deadlineMs;
  }

  exceeds(maxBytes: number): boolean {
    return this.#pin.exceeds?.(maxBytes) === true;
  }

  next(
    into: SqlValue[][],
    maxRows: number,
    sliceMs: number,
    maxStepMs: number = this.#request.maxStepMs ?? Infinity,
  ): boolean {
    if (this.#state === 'closed') throw new QuorliteError('ABORTED', 'this read is closed');
    if (this.#state === 'ended') return true;
    const start = this.#host.monotonicMs();
    this.#taken.reader.setDeadline(Math.min(this.#leftMs, maxStepMs));
    try {
      const ended = this.#fill(into, maxRows, start + sliceMs);
      const ms = this.#host.monotonicMs() - start;
      this.#leftMs -= ms;
      this.runMs += ms;
      if (ended) this.#end(false);
      return ended;
    } catch (error) {
      if (this.tally) this.runMs += this.#host.monotonicMs() - start;
      this.outOfStep = isTimeout(error) && maxStepMs < this.#leftMs;
      this.#end(isCrash(error));
      throw isCrash(error) ? lost(error) : readError(error);
    }
  }

  /** Appends rows until `maxRows` or the end of the slice. Returns true after the last row. */
  #fill(into: SqlValue[][], maxRows: number, until: number): boolean {
    const statement = this.#statement;
    const { maxRows: limit, maxBytes } = this.#request;
    for (let taken = 0; taken < maxRows; taken++) {
      if (!statement.step()) return true;
      if (maxBytes !== Infinity) this.#bytes += statement.rowBytes();
      if (this.#rows >= limit || this.#bytes > maxBytes) throw tooLarge(this.#request);
      into.push(withWholeReals(statement.row(), statement.wholeReals));
      this.#rows++;
      if (this.#host.monotonicMs() >= until) return false;
    }
    return false;
  }

  close(): void {
    this.#end(false);
    this.#state = 'closed';
  }

  /** Returns the connection to the pool. Idempotent. */
  #end(broken: boolean): void {
    if (this.#state !== 'open') return;
    this.#state = 'ended';
    this.#pin.release();
    if (!broken) {
      try {
        this.#statement.reset();
        if (!this.#retained) this.#statement.clearBindings();
        this.#taken.reader.exec('ROLLBACK');
      } catch (error) {
        // Another read has crashed the shared instance.
        if (!(error instanceof SqlError)) throw error;
        broken = true;
      }
    }
    this.#taken.give(broken);
  }
}

function isTimeout(error: unknown): boolean {
  return error instanceof SqlError && error.kind === 'timeout';
}
