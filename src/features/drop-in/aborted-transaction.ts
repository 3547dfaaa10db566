/**
 * Some failures roll back a whole transaction that the originals would keep open. A program that catches the error, or gets
 * none, would commit its remaining statements one by one. They therefore fail until it has ended the transaction, begun
 * another, or asked whether one is open.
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
  /** The savepoint that opened the transaction, if the driver has ended that. */
  #savepoint: string | null = null;

  /** Whether the program still takes a transaction for open that has been rolled back. */
  get isUnnoticed(): boolean {
    return this.#cause !== null;
  }

  /** Called when the program learns that no transaction is open. */
  notice(): void {
    this.#cause = this.#savepoint = null;
  }

  /** Follows the error of a write that has ended its transaction. */
  endedBy(error: unknown): void {
    if (error instanceof RollbackRefusal) this.#cause = 'refusal';
    else if (error instanceof SqliteFailure && error.code === SQLITE.TOOBIG) this.#cause = 'tooBig';
  }

  /** Follows the rollback of a transaction that the driver cannot continue. */
  endedByDriver(openingSavepoint: string | null): void {
    this.#cause = 'driver';
    this.#savepoint = openingSavepoint;
  }

  /** The program may not have seen an error yet, so its reads fail too: they would lack its writes. */
  refuseIfEndedByDriver(): void {
    if (this.#cause === 'driver') throw refusalAfter(this.#cause);
  }

  /** Precedes a statement. Returns false for the ROLLBACK of that transaction, which has nothing left to do. */
  admits(kind: Kind, savepoint: string = ''): boolean {
    const cause = this.#cause;
    if (cause === null) return true;
    if (kind === 'write' || kind === 'local' || kind === 'savepoint') throw refusalAfter(cause);
    if (kind === 'begin' || kind === 'commit' || kind === 'rollback') this.notice();
    // As after its own rollbacks, SQLite then reports that there is no such savepoint.
    if ((kind === 'release' || kind === 'rollbackTo') && savepoint === this.#savepoint)
      this.notice();
    return kind !== 'rollback';
  }
}

function refusalAfter(cause: keyof typeof CAUSES): SqliteFailure {
  const [what, remedy] = CAUSES[cause];
  const message = `${what} has rolled back the whole transaction, so this statement was not applied: run ROLLBACK, and ${remedy}`;
  return new SqliteFailure('SQLITE_ABORT_ROLLBACK', message, { outcome: 'not-applied' });
}
