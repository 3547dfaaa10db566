/** A Hrana stream: a SQLite connection whose statements run on this node, within the limits of their request. */

import { chargeRows } from '../../../api/charged-response.ts';
import { SqliteConnection } from '../../../client/connection/connection.ts';
import { type Bound, bind } from '../../../client/connection/parameters.ts';
import { isStepOfRebuild } from '../../../client/connection/rebuild-detection.ts';
import { plain } from '../../../client/connection/state.ts';
import { type Kind, kindOf } from '../../../client/connection/statement-kind.ts';
import { handleOver } from '../../../client/interactive/handle.ts';
import type { NodeService } from '../../../node/contract.ts';
import { pragmaAt, refuseMore, switchOf } from '../../../state-machine/database/pragmas.ts';
import type { QuorliteError } from '../../../util/error.ts';
import type { StatementResult } from '../../../wire/result.ts';
import type { TransactionMode } from '../../../wire/transaction-steps.ts';
import { alterColumn } from './alter-column.ts';
import { hranaError } from './errors.ts';
import type { Executor } from './executor.ts';
import type { Stmt } from './requests.ts';
import { NO_RESULT } from './results.ts';

const KEYS_ARE_OFF: Bound = { sql: 'SELECT 0 AS foreign_keys', params: [] };
const NO_OP: Bound = { sql: 'PRAGMA shrink_memory', params: [] };

/** The owner must not make concurrent calls. */
export class Stream extends SqliteConnection<StatementResult, Executor> {
  protected readonly noResult: StatementResult = NO_RESULT;
  /** The number of requests in which a statement has failed. */
  failures = 0;
  /** How many of the latest failures the client had not received when it sent the running request. */
  unreportedFailures = 0;
  /** Protocol version. From 3, clients can ask whether a transaction is open. */
  readonly #version: number;
  /** The service of the latest request. A token may be renewed during a transaction. */
  #service: NodeService | null = null;
  #isClosed = false;

  constructor(version: number) {
    super();
    this.#version = version;
  }

  /** Whether a new stream with the same counters would behave the same. */
  get isPlain(): boolean {
    return this.isAutocommit && !this.state.loosensKeys;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  async execute(executor: Executor, stmt: Stmt): Promise<StatementResult> {
    this.requireOpen();
    this.#service = executor.call.api.service;
    executor.admit(stmt.sql);
    const kind = kindOf(stmt.sql);
    const bound = this.isAutocommit ? bind(stmt) : this.bindWithin(kind, stmt);
    return executor.countResult(await this.run(kind, bound, executor), stmt.wantRows);
  }

  override async dropForRebuild(bound: Bound, executor: Executor): Promise<StatementResult> {
    try {
      return await super.dropForRebuild(bound, executor);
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
    if (kind.verb === 'begin' || this.endsTransaction(kind)) return plain(stmt.sql);
    if (kind.verb !== 'foreignKeys' || !this.state.keysOff) return bind(stmt);
    return kind.on === null ? KEYS_ARE_OFF : NO_OP;
  }

  close(): void {
    this.#isClosed = true;
    void this.rollback();
  }

  requireOpen(): void {
    if (this.#isClosed) throw hranaError('STREAM_CLOSED', 'the stream is closed');
  }

  protected override run(kind: Kind, bound: Bound, executor: Executor): Promise<StatementResult> {
    this.requireOpen();
    return super.run(kind, bound, executor);
  }

  protected override sqliteError(message: string): QuorliteError {
    return hranaError('SQLITE_ERROR', message);
  }

  protected override needsKeys({ verb }: Kind): boolean {
    return verb === 'write' || verb === 'schema';
  }

  protected read(bound: Bound, executor: Executor): Promise<StatementResult> {
    return executor.read(bound);
  }

  protected write(bound: Bound, slow: boolean, executor: Executor): Promise<StatementResult> {
    return executor.write(bound, slow);
  }

  protected writeAll(
    statements: readonly Bound[],
    slow: boolean,
    executor: Executor,
  ): Promise<StatementResult[]> {
    this.requireOpen();
    return executor.writeAll(statements, slow);
  }

  protected override async runOther(
    kind: Kind,
    bound: Bound,
    executor: Executor,
  ): Promise<StatementResult> {
    if (kind.verb === 'alterColumn') {
      executor.changesSchema = true;
      await this.beginFor('immediate', kind, bound, executor);
      return this.run({ verb: 'commit' }, plain('COMMIT'), executor);
    }
    return this.#setsDeferral(bound.sql) ? NO_RESULT : super.runOther(kind, bound, executor);
  }

  /** Applies `PRAGMA defer_foreign_keys = …` to the stream's next transaction. False for any other statement. */
  #setsDeferral(sql: string): boolean {
    const pragma = pragmaAt(sql);
    const on = pragma?.name === 'defer_foreign_keys' ? switchOf(pragma) : null;
    if (on === null) return false;
    refuseMore(sql);
    this.state.defersKeys = on;
    return true;
  }

  protected override async isRebuilding(table: string, executor: Executor): Promise<boolean> {
    const read = async (sql: string) => (await executor.read(plain(sql))).rows!;
    return this.state.loosensKeys || isStepOfRebuild(table, read);
  }

  protected async begin(mode: TransactionMode | undefined, executor: Executor): Promise<void> {
    const handle = handleOver({ write: (step, done) => this.#service!.write(step, done) });
    const slow = executor.changesSchema && executor.mayBeSlow;
    await handle.begin({ mode, slow }, executor.limits());
    const failuresBefore = this.failures;
    this.attach({
      async run(bound, current) {
        const result = (await handle.run(bound, current.limits()))[0]!;
        chargeRows(current.call, result.rows, 'not-applied');
        return result;
      },
      commit: async (current) => {
        if (this.unreportedFailures > 0 && this.failures > failuresBefore) {
          await handle.rollback();
          throw hranaError(
            'SQLITE_ABORT',
            'the transaction was rolled back, because COMMIT was sent together with a statement that failed',
            'await a statement that may fail, and handle its error before you commit',
          );
        }
        await handle.commit(current.limits());
      },
      rollback: () => handle.rollback(),
      // Only Hrana 3 clients can detect the return to autocommit.
      isRolledBack: () => this.#version >= 3 && !handle.isOpen,
    });
    if (this.#isClosed) this.close();
    this.requireOpen();
  }

  protected override async step(
    kind: Kind,
    bound: Bound,
    send: (bound: Bound) => Promise<StatementResult>,
  ): Promise<StatementResult> {
    if (kind.verb !== 'alterColumn') return super.step(kind, bound, send);
    await alterColumn(
      bound.sql,
      async (sql, ...params) => (await send({ sql, params })).rows ?? [],
    );
    return NO_RESULT;
  }
}
