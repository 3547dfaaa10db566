/**
 * The embedded driver. It calls the node directly, and encodes a write straight into the log entry.
 */

import { type Export, openExport, readForm } from '../features/import-export/export/export.ts';
import { askBackups, isDatabaseBackupRequest } from '../node/ask-backups.ts';
import type { NodeService, QueryRequest, QueryStream } from '../node/contract.ts';
import { inDatabase } from '../node/in-database.ts';
import { belongsToMain, operationBytes } from '../node/writes/encode-command.ts';
import type { Platform } from '../platform/contract.ts';
import { deadlineOf } from '../util/deadline.ts';
import { asQuorliteError, type Outcome, type QuorliteError } from '../util/error.ts';
import type { DatabaseId } from '../wire/databases.ts';
import type { ExportForm } from '../wire/export-format.ts';
import { LIST } from '../wire/modules/databases.ts';
import type { SqlValue } from '../wire/value.ts';
import { aborted, clientClosed, onAbort } from './abort.ts';
import { DatabaseResolver } from './database-resolver.ts';
import type {
  CallLimits,
  Driver,
  DriverQuery,
  DriverResult,
  DriverStream,
  Freshness,
} from './driver.ts';

/** Rows per batch of a stream. */
const STREAM_ROWS = 256;
/** Size of an export chunk. */
const CHUNK_BYTES = 256 * 1024;

type Callback<T> = (error: QuorliteError | null, value: T | null) => void;

export function createEmbeddedDriver(
  service: NodeService,
  platform: Platform,
  mayReadNow?: boolean,
): Driver {
  const { timers, clock } = platform;
  const resolver = new DatabaseResolver(service, () => clock.monotonicMs());
  let closed = false;

  /** Returns the error that prevents a call from starting, or null. */
  function refusal({ signal }: CallLimits): QuorliteError | null {
    if (closed) return clientClosed('not-applied');
    return signal?.aborted ? aborted(signal, 'not-applied') : null;
  }

  /** Runs `start`, which may return a cancel function. An aborted call reports `outcome`. */
  function run<T>(
    limits: CallLimits,
    outcome: Outcome,
    done: Callback<T>,
    start: (done: Callback<T>) => (() => void) | undefined,
  ): void {
    const refused = refusal(limits);
    if (refused) {
      done(refused, null);
      return;
    }
    const { signal } = limits;
    try {
      if (signal) abortable(signal, outcome, done, start);
      else start(done);
    } catch (error) {
      done(asQuorliteError(error), null);
    }
  }

  function call<T>(
    limits: CallLimits,
    outcome: Outcome,
    start: (done: Callback<T>) => (() => void) | undefined,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      run<T>(limits, outcome, (error, value) => (error ? reject(error) : resolve(value!)), start);
    });
  }

  /** Calls `start` with the call's database and its remaining time. Returns a cancel function. */
  function resolved(
    limits: CallLimits,
    fail: Callback<never>,
    start: (database: DatabaseId | undefined, timeoutMs: number) => (() => void) | undefined,
  ): (() => void) | undefined {
    if (!limits.target) return start(undefined, limits.timeoutMs);
    let cancel: (() => void) | undefined;
    let hasStarted = false;
    const leave = resolver.resolve(limits.target, limits, {
      start(database, timeoutMs) {
        hasStarted = true;
        cancel = start(database, timeoutMs);
      },
      fail: (error) => fail(error, null),
    });
    return () => {
      if (hasStarted) return cancel?.();
      leave?.();
      fail(aborted(limits.signal!, 'not-applied'), null);
    };
  }

  function serviceOf(database: DatabaseId | undefined): NodeService {
    return database ? inDatabase(service, database) : service;
  }

  /** Like `call`, with the service of the call's database. */
  function callIn<T>(
    limits: CallLimits,
    outcome: Outcome,
    start: (bound: NodeService, done: Callback<T>) => (() => void) | undefined,
  ): Promise<T> {
    return call<T>(limits, outcome, (finish) =>
      resolved(limits, finish, (database) => start(serviceOf(database), finish)),
    );
  }

  async function readLocal<T>(limits: CallLimits, read: () => T): Promise<T> {
    const refused = refusal(limits);
    if (refused) throw refused;
    try {
      return read();
    } catch (error) {
      throw asQuorliteError(error, 'not-applied');
    }
  }

  async function* exportChunks(
    freshness: Freshness,
    limits: CallLimits,
    form: ExportForm,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const request = { ...freshness, ...deadlineOf(limits) };
    const source = await callIn<Export>(limits, 'not-applied', (bound, finish) =>
      openExport(bound, request, readForm(form), finish),
    );
    try {
      for (;;) {
        const refused = refusal(limits);
        if (refused) throw refused;
        const chunk = source.read(CHUNK_BYTES);
        if (chunk === null) return;
        if (chunk.length > 0) yield chunk;
        await new Promise<void>((resolve) => timers.soon(resolve));
      }
    } finally {
      source.close();
    }
  }

  return {
    isSticky: true,
    peek: (cache, key, isVolatile) => (closed ? undefined : service.peek?.(cache, key, isVolatile)),
    findDatabase: (limits) =>
      call<DatabaseId | undefined>(limits, 'not-applied', (finish) =>
        resolved(limits, finish, (database) => void finish(null, database)),
      ),
    write(operation, limits, done, code) {
      const { timeoutMs, waitForLongWrites, signal } = limits;
      if (signal === undefined && !closed && !limits.target) {
        service.write({ operation, code, timeoutMs, waitForLongWrites }, done);
        return;
      }
      run<Parameters<typeof done>[0]>(
        limits,
        'unknown',
        (error, outcome) => done(outcome ?? { ok: false, index: 0, error: error! }),
        (finish) => {
          // Encoded now, because the caller may change its parameters while the name is resolved.
          const bytes = limits.target && operationBytes(operation);
          const send = (database: DatabaseId | undefined, timeoutMs: number): (() => void) =>
            service.write(
              { operation: bytes ?? operation, code, timeoutMs, waitForLongWrites, database },
              (outcome) => finish(null, outcome),
            );
          if (bytes && belongsToMain(code)) return send(undefined, timeoutMs);
          return resolved(limits, finish, send);
        },
      );
    },
    query(query, limits, done) {
      // A caller with a signal may still abort the read in this tick.
      const mayRunNow =
        mayReadNow && !limits.signal && !query.call && query.consistency === 'linearizable';
      const request = toQueryRequest(query, limits, mayRunNow);
      if (limits.target && !(query.call && query.sql === LIST.name)) {
        run<DriverResult>(limits, 'not-applied', done, (finish) =>
          resolved(limits, finish, (database, timeoutMs) =>
            service.query({ ...request, database, timeoutMs }, finish),
          ),
        );
      } else if (limits.signal === undefined && !closed) {
        service.query(request, done);
      } else {
        run<DriverResult>(limits, 'not-applied', done, (finish) => service.query(request, finish));
      }
    },
    async stream(query, limits) {
      const opened = await callIn<QueryStream>(limits, 'not-applied', (bound, finish) =>
        bound.stream(
          { ...toQueryRequest(query, limits), maxRows: Infinity, maxBytes: Infinity },
          finish,
        ),
      );
      return embeddedStream(opened, limits.signal);
    },
    export: exportChunks,
    ready: (limits) =>
      callIn<true>(limits, 'not-applied', (bound, finish) =>
        bound.ready(
          limits.timeoutMs,
          (error) => finish(error, error ? null : true),
          limits.waitForLongWrites,
        ),
      ).then(() => undefined),
    status: (limits) => readLocal(limits, () => service.status()),
    settings: (limits) =>
      callIn(limits, 'not-applied', (bound, finish) => void finish(null, bound.settings())),
    metrics: (limits) => readLocal(limits, () => service.metrics()),
    admin: (request, limits) =>
      call(limits, 'unknown', (finish) => {
        service.admin(request, limits.timeoutMs, finish);
        return undefined;
      }),
    statements: (request, limits) =>
      call(limits, 'unknown', (finish) => {
        service.statements(request, limits.timeoutMs, finish);
        return undefined;
      }),
    backup: (request, limits) =>
      callIn(
        isDatabaseBackupRequest(request) ? limits : { ...limits, target: undefined },
        'unknown',
        (bound, finish) => {
          askBackups(bound, request, limits, finish);
          return undefined;
        },
      ),
    snapshot: (limits) =>
      call(limits, 'unknown', (finish) => {
        service.checkpoint(finish, limits.timeoutMs);
        return undefined;
      }),
    pause: (ms, signal) =>
      call<true>({ signal, timeoutMs: ms }, 'not-applied', (finish) => {
        const timer = timers.after(ms, () => finish(null, true));
        return () => timers.cancel(timer);
      }).then(() => undefined),
    monotonicMs: () => clock.monotonicMs(),
    random: () => randomFraction(platform),
    async close() {
      closed = true;
    },
  };
}

function toQueryRequest(
  query: DriverQuery,
  { timeoutMs, waitForLongWrites }: CallLimits,
  mayRunNow?: boolean,
): QueryRequest {
  const { sql, call, params, consistency, minIndex, isUnlimited } = query;
  return {
    sql,
    call,
    params,
    consistency,
    minIndex,
    isUnlimited,
    mayRunNow,
    timeoutMs,
    waitForLongWrites,
  };
}

/** Cancels the call if the signal is aborted first. */
function abortable<T>(
  signal: AbortSignal,
  outcome: Outcome,
  done: Callback<T>,
  start: (done: Callback<T>) => (() => void) | undefined,
): void {
  let finished = false;
  let cancel: (() => void) | undefined;
  const stop = onAbort(signal, () => {
    if (finished) return;
    // While cancelling, the node may report a more precise outcome than `unknown`.
    cancel?.();
    if (finished) return;
    finished = true;
    done(aborted(signal, outcome), null);
  });
  cancel = start((error, value) => {
    if (finished) return;
    finished = true;
    stop();
    done(error, value);
  });
}

/**
 * Reads one batch per call. An abort takes effect between two time slices of the node, even if they
 * produce no row.
 */
function embeddedStream(stream: QueryStream, signal: AbortSignal | undefined): DriverStream {
  let done = false;

  function close(): void {
    if (!done) stream.close();
    done = true;
  }

  function step(finish: Callback<SqlValue[][]>): () => void {
    stream.next(STREAM_ROWS, (error, rows, end) => {
      done ||= end || error !== null;
      finish(error, error ? null : rows);
    });
    return close;
  }

  return {
    columns: stream.columns,
    next: () =>
      new Promise<SqlValue[][] | null>((resolve, reject) => {
        function finish(error: QuorliteError | null, rows: SqlValue[][] | null): void {
          if (error) reject(error);
          else resolve(rows);
        }
        if (signal?.aborted) reject(aborted(signal, 'not-applied'));
        else if (done) resolve(null);
        else if (signal) abortable(signal, 'not-applied', finish, step);
        else step(finish);
      }),
    close,
  };
}

function randomFraction({ entropy }: Platform): number {
  const bytes = new Uint8Array(4);
  entropy.fill(bytes);
  return new DataView(bytes.buffer).getUint32(0, true) / 4294967296;
}
