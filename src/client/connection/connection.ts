/**
 * Emulates one SQLite connection on the cluster: transactions and savepoints that SQL text begins and ends, the
 * `ConnectionState`, and table rebuilds that arrive one statement at a time. A protocol or driver extends it with the way
 * to reach the cluster. An aborted transaction stays attached until the application ends it, so that its remaining
 * statements cannot run in autocommit mode.
 */
import { foldCase } from '../../sql/names.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { maintenanceOf } from '../../state-machine/database/sql-text.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { TransactionMode } from '../../wire/transaction-steps.ts';
import type { Bound } from './parameters.ts';
import { isStepOfRebuild } from './rebuild-detection.ts';
import { ConnectionState, plain } from './state.ts';
import type { Kind } from './statement-kind.ts';

/** An interactive transaction on the cluster. */
export interface Transaction<Result, Context = void> {
  run(bound: Bound, context: Context): Promise<Result>;
  commit(context: Context): Promise<unknown>;
  rollback(): Promise<void>;
  /** Whether the constraint violation just reported ends the transaction, as `OR ROLLBACK` does. */
  isRolledBack(): boolean;
}

/** `Context` is passed from each call to the methods that reach the cluster, for example the request that it serves. */
export abstract class SqliteConnection<Result extends StatementResult, Context = void> {
  readonly state: ConnectionState = new ConnectionState();
  #transaction: Transaction<Result, Context> | null = null;
  /** The savepoints of a transaction begun by SAVEPOINT, which commits when the first is released. Otherwise null. */
  #savepoints: string[] | null = null;

  /** The result of a statement that the connection handles itself. */
  protected abstract readonly noResult: Result;
  /** Creates an error with the code `SQLITE_ERROR`. */
  protected abstract sqliteError(message: string): QuorliteError;
  /** Whether a transaction must receive the foreign key PRAGMAs before such a statement. */
  protected abstract needsKeys(kind: Kind): boolean;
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
  /** Runs a PRAGMA, or SQL that SQLite may not know, outside a transaction. */
  protected abstract runOther(kind: Kind, bound: Bound, context: Context): Promise<Result>;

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

  /** Whether a write outside a transaction depends on the state, and must therefore go through `atomically`. */
  protected needsState(sql: string): boolean {
    return this.state.loosensKeys || this.state.readsCounters(sql);
  }

  /** Whether a lone DROP TABLE must go through `dropForRebuild`. */
  protected async isRebuilding(table: string, context: Context): Promise<boolean> {
    const read = async (sql: string) => (await this.read(plain(sql), context)).rows!;
    return !this.state.loosensKeys && isStepOfRebuild(table, read);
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

  protected attach(transaction: Transaction<Result, Context>): void {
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
    if (this.endsTransaction(kind)) {
      await (kind.verb === 'rollback' ? this.rollback() : this.#detach()!.commit(context));
      return this.noResult;
    }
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
      if ((error as QuorliteError).code === 'SQL_CONSTRAINT' && transaction.isRolledBack())
        this.#detach();
      throw error;
    }
  }

  /** The position in `#savepoints` of the savepoint that a statement names, or -1. */
  #depthOf(kind: Kind): number {
    return 'name' in kind ? (this.#savepoints?.lastIndexOf(foldCase(kind.name)) ?? -1) : -1;
  }

  #detach(): Transaction<Result, Context> | null {
    const transaction = this.#transaction;
    this.#transaction = null;
    this.#savepoints = null;
    this.state.leaveTransaction();
    return transaction;
  }
}
