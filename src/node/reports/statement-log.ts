/**
 * A wrapper around `NodeService` that logs statements and explains errors, for all protocols and
 * the embedded client. By default it logs only slow statements (`slowQueryMs`), without their SQL,
 * which may be sensitive.
 */

import type { LogFields, Logger } from '../../platform/logger.ts';
import type { SchemaSource } from '../../state-machine/contract.ts';
import type { QuorliteError } from '../../util/error.ts';
import { callName } from '../../wire/modules/operations.ts';
import { type CommandOutcome, failureOf } from '../../wire/result.ts';
import { mapErrors } from '../../wire/stream/constraint-trailer.ts';
import type { NodeService, QueryRequest, QueryStream, WriteRequest } from '../contract.ts';
import { explain } from './explain.ts';
import { withHelp } from './metric-help.ts';
import { type LoggedStatement, shorten, statementOf } from './statement-text.ts';

/** Callbacks for monitoring. */
export interface StatementHooks {
  wrote?(request: WriteRequest, ms: number, outcome: CommandOutcome): void;
  /** Null for a stream. */
  read?(request: QueryRequest | null, ms: number, error: QuorliteError | null): void;
  /** Replaces the default log line for a slow statement. */
  slow?(what: LoggedStatement | WriteRequest, fields: LogFields): void;
}

export interface StatementLogOptions extends StatementHooks {
  readonly logger: Logger;
  /** They may change while the node runs. */
  readonly settings: {
    /** Log every statement, with its SQL. */
    readonly logStatements: boolean;
    /** A statement that takes at least this long is logged as a warning. */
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
  const { logger, settings, wrote, read } = options;
  const now = service.now?.bind(service) ?? options.monotonicMs;

  function shouldLog(ms: number): boolean {
    return ms >= settings.slowQueryMs || settings.logStatements;
  }

  function log(
    ms: number,
    error: QuorliteError | null,
    what: LoggedStatement | WriteRequest,
    slow: boolean = ms >= settings.slowQueryMs,
  ): void {
    const { logStatements } = settings;
    const statement = 'operation' in what ? statementOf(what, logStatements, callName) : what;
    if (statement === null) return;
    const sql = logStatements && statement.sql ? shorten(statement.sql) : undefined;
    const fields = { op: statement.op, ms: Math.round(ms), code: error?.code, sql };
    if (!slow) logger.info('statement', fields);
    else if (options.slow) options.slow(what, fields);
    else logger.warn('slow query', fields);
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
        if (shouldLog(ms)) log(ms, error, request);
        if (error === null) done(outcome);
        else explainOutcome(service, outcome, done);
      });
    },
    query(request, done) {
      const begun = now();
      return service.query(request, (error, result) => {
        const ms = now() - begun;
        read?.(request, ms, error);
        if (error === null && !shouldLog(ms)) return done(null, result);
        const isCached = request.call && request.sql === 'query.cached';
        const sql = isCached ? String((request.params as unknown[] | undefined)?.[0]) : request.sql;
        const statement = { op: 'query', sql };
        // A module read may have been long-polling, so it never counts as slow.
        if (request.call && !isCached) {
          if (settings.logStatements) log(ms, error, statement, false);
        } else if (shouldLog(ms)) log(ms, error, statement);
        explainError(service, error, (explained) => done(explained, result));
      });
    },
    stream(request, done) {
      const begun = now();
      return service.stream(request, (error, stream) => {
        const ms = now() - begun;
        read?.(null, ms, error);
        if (shouldLog(ms)) log(ms, error, { op: 'stream', sql: request.sql });
        explainError(service, error, (explained) =>
          done(explained, stream && explainedStream(service, stream)),
        );
      });
    },
    peek(cache, key, isVolatile) {
      try {
        return settings.logStatements ? undefined : service.peek?.(cache, key, isVolatile);
      } catch {
        // The caller falls back to `query`, which returns the same error, explained.
        return undefined;
      }
    },
    whenFresh: (request, done) => service.whenFresh(request, done),
    ready: (timeoutMs, done, restarts) => service.ready(timeoutMs, done, restarts),
    hasLongWrite: () => service.hasLongWrite?.() === true,
    status: () => service.status(),
    summary: () => service.summary?.() ?? service.status(),
    ...(service.leaderStatus && { leaderStatus: service.leaderStatus.bind(service) }),
    ...(service.log && { log: service.log.bind(service) }),
    ...(service.feed && { feed: service.feed.bind(service) }),
    settings: () => service.settings(),
    admin: (request, timeoutMs, done) => service.admin(request, timeoutMs, done),
    statements: (request, timeoutMs, done) => service.statements(request, timeoutMs, done),
    checkpoint: (done, timeoutMs) => service.checkpoint(done, timeoutMs),
    ...(service.compact && { compact: service.compact.bind(service) }),
    openExport: () => service.openExport(),
    tablesRead: (sql) => service.tablesRead(sql),
    databaseHash: () => service.databaseHash(),
    live: () => service.live(),
    readiness: () => service.readiness(),
    metrics: () => withHelp(service.metrics()),
    ...(service.whenFailed && { whenFailed: service.whenFailed.bind(service) }),
    onApplied: (listener, tables) => service.onApplied(listener, tables),
    ...(service.handOver && { handOver: service.handOver.bind(service) }),
    shutdown: (done) => service.shutdown(done),
  };
}

/**
 * Explanations read the schema, which is not possible while an entry is being applied. An error does not wait for a
 * long entry: it is explained without the schema.
 */
function withSchema(service: NodeService, run: (schema: SchemaSource | undefined) => void): void {
  let hasRun = false;
  function once(schema: SchemaSource | undefined): void {
    if (hasRun) return;
    hasRun = true;
    run(schema);
  }
  const schema = service.schema?.();
  schema?.betweenEntries(() => once(service.schema?.()));
  if (schema === undefined || service.hasLongWrite?.()) once(undefined);
}

function explainError(
  service: NodeService,
  error: QuorliteError | null,
  done: (error: QuorliteError | null) => void,
): void {
  if (error === null) done(null);
  else withSchema(service, (schema) => done(explain(schema, error)));
}

/** A write's outcome may contain an error for each statement. */
function explainOutcome(
  service: NodeService,
  outcome: CommandOutcome,
  done: (outcome: CommandOutcome) => void,
): void {
  withSchema(service, (schema) => done(mapErrors(outcome, (error) => explain(schema, error))));
}

/** Explains errors that occur in the middle of a stream. */
function explainedStream(service: NodeService, stream: QueryStream): QueryStream {
  const { columns, index } = stream;
  return {
    columns,
    index,
    next(maxRows, callback) {
      stream.next(maxRows, (error, rows, done) => {
        explainError(service, error, (explained) => callback(explained, rows, done));
      });
    },
    close: () => stream.close(),
  };
}
