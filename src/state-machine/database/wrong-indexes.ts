/** Refuses the reads and writes that would use an index which is marked as wrong (`wire/index-marks.ts`). */
import { type Connection, SqlError, type Statement } from '../../../wasm/engine.ts';
import { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { QuorliteError } from '../../util/error.ts';
import {
  readWrongIndexes,
  useOf,
  type WrongIndex,
  type WrongIndexUse,
  wrongIndexReason,
} from './index-use.ts';

/** Valid until the schema changes. It uses no fuel, so its cache cannot affect a result. */
export class WrongIndexes {
  readonly #inspector: Inspector;
  readonly #indexes: readonly WrongIndex[];
  readonly #uses = new WeakMap<Statement, WrongIndexUse>();

  /** Null if no index is wrong. */
  static of(connection: Connection): WrongIndexes | null {
    const inspector = new Inspector(connection);
    try {
      const indexes = readWrongIndexes((sql) => inspector.unmeteredRows(sql));
      return indexes.length === 0 ? null : new WrongIndexes(inspector, indexes);
    } catch (error) {
      if (error instanceof SqlError && error.message.startsWith('no such table')) return null;
      throw error;
    }
  }

  private constructor(inspector: Inspector, indexes: readonly WrongIndex[]) {
    this.#inspector = inspector;
    this.#indexes = indexes;
  }

  /** Throws `SQL_NOT_ALLOWED`, or returns the wrong indexes that the statement empties or drops. */
  check(statement: Statement): readonly WrongIndex[] {
    if (!this.#uses.has(statement)) this.#uses.set(statement, this.#useOf(statement));
    const { used, cleared } = this.#uses.get(statement)!;
    if (used !== undefined) throw wrongIndexError(used.name);
    return cleared;
  }

  #useOf(statement: Statement): WrongIndexUse {
    const inspector = this.#inspector;
    const find = (): WrongIndexUse =>
      useOf(inspector.textOf(statement), this.#indexes, (sql) => inspector.unmeteredRows(sql));
    return statement.isD1 ? inspector.withQuotedStrings(find) : find();
  }
}

export function wrongIndexError(index: string): QuorliteError {
  const message = `the statement was not applied, because ${wrongIndexReason(index)}`;
  return new QuorliteError('SQL_NOT_ALLOWED', message, { sqliteCode: 'SQLITE_AUTH' });
}
