/** A client's end of an interactive transaction: sends its steps one after the other, and knows whether it is still open. */
import type { NodeService } from '../../node/contract.ts';
import { amendError, QuorliteError } from '../../wire/error.ts';
import { hexOf } from '../../wire/hex.ts';
import { COMMIT_CODE, FLAG_DISTINCT, FLAG_SLOW, STEP_CODE } from '../../wire/operation.ts';
import type { CommandOutcome, StatementResult } from '../../wire/result.ts';
import {
  encodeStatement,
  State,
  type Step,
  stepAnswer,
  type TransactionMode,
  transactionEnded,
  writeStep,
} from '../../wire/transaction-steps.ts';
import type { Params } from '../../wire/value.ts';
import type { CallLimits, Driver } from '../driver.ts';
import { told } from '../module-calls.ts';
import { statementsOf } from '../results.ts';

/** A rollback is not waited for any longer: the leader ends by itself what is left alone. */
const ROLLBACK: CallLimits = { signal: undefined, timeoutMs: 1_000 };

/** One statement, or a script. */
export interface HandleStatement {
  readonly sql: string;
  readonly params?: Params | undefined | Promise<Params | undefined>;
  readonly script?: boolean | undefined;
  /** Two columns of one name are an error. */
  readonly distinct?: boolean | undefined;
}

/** See the file's comment. Its calls reject with `QuorliteError`. */
export class TransactionHandle {
  readonly id: string;
  /** Of the leader; 0 until it has begun. */
  ticket = 0;
  /** Called once, when it has ended. */
  onEnd: () => void = () => {};
  readonly #write: Driver['write'];
  #state: number = State.reading;
  #statements = 0;
  /** What calls are told after its end. */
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
    await this.#inTurn(() => this.#ask(mode, limits, slow ? FLAG_SLOW : 0));
  }

  /** A result for each statement. */
  async run(
    { sql, params, script, distinct }: HandleStatement,
    limits: CallLimits,
  ): Promise<readonly StatementResult[]> {
    const ask = (statement: Uint8Array): Promise<readonly StatementResult[]> =>
      this.#ask(script ? 'script' : 'statement', limits, distinct ? FLAG_DISTINCT : 0, statement);
    if (params instanceof Promise) {
      // Its turn tells of a failure.
      params.catch(() => {});
      return this.#inTurn(async () => ask(encodeStatement(sql, await params)));
    }
    const statement = encodeStatement(sql, params);
    return this.#inTurn(() => ask(statement));
  }

  /** The index of its entry; without writes, an index that holds all that it has read. */
  commit(limits: CallLimits): Promise<number> {
    return this.#inTurn(async () => {
      this.#end(() => usedAfter('commit'));
      const hasWritten = this.#state === State.writing;
      const outcome = await this.#send(hasWritten ? COMMIT_CODE : STEP_CODE, 'commit', limits);
      if (outcome.ok) return outcome.index;
      // It may not have got there, and would keep the lock.
      void this.#send(STEP_CODE, 'rollback', ROLLBACK);
      throw hasWritten ? outcome.error : amendError(outcome.error, { outcome: 'not-applied' });
    });
  }

  /** Behind the calls that were made before. Never rejects. */
  async rollback(): Promise<void> {
    if (!this.isOpen) return;
    await this.#inTurn(() => this.abort(() => usedAfter('rollback'))).catch(() => {});
  }

  /** Rolls back at once, also amid a statement; later calls fail with `error`. Never rejects. */
  async abort(error: () => QuorliteError): Promise<void> {
    if (!this.isOpen) return;
    this.#end(error);
    await this.#send(STEP_CODE, 'rollback', ROLLBACK);
  }

  #inTurn<T>(call: () => Promise<T>): Promise<T> {
    const start = (): Promise<T> => (this.#ended ? Promise.reject(this.#ended()) : call());
    const result = this.#last.then(start, start);
    this.#last = result;
    return result;
  }

  async #ask(
    action: Step['action'],
    limits: CallLimits,
    flags: number,
    statement?: Uint8Array,
  ): Promise<readonly StatementResult[]> {
    const outcome = await this.#send(STEP_CODE, action, limits, flags, statement);
    if (!outcome.ok) {
      // Nobody knows whether the statement ran, so nothing may be committed.
      const error = amendError(told(outcome.error, 'begin'), { outcome: 'not-applied' });
      void this.abort(() => endedBy(error));
      throw error;
    }
    const { state, ticket, results } = stepAnswer(statementsOf(outcome.result));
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

/** For the doors of any node: a transaction of the caller whose `service` it is, not begun yet. Signals are not looked at. */
export function handleOver(service: Pick<NodeService, 'write'>): TransactionHandle {
  return new TransactionHandle(
    (operation, { timeoutMs }, done, code) => service.write({ operation, code, timeoutMs }, done),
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
