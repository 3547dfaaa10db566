/** The SQLite connection of the shell, over a client. */
import { NO_RESULT, SqliteConnection } from '../../../client/connection/connection.ts';
import type { Bound } from '../../../client/connection/parameters.ts';
import { isStepOfRebuild, type Read } from '../../../client/connection/rebuild-detection.ts';
import { plain } from '../../../client/connection/state.ts';
import type {
  AsArrays,
  CallOptions,
  Client,
  ExecuteResult,
  WriteOptions,
} from '../../../client/contract.ts';
import { SQL_BEGIN } from '../../../client/interactive/begin.ts';
import type { InteractiveTransaction } from '../../../client/interactive/contract.ts';
import type { Consistency } from '../../../node/contract.ts';
import { mayRead } from '../../../sql/may-read.ts';
import type { Control } from '../../../state-machine/interactive/control.ts';
import { amendError, type QuorliteError } from '../../../util/error.ts';
import { type TransactionMode, transactionEnded } from '../../../wire/transaction-steps.ts';
import type { SqlValue } from '../../../wire/value.ts';
import type { RowFormat } from './format.ts';

type Signal = AbortSignal | undefined;

export interface ShellSettings {
  format: RowFormat;
  consistency: Consistency;
  timer: boolean;
  slow: boolean;
}

export interface ShellResult extends ExecuteResult<SqlValue[]> {
  /** Whether the statement ran as a read. */
  readonly isRead?: boolean;
}

/** A user may pause for longer than a transaction's idle timeout. */
const KEEP_ALIVE_MS = 1_000;
const ROLLBACK_HINT = 'the transaction was not applied; enter ROLLBACK to leave it';

export class ShellConnection extends SqliteConnection<ShellResult, Signal> {
  protected readonly noResult: ShellResult = NO_RESULT;
  readonly #client: Client;
  readonly #settings: ShellSettings;
  readonly #limits: CallOptions;

  constructor(client: Client, settings: ShellSettings, limits: CallOptions) {
    super();
    this.#client = client;
    this.#settings = settings;
    this.#limits = limits;
  }

  /**
   * Runs one statement, and leaves transaction control and PRAGMAs to the cluster. `isTyped` protects a DROP TABLE that
   * is a step of a rebuild, whose rename has not been typed yet.
   */
  execute(sql: string, signal: Signal, isTyped: boolean): Promise<ShellResult> {
    const isPlainRead = mayRead(sql) && !this.state.readsCounters(sql);
    const verb = isPlainRead ? 'other' : isTyped ? 'schema' : 'write';
    return this.run({ verb }, plain(sql), signal);
  }

  /** Runs a query of a dot command. */
  query(sql: string, params: readonly SqlValue[] = [], signal?: Signal): Promise<ShellResult> {
    return this.run({ verb: 'read' }, { sql, params }, signal);
  }

  /** Begins or ends the transaction of the prompt. The result of a commit has its log index. */
  control(control: Control, signal: Signal): Promise<ShellResult> {
    return this.run(control, plain(''), signal);
  }

  schemaReader(signal: Signal): Read {
    return async (sql) => (await this.#client.queryRaw(sql, [], { ...this.#limits, signal })).rows;
  }

  writeOptions(signal: Signal): AsArrays<WriteOptions> {
    return { ...this.#limits, signal, slow: this.#settings.slow, format: 'arrays' };
  }

  protected override isRebuilding(table: string, signal: Signal): Promise<boolean> {
    return isStepOfRebuild(table, this.schemaReader(signal));
  }

  protected async read({ sql, params }: Bound, signal: Signal): Promise<ShellResult> {
    const options = { ...this.#limits, signal, consistency: this.#settings.consistency };
    const { columns, rows } = await this.#client.queryRaw(sql, params, options);
    return { ...this.noResult, columns, rows, isRead: true };
  }

  protected write({ sql }: Bound, _slow: boolean, signal: Signal): Promise<ShellResult> {
    return this.#client.execute(sql, [], this.writeOptions(signal));
  }

  protected writeAll(
    all: readonly Bound[],
    _slow: boolean,
    signal: Signal,
  ): Promise<ShellResult[]> {
    return this.#client.txn(all, this.writeOptions(signal));
  }

  /** Even a transaction that fails to begin is attached, so that pasted input cannot take effect outside it. */
  protected async begin(mode: TransactionMode | undefined, signal: Signal): Promise<void> {
    const options = { ...this.#limits, signal, mode, slow: this.#settings.slow, [SQL_BEGIN]: true };
    const transaction = await this.#client.begin(options).catch((error: QuorliteError) => {
      const failure = transactionEnded('BEGIN failed');
      this.attach({
        run: () => Promise.reject(withRollbackHint(failure)),
        commit: () => Promise.reject(failure),
        rollback: async () => {},
      });
      throw withRollbackHint(error);
    });
    this.#attachOpen(transaction);
  }

  #attachOpen(transaction: InteractiveTransaction): void {
    const keepAlive = (): void => void transaction.batch('').catch(() => {});
    const timer = setInterval(keepAlive, KEEP_ALIVE_MS).unref();
    function rollback(): Promise<void> {
      clearInterval(timer);
      return transaction.rollback();
    }
    this.attach({
      run: ({ sql, params }, signal) =>
        transaction.execute(sql, params, { format: 'arrays', signal }).then(
          (result) => ({ ...result, isRead: mayRead(sql) }),
          (error) => Promise.reject(transaction.isOpen ? error : withRollbackHint(error)),
        ),
      commit: async (signal) => {
        const { index } = await transaction.commit({ signal }).finally(rollback);
        return { ...this.noResult, index };
      },
      rollback,
    });
  }
}

function withRollbackHint(error: QuorliteError): QuorliteError {
  return amendError(error, { hint: ROLLBACK_HINT });
}
