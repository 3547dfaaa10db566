/** `db.begin()`: its options, and the calls of an interactive transaction. Loaded with the first one. */
import { amendError, badRequest, type QuorliteError } from '../../wire/error.ts';
import type { StatementResult } from '../../wire/result.ts';
import { MODES } from '../../wire/transaction-steps.ts';
import type { Params, SqlValue } from '../../wire/value.ts';
import { aborted, clientClosed, onAbort } from '../abort.ts';
import { checkOptions, type FillLimits, statementText } from '../call-options.ts';
import type { CallOptions, ExecuteResult, IntegerMode, Sql } from '../contract.ts';
import type { Dates } from '../dates.ts';
import { decodeRows } from '../decode.ts';
import type { CallLimits, Driver } from '../driver.ts';
import { atMostOne, exactlyOne, toExecuteResult, wantsArrays } from '../results.ts';
import type { BeginOptions, InteractiveTransaction, StatementOptions } from './contract.ts';
import { TransactionHandle } from './handle.ts';

const OF_BEGIN: readonly string[] = ['mode', 'slow', 'decode', 'timeoutMs', 'signal'];
const OF_STATEMENT: readonly string[] = ['format', 'integers', 'decode', 'timeoutMs', 'signal'];

/** What transactions need of their client. */
export interface ClientParts {
  readonly driver: Driver;
  readonly dates: Dates;
  readonly integers: IntegerMode;
  readonly callLimits: FillLimits;
}

type Asked = [sql: string | Sql, params?: Params, options?: StatementOptions];

/** The interactive transactions of one client. */
export class ClientTransactions {
  readonly #parts: ClientParts;
  readonly #open = new Set<TransactionHandle>();
  readonly #prefix: string;
  #count = 0;

  constructor(parts: ClientParts) {
    this.#parts = parts;
    this.#prefix = [0, 1, 2].map(() => parts.driver.random().toString(36).slice(2, 8)).join('');
  }

  async begin(options: BeginOptions = {}): Promise<InteractiveTransaction> {
    checkOptions('begin', options, OF_BEGIN);
    const { mode = 'deferred', slow, signal } = options;
    if (!MODES.includes(mode)) throw badRequest("mode is 'deferred', 'immediate' or 'readonly'");
    const limits = this.#parts.callLimits(options);
    const handle = new TransactionHandle(this.#parts.driver.write, this.#prefix + this.#count++);
    const stop =
      signal && onAbort(signal, () => void handle.abort(() => aborted(signal, 'not-applied')));
    this.#open.add(handle);
    handle.onEnd = () => {
      this.#open.delete(handle);
      stop?.();
    };
    await handle.begin(mode, limits, slow);
    return callsOf(handle, this.#parts, options);
  }

  /** Rolls back what is open. */
  async close(): Promise<void> {
    const closed = (): QuorliteError => clientClosed('not-applied');
    await Promise.all([...this.#open].map((handle) => handle.abort(closed)));
  }
}

function callsOf(
  handle: TransactionHandle,
  { dates, integers, callLimits }: ClientParts,
  { timeoutMs, signal, decode }: BeginOptions,
): InteractiveTransaction {
  function limitsOf(options: CallOptions | undefined): CallLimits {
    return callLimits({
      timeoutMs: options?.timeoutMs ?? timeoutMs,
      signal: options?.signal ?? signal,
    });
  }

  async function run<T>(
    script: boolean,
    ...[text, given, options]: Asked
  ): Promise<ExecuteResult<T>[]> {
    checkOptions('a statement of a transaction', options, OF_STATEMENT);
    const arrays = wantsArrays(options);
    const limits = limitsOf(options);
    const { sql, params } = statementText(text, given);
    const statement = { sql, params: dates.params(params, limits), script, distinct: !arrays };
    const results = await handle.run(statement, limits);
    const shape = (result: StatementResult): ExecuteResult<T> =>
      toExecuteResult(result, 0, options?.integers ?? integers, arrays, options?.decode ?? decode);
    try {
      return results.map(shape);
    } catch (error) {
      // A value that cannot be decoded: nothing is committed yet.
      const isApplied = (error as QuorliteError).outcome === 'applied';
      throw isApplied ? amendError(error as QuorliteError, { outcome: 'not-applied' }) : error;
    }
  }

  async function execute<T>(...asked: Asked): Promise<ExecuteResult<T>> {
    return (await run<T>(false, ...asked))[0]!;
  }

  async function query<T>(...asked: Asked): Promise<T[]> {
    return (await execute<T>(...asked)).rows;
  }

  async function queryColumn<T>(...[sql, params, options]: Asked): Promise<T[]> {
    const asArrays = { ...options, format: 'arrays' } as const;
    const { columns, rows } = await execute<SqlValue[]>(sql, params, asArrays);
    const decoded = decodeRows(columns.slice(0, 1), rows, options?.decode ?? decode);
    return decoded.map((row) => row[0] as T);
  }

  async function control(verb: string, name: string): Promise<void> {
    if (typeof name !== 'string') throw badRequest('a savepoint needs a name');
    await execute(`${verb} "${name.replaceAll('"', '""')}"`);
  }

  return {
    get isOpen() {
      return handle.isOpen;
    },
    execute,
    query,
    queryColumn,
    queryOne: async <T>(...asked: Asked) => exactlyOne(await query<T>(...asked)),
    queryOptional: async <T>(...asked: Asked) => atMostOne(await query<T>(...asked)),
    queryValue: async <T>(...asked: Asked) => exactlyOne(await queryColumn<T>(...asked)),
    async batch<T>(sql: string, options?: StatementOptions) {
      if (typeof sql !== 'string') throw badRequest('batch takes SQL');
      return { results: await run<T>(true, sql, undefined, options) };
    },
    savepoint: (name) => control('SAVEPOINT', name),
    rollbackTo: (name) => control('ROLLBACK TO', name),
    release: (name) => control('RELEASE', name),
    async commit(options) {
      checkOptions('commit', options, ['timeoutMs', 'signal']);
      return { index: await handle.commit(limitsOf(options)) };
    },
    rollback: () => handle.rollback(),
    [Symbol.asyncDispose]: () => handle.rollback(),
  };
}
