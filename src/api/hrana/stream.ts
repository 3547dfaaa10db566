/**
 * A Hrana stream emulates a SQLite connection: an open transaction and a `ConnectionState`. An
 * aborted transaction stays attached until the client closes it, so that its remaining statements
 * cannot run in autocommit mode.
 */

import { ConnectionState } from '../../client/connection-state.ts';
import { handleOver, type TransactionHandle } from '../../client/interactive/handle.ts';
import type { NodeService } from '../../node/contract.ts';
import { foldCase } from '../../sql/names.ts';
import { tableChangeAt } from '../../sql/rebuilds.ts';
import { pragmaAt, refuseMore, switchOf } from '../../state-machine/database/pragmas.ts';
import { maintenanceOf } from '../../state-machine/database/sql-text.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { TransactionMode } from '../../wire/transaction-steps.ts';
import { holdRows } from '../held-response.ts';
import { isStepOfRebuild } from '../rebuild-detection.ts';
import { hranaError } from './errors.ts';
import type { Executor } from './executor.ts';
import type { Stmt } from './requests.ts';
import { NO_RESULT } from './results.ts';
import { alterColumn } from './sql/alter-column.ts';
import { type Bound, bind } from './sql/arguments.ts';
import { type Kind, kindOf } from './sql/kind.ts';

const KEYS_ARE_OFF: Bound = { sql: 'SELECT 0 AS foreign_keys', params: [] };
const NO_OP: Bound = { sql: 'PRAGMA shrink_memory', params: [] };

/** The owner must not make concurrent calls. */
export class Stream {
  readonly state: ConnectionState = new ConnectionState();
  /** Protocol version. From 3, clients can ask whether a transaction is open. */
  readonly #version: number;
  #transaction: TransactionHandle | null = null;
  /**
   * The savepoints of a transaction begun by SAVEPOINT, which commits when the first is released.
   * Otherwise null.
   */
  #savepoints: string[] | null = null;
  /** The service of the latest request. A token may be renewed during a transaction. */
  #service: NodeService | null = null;
  #isClosed = false;

  constructor(version: number) {
    this.#version = version;
  }

  get isAutocommit(): boolean {
    return this.#transaction === null;
  }

  /** Whether a new stream with the same counters would behave the same. */
  get isPlain(): boolean {
    return this.isAutocommit && !this.state.loosensKeys;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /**
   * Whether `sql` calls `last_insert_rowid()` or `changes()` in a way that a plain read cannot
   * serve.
   */
  readsCounters(sql: string): boolean {
    return this.state.readsCounters(sql);
  }

  async execute(executor: Executor, stmt: Stmt): Promise<StatementResult> {
    this.requireOpen();
    this.#service = executor.call.api.service;
    executor.admit(stmt.sql);
    const kind = kindOf(stmt.sql);
    const running = this.isAutocommit
      ? this.#runAutocommit(executor, kind, bind(stmt))
      : this.#runInTransaction(executor, kind, stmt);
    return executor.countResult(await running, stmt.wantRows);
  }

  /**
   * Runs statements from `bindWithin` as one transaction. An error has the position of the failed
   * statement.
   */
  async atomically(
    executor: Executor,
    statements: readonly Bound[],
    slow: boolean,
  ): Promise<StatementResult[]> {
    this.requireOpen();
    return this.state.run(statements, (pragmas) =>
      executor.writeAll([...pragmas.map(plain), ...statements], slow),
    );
  }

  /** Runs the DROP TABLE of a rebuild without its rename. It fails rather than change child rows. */
  async dropForRebuild(executor: Executor, bound: Bound): Promise<StatementResult> {
    try {
      return (
        await this.atomically(executor, [plain('PRAGMA foreign_keys = OFF'), bound], true)
      )[1]!;
    } catch (error) {
      const { code, message } = error as QuorliteError;
      if (code !== 'SQL_CONSTRAINT') throw error;
      throw hranaError(
        'SQLITE_CONSTRAINT_FOREIGNKEY',
        `DROP TABLE was not applied, because child rows would lose their parents (${message})`,
        'to rebuild the table, copy all its rows, and send DROP TABLE and ALTER TABLE … RENAME in one transaction; to drop it for good, delete the child rows first',
      );
    }
  }

  /**
   * Binds a statement for use in a transaction. As in SQLite, foreign keys that were off at BEGIN
   * stay off: drizzle-kit migrations switch them on after the first of several table rebuilds.
   */
  bindWithin(kind: Kind, stmt: Stmt): Bound {
    if (kind.verb !== 'foreignKeys' || !this.state.keysOff) return bind(stmt);
    return kind.on === null ? KEYS_ARE_OFF : NO_OP;
  }

  close(): void {
    this.#isClosed = true;
    void this.#detachTransaction()?.rollback();
  }

  requireOpen(): void {
    if (this.#isClosed) throw hranaError('STREAM_CLOSED', 'the stream is closed');
  }

  #runAutocommit(
    executor: Executor,
    kind: Kind,
    bound: Bound,
  ): Promise<StatementResult> | StatementResult {
    switch (kind.verb) {
      case 'read':
        return this.readsCounters(bound.sql)
          ? this.#write(executor, bound, false)
          : executor.read(bound);
      case 'write':
        return this.#write(executor, bound, false);
      case 'schema':
        return this.#changeSchema(executor, bound);
      case 'other':
        if (this.#setsDeferral(executor, bound.sql)) return NO_RESULT;
        return executor.read(bound).catch((error: QuorliteError) => {
          if (error.code !== 'SQL_READ_ONLY') throw error;
          return executor.write(bound, false);
        });
      case 'foreignKeys':
        if (kind.on === null) return executor.read(this.state.keysOff ? KEYS_ARE_OFF : bound);
        this.state.keysOff = !kind.on;
        return NO_RESULT;
      case 'begin':
        return this.#begin(executor, kind.mode);
      case 'savepoint':
      case 'alterColumn':
        return this.#beginFor(executor, kind, bound);
      case 'commit':
      case 'rollback':
        throw hranaError('SQLITE_ERROR', `cannot ${kind.verb} - no transaction is active`);
      case 'release':
      case 'rollbackTo':
        throw hranaError('SQLITE_ERROR', `no such savepoint: ${kind.name}`);
    }
  }

  /** Applies `PRAGMA defer_foreign_keys = …` to the stream's next transaction. False for any other statement. */
  #setsDeferral(executor: Executor, sql: string): boolean {
    const pragma = pragmaAt(sql);
    const on = pragma?.name === 'defer_foreign_keys' ? switchOf(pragma) : null;
    if (on === null || !executor.protectsRebuilds) return false;
    refuseMore(sql);
    this.state.defersKeys = on;
    return true;
  }

  async #changeSchema(executor: Executor, bound: Bound): Promise<StatementResult> {
    const change = tableChangeAt(bound.sql);
    if (change?.verb !== 'drop' || !executor.protectsRebuilds)
      return this.#write(executor, bound, true);
    const read = async (sql: string) => (await executor.read(plain(sql))).rows!;
    const keepsChildren = this.state.loosensKeys || (await isStepOfRebuild(change.table, read));
    return keepsChildren
      ? this.dropForRebuild(executor, bound)
      : this.#write(executor, bound, true);
  }

  #write(executor: Executor, bound: Bound, slow: boolean): Promise<StatementResult> {
    const { state } = this;
    const needsState = state.loosensKeys || state.readsCounters(bound.sql);
    if (!needsState || maintenanceOf(bound.sql) !== null)
      return state.track(bound.sql, executor.write(bound, slow));
    return this.atomically(executor, [bound], slow).then(([result]) => result!);
  }

  async #begin(executor: Executor, mode: TransactionMode | undefined): Promise<StatementResult> {
    const transaction = handleOver({ write: (step, done) => this.#service!.write(step, done) });
    const slow = executor.changesSchema && executor.mayBeSlow;
    await transaction.begin({ mode, slow }, executor.limits());
    this.#transaction = transaction;
    this.state.enterTransaction();
    if (this.#isClosed) this.close();
    this.requireOpen();
    return NO_RESULT;
  }

  /** Begins a transaction for a statement that requires one. */
  async #beginFor(executor: Executor, kind: Kind, bound: Bound): Promise<StatementResult> {
    const staysOpen = kind.verb === 'savepoint';
    executor.changesSchema ||= !staysOpen;
    await this.#begin(executor, staysOpen ? 'deferred' : 'immediate');
    try {
      await this.#run(executor, kind, bound);
    } catch (error) {
      void this.#detachTransaction()?.rollback();
      throw error;
    }
    if (staysOpen) this.#savepoints = [foldCase(kind.name)];
    else await this.#commit(executor);
    return NO_RESULT;
  }

  async #runInTransaction(executor: Executor, kind: Kind, stmt: Stmt): Promise<StatementResult> {
    if (kind.verb === 'begin') {
      throw hranaError('SQLITE_ERROR', 'cannot start a transaction within a transaction');
    }
    if (kind.verb === 'rollback') {
      await this.#detachTransaction()!.rollback();
      return NO_RESULT;
    }
    const savepoints = this.#savepoints;
    const at = 'name' in kind ? (savepoints?.lastIndexOf(foldCase(kind.name)) ?? -1) : -1;
    if (kind.verb === 'commit' || (kind.verb === 'release' && at === 0))
      return this.#commit(executor);
    const result = await this.#run(executor, kind, this.bindWithin(kind, stmt));
    if (kind.verb === 'savepoint') savepoints?.push(foldCase(kind.name));
    else if (at >= 0) savepoints!.length = kind.verb === 'release' ? at : at + 1;
    return result;
  }

  async #run(executor: Executor, kind: Kind, bound: Bound): Promise<StatementResult> {
    this.requireOpen();
    const transaction = this.#transaction!;
    async function run(one: Bound): Promise<StatementResult> {
      const result = (await transaction.run(one, executor.limits()))[0]!;
      holdRows(executor.call, result.rows, 'not-applied');
      return result;
    }
    try {
      const writes = kind.verb === 'write' || kind.verb === 'schema';
      await this.state.prepare(bound.sql, writes, (pragma) => run(plain(pragma)));
      if (kind.verb !== 'alterColumn') return await this.state.track(bound.sql, run(bound));
      await alterColumn(
        bound.sql,
        async (sql, ...params) => (await run({ sql, params })).rows ?? [],
      );
      return NO_RESULT;
    } catch (error) {
      // `OR ROLLBACK` aborts the transaction, as in SQLite. Only Hrana 3 clients can detect the
      // return to autocommit.
      if (
        this.#version >= 3 &&
        !transaction.isOpen &&
        (error as QuorliteError).code === 'SQL_CONSTRAINT'
      )
        this.#detachTransaction();
      throw error;
    }
  }

  async #commit(executor: Executor): Promise<StatementResult> {
    this.requireOpen();
    await this.#detachTransaction()!.commit(executor.limits());
    return NO_RESULT;
  }

  #detachTransaction(): TransactionHandle | null {
    const transaction = this.#transaction;
    this.#transaction = null;
    this.#savepoints = null;
    this.state.leaveTransaction();
    return transaction;
  }
}

function plain(sql: string): Bound {
  return { sql, params: [] };
}
