/**
 * Detects whether a statement that violated a constraint may have left rows that SQLite has not
 * counted. `FAIL` retains earlier writes, and a trigger's rows are counted only when its statement
 * succeeds.
 */

import { SqlError } from '../../../wasm/engine.ts';
import { QuorliteError } from '../../util/error.ts';
import type { CommandContext } from './executor.ts';

const FAIL = /\bFAIL\b/i;

/** The result depends only on the statement and the schema. */
export class PartialFailures {
  /** The schema version for which the two flags are valid. */
  #schema = -1;
  #hasTrigger = false;
  #hasFail = false;

  /** Checks the `execute` that has just failed. */
  mayHaveLeftRows(context: CommandContext): boolean {
    try {
      if (context.schema !== this.#schema) this.#scanSchema(context);
    } catch (error) {
      // A definition may exceed the current `valueBytes`. Undoing is always safe, and also replaces
      // a crashed instance.
      if (error instanceof SqlError) return true;
      throw error;
    }
    return this.#hasTrigger && (this.#hasFail || FAIL.test(context.lastSql));
  }

  #scanSchema({ writer, schema }: CommandContext): void {
    const statement = writer.prepare('SELECT type, sql FROM sqlite_schema')!;
    this.#hasTrigger = false;
    this.#hasFail = false;
    while (statement.step()) {
      const [type, sql] = statement.row();
      this.#hasTrigger ||= type === 'trigger';
      this.#hasFail ||= FAIL.test(String(sql));
    }
    this.#schema = schema;
  }
}

export function tooManyRollbacks(count: number): QuorliteError {
  return new QuorliteError(
    'TRANSACTION_TOO_LARGE',
    `${count} statements of this batch failed with ROLLBACK, and each made those before it run again`,
    { hint: 'send fewer at once, or use ABORT, which undoes a failed statement as well' },
  );
}
