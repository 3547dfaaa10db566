/**
 * Emulates one SQLite connection on the cluster: transactions and savepoints that SQL text begins and ends, the
 * `ConnectionState`, and table rebuilds that arrive one statement at a time. The shell, each protocol and each driver
 * extends it with the way to reach the cluster, and classifies its own statements: one that it passes as a `write` is left
 * to the cluster. An aborted transaction stays attached until the application ends it, so that its remaining statements
 * cannot run in autocommit mode.
 */

import { foldCase } from '../../sql/names.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { maintenanceOf } from '../../state-machine/database/sql-text.ts';
import { QuorliteError } from '../../util/error.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { TransactionMode } from '../../wire/transaction-steps.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { ExecuteResult } from '../contract.ts';
import type { Bound } from './parameters.ts';
import { ConnectionState, plain } from './state.ts';
import type { Kind } from './statement-kind.ts';

/** `noResult` in the format of a client. */
export const NO_RESULT: ExecuteResult<SqlValue[]> = {
  rowsAffected: 0,
  lastInsertRowid: 0,
  index: 0,
  columns: [],
  rows: [],
};

/** An interactive transaction on the cluster. */
export interface AttachedTransaction<Result, Context = void> {
  run(bound: Bound, context: Context): Promise<Result>;
  /** Resolves to the result of COMMIT, if it has one. */
  commit(context: Context): Promise<Result | void>;
  rollback(): Promise<void>;
  /** Whether the constraint violation just reported ends the transaction, as `OR ROLLBACK` does. */
  isRolledBack?(): boolean;
  /** Statements may still arrive while it ends, so it stays attached until the commit or rollback has succeeded. */
  readonly endsLate?: boolean;
}

/** `Context` is passed from each call to the methods that reach the cluster, for example the request that it serves. */
export abstract class SqliteConnection<Result extends StatementResult, Context = void> {
  readonly state: ConnectionState = new ConnectionState();
  #transaction: AttachedTransaction<Result, Context> | null = null;
  /** The savepoints of a transaction begun by SAVEPOINT, which commits when the first is released. Otherwise null. */
  #savepoints: string[] | null = null;

  /** The result of a statement that the connection handles itself. */
  protected abstract readonly noResult: Result;
  /** Begins a transaction and passes it to `attach`. */
  protected abstract begin(mode: TransactionMode | undefined, context: Context): Promise<void>;
  protected abstract read(bound: Bound, context: Context): Promise<Result>;
  protected abstract write(bound: Bound, slow: boolean, context: Context): Promise<Result>;
  /** Sends the statements as one atomic command. */
  protected abstract writeAll(
    statements: readonly Bound[],
    slow: boolean,
    context: Context,
  ): Promise<readonly Result[]>;

  get isAutocommit(): boolean {
    return this.#transaction === null;
  }

  /** Runs statements as one transaction. An error has the position of the failed statement. */
  atomically(statements: readonly Bound[], slow: boolean, context: Context): Promise<Result[]> {
    return this.state.run(statements, (all) => this.writeAll(all, slow, context));
  }

  /** Runs the DROP TABLE of a rebuild without its rename. It fails rather than change child rows. */
  async dropForRebuild(bound: Bound, context: Context): Promise<Result> {
    const statements = [plain('PRAGMA foreign_keys = OFF'), bound];
    return (await this.atomically(statements, true, context)).at(-1)!;
  }

  /** Runs any one statement. May throw synchronously. */
  protected run(kind: Kind, bound: Bound, context: Context): Promise<Result> {
    if (kind.verb === 'foreignKeys' && this.state.switchKeys(kind.on))
      return Promise.resolve(
        kind.on === null ? this.flagResult('foreign_keys', !this.state.keysOff) : this.noResult,
      );
    if (!this.isAutocommit) return this.#runInTransaction(kind, bound, context);
    switch (kind.verb) {
      case 'read':
        return this.state.readsCounters(bound.sql)
          ? this.#write(bound, false, context)
          : this.read(bound, context);
      case 'write':
        return this.#write(bound, false, context);
      case 'schema':
        return this.#changeSchema(bound, context);
      case 'begin':
        return this.begin(kind.mode, context).then(() => this.noResult);
      case 'savepoint':
        return this.beginFor('deferred', kind, bound, context).then(() => this.noResult);
      case 'commit':
      case 'rollback':
        throw this.sqliteError(`cannot ${kind.verb} - no transaction is active`);
      case 'release':
      case 'rollbackTo':
        throw this.sqliteError(`no such savepoint: ${kind.name}`);
      default:
        return this.runOther(kind, bound, context);
    }
  }

  /** Runs a PRAGMA, or SQL that SQLite may not know, outside a transaction. SQLite decides whether it writes. */
  protected runOther(_kind: Kind, bound: Bound, context: Context): Promise<Result> {
    return this.read(bound, context).catch((error: QuorliteError) => {
      if (error.code !== 'SQL_READ_ONLY') throw error;
      return this.state.track(bound.sql, this.write(bound, false, context));
    });
  }

  /** The result of a PRAGMA that reads a flag of the connection. */
  protected flagResult(name: string, on: boolean): Result {
    return { ...this.noResult, columns: [{ name, decltype: null }], rows: [[Number(on)]] };
  }

  /** Creates an error with the code `SQLITE_ERROR`. */
  protected sqliteError(message: string): QuorliteError {
    return new QuorliteError('SQL_ERROR', message, { sqliteCode: 'SQLITE_ERROR' });
  }

  /** Whether a transaction must receive the foreign key PRAGMAs before such a statement. */
  protected needsKeys(_kind: Kind): boolean {
    return true;
  }

  /** Whether a write outside a transaction depends on the state, and must therefore go through `atomically`. */
  protected needsState(sql: string): boolean {
    return this.state.loosensKeys || this.state.readsCounters(sql);
  }

  /** Whether a lone DROP TABLE must go through `dropForRebuild`, as `isStepOfRebuild` can tell. */
  protected async isRebuilding(_table: string, _context: Context): Promise<boolean> {
    return false;
  }

  /** Begins a transaction with a statement that requires one. Leaves it open unless the statement fails. */
  protected async beginFor(
    mode: TransactionMode,
    kind: Kind,
    bound: Bound,
    context: Context,
  ): Promise<void> {
    await this.begin(mode, context);
    if (kind.verb === 'savepoint') this.#savepoints = [];
    try {
      await this.run(kind, bound, context);
    } catch (error) {
      void this.rollback();
      throw error;
    }
  }

  protected attach(transaction: AttachedTransaction<Result, Context>): void {
    this.#transaction = transaction;
    this.state.enterTransaction();
  }

  /** Whether a statement commits or rolls back the open transaction. */
  protected endsTransaction(kind: Kind): boolean {
    if (kind.verb === 'release') return this.#depthOf(kind) === 0;
    return kind.verb === 'commit' || kind.verb === 'rollback';
  }

  /** Runs a statement of the open transaction through `send`. */
  protected step(
    _kind: Kind,
    bound: Bound,
    send: (bound: Bound) => Promise<Result>,
  ): Promise<Result> {
    return this.state.track(bound.sql, send(bound));
  }

  /** Commits or rolls back the open transaction, if there is one. */
  protected async end(verb: 'commit' | 'rollback', context: Context): Promise<Result> {
    const transaction = this.#transaction;
    if (transaction === null) return this.noResult;
    if (!transaction.endsLate) this.#detach();
    const result = await (verb === 'commit' ? transaction.commit(context) : transaction.rollback());
    if (transaction.endsLate) this.#detach();
    return result ?? this.noResult;
  }

  /** Rolls back the open transaction, if there is one. Never rejects. */
  protected async rollback(): Promise<void> {
    await this.#detach()?.rollback();
  }

  async #changeSchema(bound: Bound, context: Context): Promise<Result> {
    const change = tableChangeAt(bound.sql);
    return change?.verb === 'drop' && (await this.isRebuilding(change.table, context))
      ? this.dropForRebuild(bound, context)
      : this.#write(bound, true, context);
  }

  #write(bound: Bound, slow: boolean, context: Context): Promise<Result> {
    if (!this.needsState(bound.sql) || maintenanceOf(bound.sql) !== null)
      return this.state.track(bound.sql, this.write(bound, slow, context));
    return this.atomically([bound], slow, context).then((results) => results.at(-1)!);
  }

  async #runInTransaction(kind: Kind, bound: Bound, context: Context): Promise<Result> {
    if (kind.verb === 'begin')
      throw this.sqliteError('cannot start a transaction within a transaction');
    if (this.endsTransaction(kind))
      return this.end(kind.verb === 'rollback' ? 'rollback' : 'commit', context);
    const transaction = this.#transaction!;
    const send = (one: Bound) => transaction.run(one, context);
    try {
      await this.state.prepare(bound.sql, this.needsKeys(kind), (pragma) => send(plain(pragma)));
      const result = await this.step(kind, bound, send);
      const depth = this.#depthOf(kind);
      if (kind.verb === 'savepoint') this.#savepoints?.push(foldCase(kind.name));
      else if (depth >= 0) this.#savepoints!.length = kind.verb === 'release' ? depth : depth + 1;
      return result;
    } catch (error) {
      if ((error as QuorliteError).code === 'SQL_CONSTRAINT' && transaction.isRolledBack?.())
        this.#detach();
      throw error;
    }
  }

  /** The position in `#savepoints` of the savepoint that a statement names, or -1. */
  #depthOf(kind: Kind): number {
    return 'name' in kind ? (this.#savepoints?.lastIndexOf(foldCase(kind.name)) ?? -1) : -1;
  }

  #detach(): AttachedTransaction<Result, Context> | null {
    const transaction = this.#transaction;
    this.#transaction = null;
    this.#savepoints = null;
    this.state.leaveTransaction();
    return transaction;
  }
}
