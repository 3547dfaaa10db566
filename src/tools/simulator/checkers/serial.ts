/**
 * The general oracle for transactions: runs the committed ones in commit order on one SQLite connection, without a node,
 * a log or a transcript, and compares results and final rows.
 */
import { type Engine, SqlError, type SqlValue, type Writer } from '../../../../wasm/engine.ts';
import { createMemoryPageStore } from '../../../../wasm/page-store/memory.ts';
import { DEFAULT_SETTINGS } from '../../../state-machine/settings/settings.ts';
import { engineLimits } from '../../../state-machine/settings/state.ts';
import { must } from '../../../util/assert.ts';
import { demand } from '../contract.ts';
import { followIds } from './sequence-ids.ts';

/** What a client saw of a statement. Only the fields that are present are compared. */
export interface Seen {
  rows?: readonly (readonly SqlValue[])[];
  rowsAffected?: number;
  lastInsertRowid?: number | bigint;
  hasFailed?: boolean;
}

/** A correction sets the date back by over a minute. Some of that may pass between two commits. */
const CORRECTION_MS = 30_000;

export class SerialReplay {
  readonly #writer: Writer;
  #wall = 0;

  constructor(engine: Engine) {
    const host = { wallMs: () => this.#wall, random() {}, monotonicMs: () => 0 };
    const store = createMemoryPageStore({ maxBytes: Infinity });
    this.#writer = engine.openWriter(store, host, engineLimits(DEFAULT_SETTINGS));
  }

  exec(sql: string): void {
    this.#writer.exec(sql);
  }

  /** See `followIds`. */
  followIds(tables: readonly string[], log: readonly SqlValue[][]): void {
    followIds(this.#writer, tables, log);
  }

  /** The cluster may choose the time of a statement, but the clock of a serial run goes back only in a correction. */
  advanceTo(wall: number, mayBeCorrected: boolean = false): void {
    const isCorrected = mayBeCorrected && wall < this.#wall - CORRECTION_MS;
    this.#wall = isCorrected ? wall : Math.max(this.#wall, wall);
  }

  /** Runs a statement, and throws a `Violation` unless its result is the one that was `seen`. */
  expect(sql: string, seen: Seen): void {
    const right = this.#run(sql);
    for (const field of Object.keys(seen) as (keyof Seen)[]) {
      const [is, should] = [JSON.stringify(seen[field]), JSON.stringify(right[field])];
      demand(
        is === should,
        () =>
          `not serializable: ${sql} gave the ${field} ${is}, but ${should} in commit order on SQLite`,
      );
    }
  }

  /** Whether a read returns the rows that were `seen`. */
  returns(sql: string, seen: Seen): boolean {
    return JSON.stringify(this.#run(sql).rows) === JSON.stringify(seen.rows);
  }

  #run(sql: string): Seen {
    const writer = this.#writer;
    const statement = must(writer.prepare(sql));
    const rows: SqlValue[][] = [];
    try {
      while (statement.step()) rows.push(statement.row());
    } catch (error) {
      if (error instanceof SqlError) return { hasFailed: true };
      throw error;
    } finally {
      statement.reset();
    }
    const rowsAffected = statement.readonly ? 0 : writer.changes();
    return { hasFailed: false, rows, rowsAffected, lastInsertRowid: writer.lastInsertRowid() };
  }

  close(): void {
    this.#writer.close();
  }
}
