/** The Prisma driver adapter, with its options and transactions. */
import { NO_RESULT } from '../../../../client/connection/connection.ts';
import { badRequest } from '../../../../util/error.ts';
import { transactionEnded } from '../../../../wire/transaction-steps.ts';
import {
  ADD_TO_COMMIT,
  type AdapterOptions,
  type ArrayResult,
  type ClientSource,
  type Connection,
  checkAdapterOptions,
  type OpenTransaction,
  openSource,
  type Runner,
} from '../connection.ts';
import { bindingOf, bindingOfCall, bindNumbers, hasWholeNumber } from '../number-binding.ts';
import { withPositions } from '../positional-params.ts';
import { operationOf } from './add-to-commit.ts';
import { BEGIN_CONCURRENT, BEGIN_LOCKED, mayNameMode } from './concurrent.ts';
import type {
  PrismaConnection,
  PrismaQuery,
  PrismaQueryable,
  PrismaTransaction,
} from './contract.ts';
import { adapterError, throwAsPrisma, throwWithCode } from './errors.ts';
import { requireIsoDates } from './timestamps.ts';
import { type TimestampFormat, toParameter, toPrismaRows } from './values.ts';

const NAME = 'quorlite/prisma';

/** Options of `PrismaQuorlite`. */
export interface PrismaOptions extends AdapterOptions {
  /**
   * How a `DateTime` is stored. Use `'unixepoch-ms'` for a database that Prisma wrote without a
   * driver adapter. Default: `'iso8601'`, after a check that the database stores no dates as numbers.
   */
  readonly timestampFormat?: TimestampFormat | undefined;
}

/**
 * A Prisma driver adapter for an embedded or remote client. The constructor throws `BAD_REQUEST`
 * for invalid options.
 *
 * @example
 * const prisma = new PrismaClient({ adapter: new PrismaQuorlite(connect(urls, { token })) });
 */
export class PrismaQuorlite {
  /** The provider that the Prisma schema must use. */
  readonly provider = 'sqlite';
  /** The name of the adapter, `quorlite/prisma`. */
  readonly adapterName: string = NAME;
  readonly #source: ClientSource;
  readonly #options: PrismaOptions;

  constructor(client: ClientSource, options: PrismaOptions = {}) {
    checkAdapterOptions('PrismaQuorlite', options, ['timestampFormat', 'transactionMode']);
    const { timestampFormat = 'iso8601' } = options;
    if (timestampFormat !== 'iso8601' && timestampFormat !== 'unixepoch-ms') {
      throw badRequest("timestampFormat must be 'iso8601' or 'unixepoch-ms'");
    }
    this.#source = client;
    this.#options = options;
  }

  /** Called by Prisma to open the connection. */
  async connect(): Promise<PrismaConnection> {
    const { connection, close } = await openSource(this.#source, this.#options);
    const format = this.#options.timestampFormat;
    return {
      ...queryable(connection, connection, format),
      async executeScript(script) {
        await connection.script(script).catch(throwAsPrisma);
      },
      async startTransaction(level) {
        if (level && level !== 'SERIALIZABLE')
          throw adapterError({ kind: 'InvalidIsolationLevel', level });
        return transaction(connection, format);
      },
      dispose: close,
    };
  }
}

function queryable(
  connection: Connection,
  runner: Runner,
  format: TimestampFormat | undefined,
): PrismaQueryable {
  async function send(given: string, params: readonly unknown[]): Promise<ArrayResult> {
    const sql = withPositions(given);
    if (!hasWholeNumber(params)) return runner.run(sql, params);
    const known = runner === connection ? bindingOfCall(connection) : bindingOf(connection);
    return runner.run(sql, bindNumbers(params, typeof known === 'string' ? known : await known));
  }
  function run({ sql, args, argTypes }: PrismaQuery): Promise<ArrayResult> {
    const types = args.map((_, i) => argTypes[i]?.scalarType);
    const params = args.map((value, i) => toParameter(value, types[i], format ?? 'iso8601'));
    const hasDate = types.includes('datetime') || args.some((value) => value instanceof Date);
    if (format !== undefined || !hasDate) return send(sql, params).catch(throwAsPrisma);
    return requireIsoDates(connection)
      .then(() => send(sql, params))
      .catch(throwAsPrisma);
  }
  return {
    provider: 'sqlite',
    adapterName: NAME,
    queryRaw: async (query) => toPrismaRows(await run(query)),
    executeRaw: async (query) => (await run(query)).rowsAffected,
  };
}

async function transaction(
  connection: Connection,
  format: TimestampFormat | undefined,
): Promise<PrismaTransaction> {
  let open: Promise<OpenTransaction> | undefined;
  const begun = (): Promise<OpenTransaction> => (open ??= connection.begin());
  const control = (call: (tx: OpenTransaction['tx']) => Promise<unknown>): Promise<void> =>
    begun()
      .then(({ tx }) => call(tx))
      .then(() => {}, throwWithCode);
  async function run(sql: string, params: readonly unknown[]): Promise<ArrayResult> {
    if (sql === ADD_TO_COMMIT) {
      const { watch, tx } = await begun();
      await watch.add(tx.addToCommit(operationOf(params[0])));
      return NO_RESULT;
    }
    if (open !== undefined || (sql !== BEGIN_CONCURRENT && sql !== BEGIN_LOCKED)) {
      const runner = await begun();
      return runner.watch.add(runner.run(sql, params));
    }
    open = connection.begin('concurrent', { locks: sql === BEGIN_LOCKED });
    await open;
    return NO_RESULT;
  }
  // Prisma's `maxWait` limits this wait for the write lock. A later wait counts towards its `timeout`.
  if (!mayNameMode()) await begun().catch(throwWithCode);
  return {
    ...queryable(connection, { run }, format),
    options: { usePhantomQuery: true },
    commit: () =>
      begun()
        .then((it) => it.finish())
        .catch(throwWithCode),
    async rollback() {
      // A statement that arrives afterwards must not begin the transaction.
      open ??= Promise.reject(transactionEnded('it was rolled back'));
      await open.then(
        (it) => it.rollback(),
        () => {},
      );
    },
    createSavepoint: (name) => control((tx) => tx.savepoint(name)),
    rollbackToSavepoint: (name) => control((tx) => tx.rollbackTo(name)),
    releaseSavepoint: (name) => control((tx) => tx.release(name)),
  };
}
