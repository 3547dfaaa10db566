/** The Prisma driver adapter, with its options and transactions. */
import { badRequest } from '../../wire/error.ts';
import {
  type AdapterOptions,
  type ArrayResult,
  type ClientSource,
  type Connection,
  checkAdapterOptions,
  type OpenTransaction,
  openSource,
  type Runner,
} from '../connection.ts';
import { bindingOf, bindNumbers, hasWholeNumber } from '../number-binding.ts';
import { withPositions } from '../positional-params.ts';
import type {
  PrismaConnection,
  PrismaQuery,
  PrismaQueryable,
  PrismaTransaction,
} from './contract.ts';
import { adapterError, throwAsPrisma, throwWithCode } from './errors.ts';
import { type TimestampFormat, toParameter, toPrismaRows } from './values.ts';

const NAME = 'quorlite/prisma';

/** Options of `PrismaQuorlite`. */
export interface PrismaOptions extends AdapterOptions {
  /**
   * How a `DateTime` is stored. Use `'unixepoch-ms'` for a database that Prisma wrote without a
   * driver adapter. Default: `'iso8601'`.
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
  readonly #format: TimestampFormat;

  constructor(client: ClientSource, options: PrismaOptions = {}) {
    checkAdapterOptions('PrismaQuorlite', options, ['timestampFormat', 'transactionMode']);
    const { timestampFormat = 'iso8601' } = options;
    if (timestampFormat !== 'iso8601' && timestampFormat !== 'unixepoch-ms') {
      throw badRequest("timestampFormat must be 'iso8601' or 'unixepoch-ms'");
    }
    this.#source = client;
    this.#options = options;
    this.#format = timestampFormat;
  }

  /** Called by Prisma to open the connection. */
  async connect(): Promise<PrismaConnection> {
    const { connection, close } = await openSource(this.#source, this.#options);
    const format = this.#format;
    return {
      ...queryable(connection, connection, format),
      async executeScript(script) {
        await connection.script(script).catch(throwAsPrisma);
      },
      async startTransaction(level) {
        if (level && level !== 'SERIALIZABLE')
          throw adapterError({ kind: 'InvalidIsolationLevel', level });
        return transaction(connection, await connection.begin().catch(throwWithCode), format);
      },
      dispose: close,
    };
  }
}

function queryable(
  connection: Connection,
  runner: Runner,
  format: TimestampFormat,
): PrismaQueryable {
  async function send(sql: string, params: readonly unknown[]): Promise<ArrayResult> {
    if (!hasWholeNumber(params)) return runner.run(sql, params);
    const known = bindingOf(connection);
    return runner.run(sql, bindNumbers(params, typeof known === 'string' ? known : await known));
  }
  function run({ sql, args, argTypes }: PrismaQuery): Promise<ArrayResult> {
    const params = args.map((value, i) => toParameter(value, argTypes[i]?.scalarType, format));
    return send(withPositions(sql), params).catch(throwAsPrisma);
  }
  return {
    provider: 'sqlite',
    adapterName: NAME,
    queryRaw: async (query) => toPrismaRows(await run(query)),
    executeRaw: async (query) => (await run(query)).rowsAffected,
  };
}

function transaction(
  connection: Connection,
  open: OpenTransaction,
  format: TimestampFormat,
): PrismaTransaction {
  const { tx } = open;
  return {
    ...queryable(connection, open, format),
    options: { usePhantomQuery: true },
    async commit() {
      await tx.commit().catch(throwWithCode);
    },
    rollback: () => tx.rollback(),
    createSavepoint: (name) => tx.savepoint(name).catch(throwWithCode),
    rollbackToSavepoint: (name) => tx.rollbackTo(name).catch(throwWithCode),
    releaseSavepoint: (name) => tx.release(name).catch(throwWithCode),
  };
}
