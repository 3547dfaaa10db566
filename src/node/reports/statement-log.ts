/**
 * A wrapper around `NodeService` that logs statements and explains errors, for all protocols and
 * the embedded client. On servers it reports latencies to the statement totals, which have the slow query log. Other
 * runtimes log the statements whose latency reaches `slowQueryMs`, without their SQL, which may be sensitive.
 */

import type { Logger } from '../../platform/logger.ts';
import type { SchemaSource } from '../../state-machine/contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { callName } from '../../wire/modules/operations.ts';
import { type CommandOutcome, failureOf } from '../../wire/result.ts';
import { mapErrors } from '../../wire/stream/constraint-trailer.ts';
import type { NodeService, QueryRequest, QueryStream, WriteRequest } from '../contract.ts';
import { reportedName } from '../in-database.ts';
import { explain } from './explain.ts';
import type { LockTimeouts } from './lock-timeouts.ts';
import { withHelp } from './metric-help.ts';
import { type LoggedStatement, shorten, statementOf } from './statement-text.ts';
import type { StatementTotals } from './totals/statement-totals.ts';

/** A read with a lower latency has not waited, and costs the totals nothing here. */
const MIN_WAIT_MS = 1;

/** Callbacks for monitoring. */
export interface StatementHooks {
  wrote?(request: WriteRequest, ms: number, outcome: CommandOutcome): void;
  /** Null for a stream. */
  read?(request: QueryRequest | null, ms: number, error: QuorliteError | null): void;
  readonly totals?: Pick<StatementTotals, 'waitedToRead' | 'waitedToWrite'>;
  readonly timeouts?: LockTimeouts;
}

export interface StatementLogOptions extends StatementHooks {
  readonly logger: Logger;
  /** They may change while the node runs. */
  readonly settings: {
    /** Log every statement, with its SQL. */
    readonly logStatements: boolean;
    /** Without `totals`, a statement that takes at least this long is logged as a warning. */
    readonly slowQueryMs: number;
  };
  /** Used if the service has no clock. */
  readonly monotonicMs: () => number;
}

/**
 * Logs `statement` at level info if `logStatements` is set, and `slow query` at level warn. A stream is timed until
 * it is open, because its consumer determines the rest.
 *
 * @example
 * const service = withStatementLog(openNode(options), { logger, settings, monotonicMs });
 */
export function withStatementLog(service: NodeService, options: StatementLogOptions): NodeService {
  const { logger, settings, wrote, read, totals, timeouts } = options;
  const now = service.now?.bind(service) ?? options.monotonicMs;

  function isSlow(ms: number): boolean {
    return totals === undefined && ms >= settings.slowQueryMs;
  }

  function shouldLog(ms: number): boolean {
    return isSlow(ms) || settings.logStatements;
  }

  function log(
    ms: number,
    error: QuorliteError | null,
    what: LoggedStatement | WriteRequest,
    slow: boolean = isSlow(ms),
  ): void {
    const { logStatements } = settings;
    const statement = 'operation' in what ? statementOf(what, logStatements, callName) : what;
    if (statement === null) return;
    const sql = logStatements && statement.sql ? shorten(statement.sql) : undefined;
    const database = reportedName(service.inside?.replica.stateMachine, what.database);
    const fields = { op: statement.op, database, ms: Math.round(ms), code: error?.code, sql };
    if (slow) logger.warn('slow query', fields);
    else logger.info('statement', fields);
  }

  return {
    now,
    inside: service.inside,
    backups: service.backups,
    get id() {
      return service.id;
    },
    get url() {
      return service.url;
    },
    get replica() {
      return service.replica;
    },
    write(request, done) {
      const begun = now();
      return service.write(request, (outcome) => {
        const ms = now() - begun;
        const error = failureOf(outcome);
        wrote?.(request, ms, outcome);
        totals?.waitedToWrite(request, ms, begun + ms, outcome);
        if (shouldLog(ms)) log(ms, error, request);
        if (error === null) done(outcome);
        else if (timeouts && !outcome.ok && error.code === 'TIMEOUT')
          timeouts.explain(request, error, (explained) => done({ ...outcome, error: explained }));
        else explainOutcome(service, request.database, outcome, done);
      });
    },
    query(request, done) {
      const begun = now();
      return service.query(request, (error, result) => {
        const ms = now() - begun;
        read?.(request, ms, error);
        if (ms >= MIN_WAIT_MS && !request.call) totals?.waitedToRead(request, ms, error, false);
        if (error === null && !shouldLog(ms)) return done(null, result);
        const isCached = request.call && request.sql === 'query.cached';
        const sql = isCached ? String((request.params as unknown[] | undefined)?.[0]) : request.sql;
        const statement = { op: 'query', sql, database: request.database };
        // A module read may have been long-polling, so it never counts as slow.
        if (request.call && !isCached) {
          if (settings.logStatements) log(ms, error, statement, false);
        } else if (shouldLog(ms)) log(ms, error, statement);
        explainError(service, request.database, error, (explained) => done(explained, result));
      });
    },
    stream(request, done) {
      const begun = now();
      return service.stream(request, (error, stream) => {
        const ms = now() - begun;
        read?.(null, ms, error);
        if (ms >= MIN_WAIT_MS) totals?.waitedToRead(request, ms, error, true);
        if (shouldLog(ms))
          log(ms, error, { op: 'stream', sql: request.sql, database: request.database });
        explainError(service, request.database, error, (explained) =>
          done(explained, stream && explainedStream(service, request.database, stream)),
        );
      });
    },
    peek(cache, key, isVolatile, database) {
      try {
        return settings.logStatements
          ? undefined
          : service.peek?.(cache, key, isVolatile, database);
      } catch {
        // The caller falls back to `query`, which returns the same error, explained.
        return undefined;
      }
    },
    databaseName: service.databaseName,
    ...(service.findDatabase && { findDatabase: service.findDatabase.bind(service) }),
    whenFresh: (request, done) => service.whenFresh(request, done),
    ready: (timeoutMs, done, restarts) => service.ready(timeoutMs, done, restarts),
    hasLongWrite: () => service.hasLongWrite?.() === true,
    status: () => service.status(),
    summary: () => service.summary?.() ?? service.status(),
    ...(service.leaderStatus && { leaderStatus: service.leaderStatus.bind(service) }),
    ...(service.log && { log: service.log.bind(service) }),
    ...(service.feed && { feed: service.feed.bind(service) }),
    settings: (database) => service.settings(database),
    admin: (request, timeoutMs, done) => service.admin(request, timeoutMs, done),
    statements: (request, timeoutMs, done) => service.statements(request, timeoutMs, done),
    checkpoint: (done, timeoutMs) => service.checkpoint(done, timeoutMs),
    ...(service.compact && { compact: service.compact.bind(service) }),
    openExport: (tables, database) => service.openExport(tables, database),
    tablesRead: (sql, database, known) => service.tablesRead(sql, database, known),
    databaseHash: (database) => service.databaseHash(database),
    live: () => service.live(),
    readiness: () => service.readiness(),
    metrics: () => withHelp(service.metrics()),
    ...(service.whenFailed && { whenFailed: service.whenFailed.bind(service) }),
    onApplied: (listener, tables, database) => service.onApplied(listener, tables, database),
    ...(service.handOver && { handOver: service.handOver.bind(service) }),
    shutdown: (done) => service.shutdown(done),
  };
}

/**
 * Explanations read the schema, which is not possible while an entry is being applied. An error does not wait for a
 * long entry: it is explained without the schema.
 */
function withSchema(
  service: NodeService,
  database: DatabaseId | undefined,
  run: (schema: SchemaSource | undefined) => void,
): void {
  let hasRun = false;
  function once(schema: SchemaSource | undefined): void {
    if (hasRun) return;
    hasRun = true;
    run(schema);
  }
  const schema = service.schema?.(database);
  schema?.betweenEntries(() => once(service.schema?.(database)));
  if (schema === undefined || service.hasLongWrite?.()) once(undefined);
}

function explainError(
  service: NodeService,
  database: DatabaseId | undefined,
  error: QuorliteError | null,
  done: (error: QuorliteError | null) => void,
): void {
  if (error === null) done(null);
  else withSchema(service, database, (schema) => done(explain(schema, error)));
}

/** A write's outcome may contain an error for each statement. */
function explainOutcome(
  service: NodeService,
  database: DatabaseId | undefined,
  outcome: CommandOutcome,
  done: (outcome: CommandOutcome) => void,
): void {
  withSchema(service, database, (schema) =>
    done(mapErrors(outcome, (error) => explain(schema, error))),
  );
}

/** Explains errors that occur in the middle of a stream. */
function explainedStream(
  service: NodeService,
  database: DatabaseId | undefined,
  stream: QueryStream,
): QueryStream {
  const { columns, index } = stream;
  return {
    columns,
    index,
    next(maxRows, callback) {
      stream.next(maxRows, (error, rows, done) => {
        explainError(service, database, error, (explained) => callback(explained, rows, done));
      });
    },
    close: () => stream.close(),
  };
}
