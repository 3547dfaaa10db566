/**
 * `connectSql`: a small SQL-only client over the HTTP API, for web pages and serverless functions.
 * Streams, interactive transactions, migrations and cluster operations need `connect`.
 */

import type { ClusterStatus } from '../../node/contract.ts';
import { withoutCredentials } from '../../util/redact-url.ts';
import type { TokenFunction } from '../../wire/access/token-format.ts';
import { checkLock } from '../../wire/modules/locks/fencing.ts';
import type { Statement } from '../../wire/operation.ts';
import type { StatementFailure, StatementResult } from '../../wire/result.ts';
import { actionArguments } from '../action-arguments.ts';
import {
  ACT_OPTIONS,
  BATCH_OPTIONS,
  CALL_OPTIONS,
  checkOptions,
  createCallLimits,
  EXECUTE_OPTIONS,
  ON_SIZE,
  type SizeListener,
  STATEMENT_FIELDS,
  statementText,
  TXN_OPTIONS,
} from '../call-options.ts';
import type {
  BatchOptions,
  Client,
  ExecuteOptions,
  ExecuteResult,
  IntegerMode,
  Row,
  SharingDefinition,
  Sql,
  TxnOptions,
} from '../contract.ts';
import { databaseOfUrls, urlList } from '../database-url.ts';
import { Dates } from '../dates.ts';
import type { CallLimits, Driver, DriverQuery, DriverResult } from '../driver.ts';
import { createReads } from '../reads.ts';
import { toExecuteResult, wantsArrays, withoutPosition } from '../results.ts';
import { checkIntegers } from '../rows.ts';
import { requireApis } from '../web-apis.ts';
import { plainClock } from './http/clock.ts';
import { createWriteQueue } from './http/write-queue.ts';
import {
  columnsFromJson,
  jsonParams,
  jsonStatement,
  rowsFromJson,
  statementFromJson,
  statementsFromJson,
} from './http-json.ts';
import type { ClientClock } from './runtime.ts';
import { WriteKey } from './sql-client-key.ts';
import { HttpExchange, type ResponseBody } from './sql-client-requests.ts';

/** The subset of {@link Client} that `connectSql` implements. */
export type SqlClient<S extends SharingDefinition = SharingDefinition> = Pick<
  Client<S>,
  | 'execute'
  | 'query'
  | 'queryOne'
  | 'queryOptional'
  | 'queryValue'
  | 'queryColumn'
  | 'queryRaw'
  | 'txn'
  | 'batch'
  | 'act'
  | 'status'
  | 'close'
>;

/** Options of `connectSql`. */
export interface SqlClientOptions {
  /** The API secret or a token, or a function that renews one. It is sent with every request, so use https. */
  readonly token?: string | TokenFunction | undefined;
  /** How integers are returned. Default: `'auto'`. */
  readonly integers?: IntegerMode | undefined;
  /** The default timeout of calls in milliseconds. Default: 10,000, not counting the time that a long write takes. */
  readonly timeoutMs?: number | undefined;
  /** The `fetch` function to use. Default: the global one. */
  readonly fetch?: typeof fetch | undefined;
}

type Body = { readonly [name: string]: unknown };

/** A write without this keyword returns no rows. */
const RETURNING = /returning/i;
/** The HTTP API refuses empty writes. These replace them, so that the node still checks the token, guard and lock. */
const EMPTY_TXN: readonly Statement[] = [{ sql: 'SELECT 1' }];
const EMPTY_SCRIPT = ';';

/**
 * Creates a small SQL-only client that sends each call as an HTTP request. Use it where bundle size
 * or cold start matters. It retries writes with an idempotency key, so each is applied at most
 * once, and in call order. Throws `BAD_REQUEST` for an unknown option, if `urls` is empty, or if they select different databases.
 *
 * @example
 * import { connectSql } from 'quorlite/client/sql';
 *
 * const db = connectSql('https://db.example.com', { token });
 * const users = await db.query('SELECT * FROM users');
 */
export function connectSql<S extends SharingDefinition = SharingDefinition>(
  urls: string | readonly string[],
  options: SqlClientOptions = {},
): SqlClient<S> {
  requireApis(['URL', 'performance.now', 'setTimeout']);
  return sqlClientOn(plainClock(), urls, options);
}

/** `connectSql` on any clock, which may be virtual. `keys` creates the idempotency key of each write. */
export function sqlClientOn<S extends SharingDefinition = SharingDefinition>(
  clock: ClientClock,
  urls: string | readonly string[],
  options: SqlClientOptions,
  keys: () => WriteKey = () => new WriteKey(clock),
): SqlClient<S> {
  checkOptions('connectSql', options, ['token', 'integers', 'timeoutMs', 'fetch']);
  const { token, integers = 'auto', timeoutMs, fetch } = options;
  checkIntegers(integers);
  const nodes = urlList(urls).map((url) => withoutCredentials(url).replace(/\/+$/, ''));
  const database = databaseOfUrls(nodes);
  const exchange = new HttpExchange({ urls: nodes, token, fetch }, clock);
  const callLimits = createCallLimits(timeoutMs);
  const enqueue = createWriteQueue();

  async function query(request: DriverQuery, limits: CallLimits): Promise<DriverResult> {
    const { sql, consistency, minIndex } = request;
    const params = await whenReady(dates.params(request.params, limits), jsonParams);
    const floor = minIndex ?? (consistency === 'session' ? exchange.index : 0);
    const position = floor > 0 ? { minIndex: floor, history: exchange.history || undefined } : {};
    const body = { sql, params, consistency, ...position };
    return exchange.json({ path: '/v1/query', body, limits, key: null }, (response) => {
      const read = response as unknown as DriverResult;
      return { ...read, columns: columnsFromJson(read.columns), rows: rowsFromJson(read.rows) };
    });
  }

  const driver: Pick<Driver, 'query' | 'status'> = {
    query(request, limits, done) {
      query(request, limits).then(
        (result) => done(null, result),
        (error) => done(error, null),
      );
    },
    status: (limits) =>
      exchange.json(
        { path: '/v1/cluster', body: null, limits, key: null },
        (response) => response as unknown as ClusterStatus,
      ),
  };
  const dates = new Dates(driver);
  const reads = createReads(driver, integers, callLimits);

  /**
   * Callers must not await before this, because it takes the write's place in the queue. With `format: 'objects'`, the node
   * rejects duplicate column names before it writes.
   */
  async function write<T>(
    path: string,
    texts: readonly string[],
    body: Body | Promise<Body>,
    options: (ExecuteOptions & SizeListener) | undefined,
    read: (response: ResponseBody) => T,
  ): Promise<T> {
    const key = keys();
    const limits = callLimits(options);
    const returnsObjects = !wantsArrays(options) && texts.some((sql) => RETURNING.test(sql));
    const queued = enqueue();
    try {
      const fields = body instanceof Promise ? await body : body;
      const request = returnsObjects ? { ...fields, format: 'objects' } : fields;
      const onSize = options?.[ON_SIZE];
      return await exchange.json({ path, body: request, limits, key, queued, onSize }, read);
    } finally {
      queued.finish();
    }
  }

  function executed<T>(
    result: StatementResult,
    index: number,
    options: ExecuteOptions | undefined,
  ): ExecuteResult<T> {
    return toExecuteResult<T>(result, index, integers, wantsArrays(options), options?.decode);
  }

  async function executeWithLock<T>(
    statement: Statement,
    options: ExecuteOptions,
  ): Promise<ExecuteResult<T>> {
    try {
      const [result] = await client.txn([statement], options);
      return result as ExecuteResult<T>;
    } catch (error) {
      throw withoutPosition(error);
    }
  }

  const client: SqlClient<S> = {
    ...reads,
    async execute<T = Row>(...[text, given, options]: Parameters<Client['execute']>) {
      checkOptions('execute', options, EXECUTE_OPTIONS);
      const { sql, params } = statementText(text, given);
      if (options?.lock !== undefined) return executeWithLock<T>({ sql, params }, options);
      const body = whenReady(dates.params(params, callLimits(options)), (dated) => ({
        sql,
        params: jsonParams(dated),
        slow: options?.slow,
      }));
      return write('/v1/execute', [sql], body, options, (response) =>
        executed<T>(statementFromJson(response), response.index, options),
      );
    },
    async txn<T = Row>(statements: readonly (Statement | Sql)[], options?: TxnOptions) {
      checkOptions('txn', options, TXN_OPTIONS);
      const lock = checkLock(options?.lock, database);
      const given = statements as readonly Statement[];
      for (const one of given) if ('sql' in one) checkOptions('a statement', one, STATEMENT_FIELDS);
      const texts = given.map(({ sql }) => sql);
      const isEmpty = texts.length === 0;
      const body = whenReady(dates.statements(given, callLimits(options)), (dated) => ({
        statements: isEmpty ? EMPTY_TXN : dated.map(jsonStatement),
        guard: options?.guard,
        slow: options?.slow,
        lock,
      }));
      return write('/v1/txn', texts, body, options, ({ results, index }) =>
        statementsFromJson(isEmpty ? [] : results).map((one) =>
          executed<T>(one as StatementResult, index, options),
        ),
      );
    },
    async batch<T = Row>(sql: string, options?: BatchOptions) {
      checkOptions('batch', options, BATCH_OPTIONS);
      const lock = checkLock(options?.lock, database);
      const script = sql === '' ? EMPTY_SCRIPT : sql;
      const body = { sql: script, atomic: options?.atomic, slow: options?.slow, lock };
      return write('/v1/batch', [sql], body, options, ({ results, index }) => ({
        index,
        results: statementsFromJson(results).map((one: StatementResult | StatementFailure) =>
          'error' in one ? { error: one.error } : executed<T>(one, index, options),
        ),
      }));
    },
    async act(name, given, options) {
      checkOptions('act', options, ACT_OPTIONS);
      const args = jsonParams(actionArguments(name, given));
      return write(`/v1/actions/${encodeURIComponent(name)}`, [], { args }, options, (response) =>
        executed<Row>(statementFromJson(response), response.index, options),
      );
    },
    async status(options) {
      checkOptions('status', options, CALL_OPTIONS);
      return driver.status(callLimits(options));
    },
    async close() {
      exchange.closed = true;
    },
  };
  return client;
}

/** Without a Date, parameters are encoded synchronously, so later changes by the caller have no effect. */
function whenReady<T, R>(dated: T | Promise<T>, encode: (dated: T) => R): R | Promise<R> {
  return dated instanceof Promise ? dated.then(encode) : encode(dated);
}
