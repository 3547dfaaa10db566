/**
 * Whether a statement that broke a constraint may have left rows that SQLite has not counted. `FAIL` keeps what was written before,
 * and the rows of a trigger's statement are counted only when that ends well.
 */

import { SqlError } from '../../../wasm/engine.ts';
import type { CommandContext } from './context.ts';

const FAIL = /\bFAIL\b/i;

/** See the file's comment. The answer depends on the statement and the schema alone. */
export class PartialFailures {
  /** The context's `schema` for which the others hold. */
  #schema = -1;
  #hasTrigger = false;
  #hasFail = false;

  /** Of the `execute` that has just failed. */
  mayHaveLeftRows(context: CommandContext): boolean {
    try {
      if (context.schema !== this.#schema) this.#look(context);
    } catch (error) {
      // A definition may be longer than values may be by now. Undoing is always right, and also replaces a crashed instance.
      if (error instanceof SqlError) return true;
      throw error;
    }
    return this.#hasTrigger && (this.#hasFail || FAIL.test(context.lastSql));
  }

  #look({ writer, schema }: CommandContext): void {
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
