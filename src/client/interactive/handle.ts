/**
 * The client side of an interactive transaction: sends its steps serially, and tracks whether it is
 * still open.
 */
import type { NodeService } from '../../node/contract.ts';
import { amendError, QuorliteError } from '../../wire/error.ts';
import { hexOf } from '../../wire/hex.ts';
import { COMMIT_CODE, FLAG_DISTINCT, FLAG_SLOW, STEP_CODE } from '../../wire/operation.ts';
import type { CommandOutcome, StatementResult } from '../../wire/result.ts';
import {
  encodeStatement,
  State,
  type Step,
  stepResponseOf,
  type TransactionMode,
  transactionEnded,
  writeStep,
} from '../../wire/transaction-steps.ts';
import type { Params } from '../../wire/value.ts';
import type { CallLimits, Driver } from '../driver.ts';
import { explainOldNode } from '../module-calls.ts';
import { statementsOf } from '../results.ts';

/** A short timeout is enough, because the leader rolls back an abandoned transaction by itself. */
const ROLLBACK: CallLimits = { signal: undefined, timeoutMs: 1_000 };

/** One statement, or a script. */
export interface HandleStatement {
  readonly sql: string;
  readonly params?: Params | undefined | Promise<Params | undefined>;
  readonly script?: boolean | undefined;
  /** Whether duplicate column names are an error. */
  readonly distinct?: boolean | undefined;
}

/** Methods reject with `QuorliteError`. */
export class TransactionHandle {
  readonly id: string;
  /** Assigned by the leader; 0 until the transaction has begun. */
  ticket = 0;
  /** Called once, when the transaction closes. */
  onEnd: () => void = () => {};
  readonly #write: Driver['write'];
  #state: number = State.reading;
  #statements = 0;
  /** Creates the error for calls on the closed transaction. */
  #ended: (() => QuorliteError) | null = null;
  #last: Promise<unknown> = Promise.resolve();

  constructor(write: Driver['write'], id: string) {
    this.#write = write;
    this.id = id;
  }

  get isOpen(): boolean {
    return this.#ended === null;
  }

  async begin(mode: TransactionMode, limits: CallLimits, slow: boolean = false): Promise<void> {
    await this.#enqueue(() => this.#runStep(mode, limits, slow ? FLAG_SLOW : 0));
  }

  /** Returns one result per statement. */
  async run(
    { sql, params, script, distinct }: HandleStatement,
    limits: CallLimits,
  ): Promise<readonly StatementResult[]> {
    const send = (statement: Uint8Array): Promise<readonly StatementResult[]> =>
      this.#runStep(
        script ? 'script' : 'statement',
        limits,
        distinct ? FLAG_DISTINCT : 0,
        statement,
      );
    if (params instanceof Promise) {
      // The queued call reports the failure.
      params.catch(() => {});
      return this.#enqueue(async () => send(encodeStatement(sql, await params)));
    }
    const statement = encodeStatement(sql, params);
    return this.#enqueue(() => send(statement));
  }

  /**
   * Returns the log index of the commit. Without writes, it returns an index that covers everything
   * the transaction read.
   */
  commit(limits: CallLimits): Promise<number> {
    return this.#enqueue(async () => {
      this.#end(() => usedAfter('commit'));
      const hasWritten = this.#state === State.writing;
      const outcome = await this.#send(hasWritten ? COMMIT_CODE : STEP_CODE, 'commit', limits);
      if (outcome.ok) return outcome.index;
      // The commit may not have arrived, and the transaction would keep the write lock.
      void this.#send(STEP_CODE, 'rollback', ROLLBACK);
      throw hasWritten ? outcome.error : amendError(outcome.error, { outcome: 'not-applied' });
    });
  }

  /** Runs after all earlier calls. Never rejects. */
  async rollback(): Promise<void> {
    if (!this.isOpen) return;
    await this.#enqueue(() => this.abort(() => usedAfter('rollback'))).catch(() => {});
  }

  /**
   * Rolls back immediately, even during a statement. Later calls fail with `error`. Never rejects.
   */
  async abort(error: () => QuorliteError): Promise<void> {
    if (!this.isOpen) return;
    this.#end(error);
    await this.#send(STEP_CODE, 'rollback', ROLLBACK);
  }

  #enqueue<T>(call: () => Promise<T>): Promise<T> {
    const start = (): Promise<T> => (this.#ended ? Promise.reject(this.#ended()) : call());
    const result = this.#last.then(start, start);
    this.#last = result;
    return result;
  }

  async #runStep(
    action: Step['action'],
    limits: CallLimits,
    flags: number,
    statement?: Uint8Array,
  ): Promise<readonly StatementResult[]> {
    const outcome = await this.#send(STEP_CODE, action, limits, flags, statement);
    if (!outcome.ok) {
      // It is unknown whether the statement ran, so the transaction must not commit.
      const error = amendError(explainOldNode(outcome.error, 'begin'), { outcome: 'not-applied' });
      void this.abort(() => endedBy(error));
      throw error;
    }
    const { state, ticket, results } = stepResponseOf(statementsOf(outcome.result));
    this.#state = state;
    this.ticket = ticket;
    if (!('code' in results)) return results;
    if (state === State.ended) this.#end(() => endedBy(results));
    throw results;
  }

  #send(
    code: number,
    action: Step['action'],
    limits: CallLimits,
    flags: number = 0,
    statement?: Uint8Array,
  ): Promise<CommandOutcome> {
    const { id, ticket } = this;
    const step: Step = { action, id, ticket, number: ++this.#statements, flags, statement };
    return new Promise((done) =>
      this.#write((out) => writeStep(out, code, step), limits, done, code),
    );
  }

  #end(error: () => QuorliteError): void {
    if (!this.isOpen) return;
    this.#ended = error;
    this.onEnd();
  }
}

/**
 * Creates a transaction handle, not yet begun, for a node's own protocol endpoints. It runs with
 * the rights of `service`, and ignores signals.
 */
export function handleOver(service: Pick<NodeService, 'write'>): TransactionHandle {
  return new TransactionHandle(
    (operation, { timeoutMs, waitForLongWrites }, done, code) =>
      service.write({ operation, code, timeoutMs, waitForLongWrites }, done),
    hexOf(crypto.getRandomValues(new Uint8Array(12))),
  );
}

function usedAfter(call: string): QuorliteError {
  return new QuorliteError(
    'TRANSACTION_ENDED',
    `the transaction is closed: ${call} was already called`,
    {
      retryable: false,
    },
  );
}

function endedBy(error: QuorliteError): QuorliteError {
  if (error.code === 'TRANSACTION_ENDED') return error;
  return amendError(transactionEnded(error.message), { cause: error, retryable: error.retryable });
}
