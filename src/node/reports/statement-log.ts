/**
 * Which statements a node logs, and when one counts as slow (`slowQueryMs`). It does not matter whether they came over
 * HTTP, over the client protocol or from inside the process. All are logged when that is wanted; else only that a slow
 * one was met, since texts may hold what nobody should read.
 */

import type { LogFields, Logger } from '../../telemetry/logger.ts';
import type { LoggedStatement } from '../../telemetry/statement-text.ts';
import type { QuorliteError } from '../../wire/error.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { NodeService, QueryRequest, QueryStream, WriteRequest } from '../contract.ts';
import type { Explaining } from './late-explanations.ts';

/** Who else wants to know how long statements took. */
export interface StatementHooks {
  wrote?(request: WriteRequest, ms: number, outcome: CommandOutcome): void;
  /** Null for a stream. */
  read?(request: QueryRequest | null, ms: number, error: QuorliteError | null): void;
  /** Logs a slow one, with more than `fields`. */
  slow?(what: LoggedStatement | WriteRequest, fields: LogFields): void;
}

/** What is logged, and how. */
export interface StatementLogOptions extends StatementHooks {
  readonly logger: Logger;
  /** They may change while the node runs. */
  readonly settings: {
    /** Every statement, with its text. */
    readonly logStatements: boolean;
    /** What takes at least this long is a warning. */
    readonly slowQueryMs: number;
  };
  /** The clock, where the service has none of its own. */
  readonly monotonicMs: () => number;
  /** Says more of errors and numbers on their way out. */
  readonly explaining: Explaining;
}

/**
 * The same service, whose statements are logged: `statement` at level info when all are wanted, `slow query` at level
 * warn. A stream of rows counts until it is open: what follows goes at the pace of its reader.
 *
 * @example
 * const service = withStatementLog(openNode(options), { logger, settings, monotonicMs, explaining });
 */
export function withStatementLog(service: NodeService, options: StatementLogOptions): NodeService {
  const { logger, settings, explaining, wrote, read } = options;
  const now = service.now?.bind(service) ?? options.monotonicMs;

  /** Whether there is something to say of a statement that took `ms`. Asked of each one, so it costs next to nothing. */
  function isSaid(ms: number): boolean {
    return ms >= settings.slowQueryMs || settings.logStatements;
  }

  function say(
    ms: number,
    error: QuorliteError | null,
    what: LoggedStatement | WriteRequest,
    slow: boolean = ms >= settings.slowQueryMs,
  ): void {
    const { logStatements } = settings;
    explaining.withPeople(({ statementOf, shorten, callName }) => {
      const statement = 'operation' in what ? statementOf(what, logStatements, callName) : what;
      if (statement === null) return;
      const sql = logStatements && statement.sql ? shorten(statement.sql) : undefined;
      const fields = { op: statement.op, ms: Math.round(ms), code: error?.code, sql };
      if (!slow) logger.info('statement', fields);
      else if (options.slow) options.slow(what, fields);
      else logger.warn('slow query', fields);
    });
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
        const error = outcome.ok ? null : outcome.error;
        wrote?.(request, ms, outcome);
        if (isSaid(ms)) say(ms, error, request);
        explaining.outcome(outcome, done);
      });
    },
    query(request, done) {
      const begun = now();
      return service.query(request, (error, result) => {
        const ms = now() - begun;
        read?.(request, ms, error);
        if (error === null && !isSaid(ms)) return done(null, result);
        const isCached = request.call && request.sql === 'query.cached';
        const sql = isCached ? String((request.params as unknown[] | undefined)?.[0]) : request.sql;
        const statement = { op: 'query', sql };
        // A read of a module may have waited for a change, as it was asked to.
        if (request.call && !isCached) {
          if (settings.logStatements) say(ms, error, statement, false);
        } else if (isSaid(ms)) say(ms, error, statement);
        explaining.error(error, (told) => done(told, result));
      });
    },
    stream(request, done) {
      const begun = now();
      return service.stream(request, (error, stream) => {
        const ms = now() - begun;
        read?.(null, ms, error);
        if (isSaid(ms)) say(ms, error, { op: 'stream', sql: request.sql });
        explaining.error(error, (told) =>
          done(told, stream && explainedStream(stream, explaining)),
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
    ready: (timeoutMs, done) => service.ready(timeoutMs, done),
    status: () => service.status(),
    summary: () => service.summary?.() ?? service.status(),
    ...(service.leaderStatus && { leaderStatus: service.leaderStatus.bind(service) }),
    ...(service.log && { log: service.log.bind(service) }),
    ...(service.feed && { feed: service.feed.bind(service) }),
    settings: () => service.settings(),
    admin: (request, timeoutMs, done) => service.admin(request, timeoutMs, done),
    checkpoint: (done, timeoutMs) => service.checkpoint(done, timeoutMs),
    openExport: () => service.openExport(),
    tablesRead: (sql) => service.tablesRead(sql),
    databaseHash: () => service.databaseHash(),
    live: () => service.live(),
    readiness: () => service.readiness(),
    metrics: () => explaining.metrics(service.metrics()),
    ...(service.whenFailed && { whenFailed: service.whenFailed.bind(service) }),
    onApplied: (listener, tables) => service.onApplied(listener, tables),
    loadRest: async () => void (await Promise.all([service.loadRest?.(), explaining.load()])),
    ...(service.handOver && { handOver: service.handOver.bind(service) }),
    shutdown: (done) => service.shutdown(done),
  };
}

/** Rows may fail in the midst of them. */
function explainedStream(stream: QueryStream, explaining: Explaining): QueryStream {
  const { columns, index } = stream;
  return {
    columns,
    index,
    next(maxRows, callback) {
      stream.next(maxRows, (error, rows, done) => {
        explaining.error(error, (told) => callback(told, rows, done));
      });
    },
    close: () => stream.close(),
  };
}
