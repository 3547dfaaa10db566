/**
 * Some failures roll back a whole transaction that the originals would keep open. A program that catches the error, or gets
 * none, would commit its remaining statements one by one. To the program, the transaction therefore stays open, and its
 * reads and writes fail until the program ends it or begins another.
 */

import { SQLITE } from '../../../wasm/sqlite/codes.ts';
import type { Kind } from './compiler.ts';
import { SqliteFailure } from './engine/errors.ts';

/** The driver's own refusal of a write, for which it has rolled back the whole transaction. */
export class RollbackRefusal extends SqliteFailure {}

const CAUSES = {
  /** SQLite 3.55 does that itself. */
  tooBig: ['SQLITE_TOOBIG', 'repeat the transaction without the oversized value'],
  refusal: ['a refused write', 'repeat the transaction without that write'],
  /** The statement that needed the page may have succeeded, or may belong to another cursor. */
  driver: ['an expired snapshot, a disk error or a failed replay', 'repeat the transaction'],
} as const;

export class AbortedTransaction {
  #cause: keyof typeof CAUSES | null = null;
  /** The savepoints of the program's latest transaction, outermost first. Null stands for its BEGIN. */
  readonly #savepoints: (string | null)[] = [];

  /** Whether the program still takes a transaction for open that has been rolled back. */
  get isUnnoticed(): boolean {
    return this.#cause !== null;
  }

  /** Called when the program learns that no transaction is open. */
  notice(): void {
    this.#cause = null;
  }

  /** Follows the error of a write that has ended its transaction. */
  endedBy(error: unknown): void {
    if (error instanceof RollbackRefusal) this.#cause = 'refusal';
    else if (error instanceof SqliteFailure && error.code === SQLITE.TOOBIG) this.#cause = 'tooBig';
  }

  /** Follows the rollback of a transaction that the driver cannot continue. */
  endedByDriver(): void {
    this.#cause = 'driver';
  }

  /** Precedes a read too, which would lack the transaction's writes. */
  refuseIfUnnoticed(): void {
    if (this.#cause === null) return;
    const [what, remedy] = CAUSES[this.#cause];
    const message = `${what} has rolled back the whole transaction, so this statement was not applied: run ROLLBACK, and ${remedy}`;
    throw new SqliteFailure('SQLITE_ABORT_ROLLBACK', message, { outcome: 'not-applied' });
  }

  /** Precedes a statement. Returns false if it succeeds with nothing left to do. */
  admits(kind: Kind, savepoint: string): boolean {
    if (this.#cause === null) return true;
    const isToSavepoint = kind === 'release' || kind === 'rollbackTo';
    const depth = isToSavepoint ? this.#savepoints.lastIndexOf(savepoint) : -1;
    // Without this success, a script would not reach its RELEASE, and the name would hide an outer savepoint.
    if (depth > 0) return false;
    const endsIt = depth === 0 || kind === 'begin' || kind === 'commit' || kind === 'rollback';
    if (!endsIt) this.refuseIfUnnoticed();
    // As after its own rollbacks, SQLite then reports that there is no such savepoint, or nothing to commit.
    this.notice();
    return kind !== 'rollback';
  }

  /** Follows a statement that has succeeded. */
  follow(kind: Kind, savepoint: string, wasInTransaction: boolean): void {
    const savepoints = this.#savepoints;
    if (kind === 'begin' || kind === 'savepoint') {
      if (!wasInTransaction) savepoints.length = 0;
      savepoints.push(kind === 'begin' ? null : savepoint);
    } else if (kind === 'release') savepoints.splice(savepoints.lastIndexOf(savepoint));
    else if (kind === 'rollbackTo') savepoints.splice(savepoints.lastIndexOf(savepoint) + 1);
  }
}
