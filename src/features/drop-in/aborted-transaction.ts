/**
 * SQLite 3.55 can roll back a whole transaction at `SQLITE_TOOBIG`, and the originals' versions keep it open. A program that
 * catches the error would commit its remaining statements one by one. Its writes therefore fail until it has ended the
 * transaction, begun another, or asked whether one is open. The same holds after a `RollbackRefusal`.
 */

import { SQLITE } from '../../../wasm/sqlite/codes.ts';
import type { Kind } from './compiler.ts';
import { SqliteFailure } from './engine/errors.ts';

/** The driver's own refusal of a write, for which it has rolled back the whole transaction. */
export class RollbackRefusal extends SqliteFailure {}

export class AbortedTransaction {
  /** Whether the program still takes a transaction for open that SQLite has rolled back. */
  isUnnoticed = false;
  #isRefused = false;

  /** Follows the error of a write that has ended its transaction. */
  endedBy(error: unknown): void {
    this.#isRefused = error instanceof RollbackRefusal;
    this.isUnnoticed =
      this.#isRefused || (error instanceof SqliteFailure && error.code === SQLITE.TOOBIG);
  }

  /** Precedes a statement. Returns false for the ROLLBACK of that transaction, which has nothing left to do. */
  admits(kind: Kind): boolean {
    if (!this.isUnnoticed) return true;
    if (kind === 'write' || kind === 'local' || kind === 'savepoint') {
      const [cause, culprit] = this.#isRefused
        ? ['a refused write', 'that write']
        : ['SQLITE_TOOBIG', 'the oversized value'];
      throw new SqliteFailure(
        'SQLITE_ABORT_ROLLBACK',
        `${cause} has rolled back the whole transaction, so this statement was not applied: run ROLLBACK, and repeat the transaction without ${culprit}`,
        { outcome: 'not-applied' },
      );
    }
    if (kind === 'begin' || kind === 'commit' || kind === 'rollback') this.isUnnoticed = false;
    return kind !== 'rollback';
  }
}
