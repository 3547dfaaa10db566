/**
 * BEGIN at a terminal: statements answer at once until COMMIT or ROLLBACK. When the transaction ends before that, what is typed or pasted
 * behind it is refused: it must not take effect on its own.
 */
import type { Client } from '../../client/contract.ts';
import type { InteractiveTransaction } from '../../client/interactive/contract.ts';
import { controlOf } from '../../state-machine/interactive/control.ts';
import { amendError, type QuorliteError } from '../../wire/error.ts';
import { type TransactionMode, transactionEnded } from '../../wire/transaction-steps.ts';
import { runStatement, type Shell } from './runner.ts';

/** People think for longer than a transaction may idle. */
const KEEP_ALIVE_MS = 1_000;
const WAY_OUT = 'the transaction was not applied; enter ROLLBACK to leave it';

/** See the file's comment. */
export class TypedTransaction {
  /** Between BEGIN and COMMIT or ROLLBACK. */
  isEntered = false;
  readonly #shell: Shell;
  /** Null when BEGIN has failed. */
  #transaction: InteractiveTransaction | null = null;
  #timer: ReturnType<typeof setInterval> | undefined;

  constructor(shell: Shell) {
    this.#shell = shell;
  }

  /** The shell, whose statements run in the transaction while one is entered. */
  get shell(): Shell {
    if (!this.isEntered) return this.#shell;
    const { state } = this.#shell;
    const execute: Client['queryRaw'] = async (sql, params, options) => {
      const asked = { format: 'arrays', signal: options?.signal } as const;
      const transaction = this.#begun();
      const text = sql as string;
      await state.prepare(text, false, (pragma) => transaction.execute(pragma, [], asked));
      return { ...(await state.track(text, transaction.execute(sql, params, asked))), lagMs: null };
    };
    const client = { ...this.#shell.client, execute, queryRaw: execute };
    return { ...this.#shell, client: client as unknown as Client };
  }

  /** False when the cluster is too old for it. */
  async begin(mode: TransactionMode, signal: AbortSignal): Promise<boolean> {
    const { client, settings, timeoutMs } = this.#shell;
    this.isEntered = true;
    this.#shell.state.enterTransaction();
    try {
      this.#transaction = await client.begin({ mode, slow: settings.slow, timeoutMs, signal });
    } catch (error) {
      if ((error as QuorliteError).code !== 'NOT_SUPPORTED') throw withWayOut(error);
      await this.#leave();
      return false;
    }
    const keepAlive = (): void => void this.#transaction?.batch('').catch(() => {});
    this.#timer = setInterval(keepAlive, KEEP_ALIVE_MS).unref();
    return true;
  }

  /** Runs a statement behind BEGIN, and shows what it gave. */
  async run(sql: string, signal: AbortSignal): Promise<void> {
    const { output } = this.#shell;
    const verb = controlOf(sql)?.verb;
    try {
      if (verb === 'commit') {
        const { index } = await this.#begun().commit({ signal });
        output.note(output.paintNote('dim', index ? `committed, log index ${index}` : 'committed'));
      } else if (verb !== 'rollback') await runStatement(this.shell, sql, signal);
    } catch (error) {
      throw verb === 'commit' || this.#transaction?.isOpen ? error : withWayOut(error);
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

function withWayOut(error: unknown): QuorliteError {
  return amendError(error as QuorliteError, { hint: WAY_OUT });
}
