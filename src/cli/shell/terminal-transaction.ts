/**
 * An interactive transaction in the shell. If it aborts before COMMIT or ROLLBACK, later statements
 * are rejected, so that pasted input cannot take effect outside the transaction.
 */
import type { Client } from '../../client/contract.ts';
import type { InteractiveTransaction } from '../../client/interactive/contract.ts';
import { controlOf } from '../../state-machine/interactive/control.ts';
import { amendError, type QuorliteError } from '../../util/error.ts';
import { type TransactionMode, transactionEnded } from '../../wire/transaction-steps.ts';
import { runStatement, type Shell } from './runner.ts';

/** A user may pause for longer than a transaction's idle timeout. */
const KEEP_ALIVE_MS = 1_000;
const ROLLBACK_HINT = 'the transaction was not applied; enter ROLLBACK to leave it';

export class TerminalTransaction {
  /** True between BEGIN and COMMIT or ROLLBACK, even if the transaction has aborted. */
  isEntered = false;
  readonly #shell: Shell;
  /** Null if BEGIN failed. */
  #transaction: InteractiveTransaction | null = null;
  #timer: ReturnType<typeof setInterval> | undefined;

  constructor(shell: Shell) {
    this.#shell = shell;
  }

  /** A shell whose statements run in the transaction, if one is entered. */
  get shell(): Shell {
    if (!this.isEntered) return this.#shell;
    const { state } = this.#shell;
    const execute: Client['queryRaw'] = async (sql, params, options) => {
      const callOptions = { format: 'arrays', signal: options?.signal } as const;
      const transaction = this.#begun();
      const text = sql as string;
      await state.prepare(text, false, (pragma) => transaction.execute(pragma, [], callOptions));
      return {
        ...(await state.track(text, transaction.execute(sql, params, callOptions))),
        lagMs: null,
      };
    };
    const client = { ...this.#shell.client, execute, queryRaw: execute };
    return { ...this.#shell, client: client as unknown as Client };
  }

  /** Returns false if the cluster does not support interactive transactions. */
  async begin(mode: TransactionMode | undefined, signal: AbortSignal): Promise<boolean> {
    const { client, settings, timeoutMs, waitForLongWrites } = this.#shell;
    this.isEntered = true;
    this.#shell.state.enterTransaction();
    try {
      this.#transaction = await client.begin({
        mode,
        slow: settings.slow,
        timeoutMs,
        waitForLongWrites,
        signal,
      });
    } catch (error) {
      if ((error as QuorliteError).code !== 'NOT_SUPPORTED') throw withRollbackHint(error);
      await this.#leave();
      return false;
    }
    const keepAlive = (): void => void this.#transaction?.batch('').catch(() => {});
    this.#timer = setInterval(keepAlive, KEEP_ALIVE_MS).unref();
    return true;
  }

  /** Runs a statement in the transaction and prints its result. */
  async run(sql: string, signal: AbortSignal): Promise<void> {
    const { output } = this.#shell;
    const verb = controlOf(sql)?.verb;
    try {
      if (verb === 'commit') {
        const { index } = await this.#begun().commit({ signal });
        output.note(output.paintNote('dim', index ? `committed, log index ${index}` : 'committed'));
      } else if (verb !== 'rollback') await runStatement(this.shell, sql, signal);
    } catch (error) {
      throw verb === 'commit' || this.#transaction?.isOpen ? error : withRollbackHint(error);
    } finally {
      if (verb === 'commit' || verb === 'rollback') await this.#leave();
    }
  }

  #begun(): InteractiveTransaction {
    if (this.#transaction === null) throw transactionEnded('BEGIN failed');
    return this.#transaction;
  }

  async #leave(): Promise<void> {
    clearInterval(this.#timer);
    await this.#transaction?.rollback();
    this.#transaction = null;
    this.#shell.state.leaveTransaction();
    this.isEntered = false;
  }
}

function withRollbackHint(error: unknown): QuorliteError {
  return amendError(error as QuorliteError, { hint: ROLLBACK_HINT });
}
