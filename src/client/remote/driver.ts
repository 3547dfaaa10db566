/** The remote driver: encodes each operation as a `Call` and submits it to the dispatcher. */

import type { ClusterStatus, Metric } from '../../node/contract.ts';
import type { VerifyRequest } from '../../node/restore-contract.ts';
import { asQuorliteError, type ErrorCode, type QuorliteError } from '../../util/error.ts';
import type { Grant } from '../../wire/access/grant.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import type { ExportForm } from '../../wire/export-format.ts';
import { STEP_CODE } from '../../wire/operation.ts';
import { type StreamMethod, writeQueryStatement } from '../../wire/stream/requests.ts';
import { aborted, clientClosed, onAbort } from '../abort.ts';
import type { CallLimits, Driver, DriverQuery, DriverStream, Freshness } from '../driver.ts';
import { POLL_MARGIN_MS } from '../modules/retry-wait.ts';
import { JsonCall, type ReadBody, ReadCall, WriteCall } from './calls.ts';
import type { Dispatching } from './dispatcher.ts';
import { connectionLost } from './retry-policy.ts';
import { type ClientClock, randomFraction } from './runtime.ts';
import { ExportCall, type ExportPosition, RowsCall } from './stream-calls.ts';

const EXPORT_GONE: readonly ErrorCode[] = [
  'NO_QUORUM',
  'TIMEOUT',
  'SNAPSHOT_TOO_OLD',
  'NOT_SUPPORTED',
];

/** Calls share buffers of this size, because allocating one per call would double its cost. */
const SHARED_BYTES = 4096;

/** `streamCreditBytes` limits the bytes in flight per stream. */
export function createRemoteDriver(
  dispatcher: Dispatching,
  clock: ClientClock,
  streamCreditBytes: number,
): Driver {
  const pauses = new Pauses(clock.timers);
  let shared = new ByteWriter(SHARED_BYTES);

  /** Encodes at the time of the call, so that later changes by the caller have no effect. */
  function encode(write: (out: ByteWriter) => void): Uint8Array {
    const out = shared;
    const start = out.length;
    try {
      write(out);
      return out.bytes.subarray(start, out.length);
    } finally {
      if (out.length > SHARED_BYTES - 512) shared = new ByteWriter(SHARED_BYTES);
    }
  }

  function readBody(query: DriverQuery, stream: boolean): ReadBody {
    const { sql, params } = query;
    return {
      query: queryHeader(query, stream),
      statement: encode((out) => writeQueryStatement(out, sql, params)),
    };
  }

  function json<T>(
    method: StreamMethod,
    argument: object,
    repeatable: boolean,
    limits: CallLimits,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      function done(error: QuorliteError | null, value: unknown): void {
        if (error) reject(error);
        else resolve(value as T);
      }
      const call = new JsonCall(method, JSON.stringify(argument), repeatable, done);
      // It accompanies a subscription, which is no reason to follow the leader.
      call.listens = method === 'database';
      if (method === 'backup' && (argument as VerifyRequest).key) call.hasPrivateKey = true;
      dispatcher.submit(call, limits);
    });
  }

  async function* exportChunks(
    freshness: Freshness,
    limits: CallLimits,
    form: ExportForm,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    let position: ExportPosition | undefined;
    for (;;) {
      const call = new ExportCall({ ...form, ...freshness }, streamCreditBytes, position);
      dispatcher.submit(call, limits);
      try {
        for (let chunk = await call.next(); chunk; chunk = await call.next()) yield chunk;
        return;
      } catch (thrown) {
        const error = thrown as QuorliteError;
        if (!call.started && position) throw notResumed(error);
        position = call.position;
        if (!position || error.code !== 'LEADER_CHANGED') throw error;
      } finally {
        dispatcher.abandon(call);
      }
    }
  }

  return {
    write(operation, limits, done) {
      let body: Uint8Array;
      try {
        body = encode(operation);
      } catch (error) {
        done({ ok: false, index: 0, error: asQuorliteError(error, 'not-applied') });
        return;
      }
      dispatcher.submit(new WriteCall(body, body[0] !== STEP_CODE, done), limits);
    },
    query(query, limits, done) {
      const call = new ReadCall(readBody(query, false), done);
      call.listens = query.listens === true;
      call.onReplaced = query.onReplaced;
      if (call.listens && !query.hasDeadline) call.transferMs = POLL_MARGIN_MS;
      dispatcher.submit(call, limits);
    },
    async stream(query, limits) {
      const call = new RowsCall(readBody(query, true), streamCreditBytes);
      dispatcher.submit(call, limits);
      await call.opening;
      const stream: DriverStream = {
        columns: call.columns,
        next: () => call.next(),
        close: () => dispatcher.abandon(call),
      };
      return stream;
    },
    export: exportChunks,
    findDatabase: (limits) => json('database', {}, true, limits),
    findMigration: (migration, limits) => json('migration', { migration }, true, limits),
    rights: async (limits) =>
      (await json<Grant | null>('whoami', {}, true, limits))?.rights ?? null,
    grant: (limits) => json<Grant | null>('whoami', {}, true, limits),
    ready: (limits) => json<void>('ready', {}, true, limits).then(() => undefined),
    status: (limits) => json<ClusterStatus>('status', {}, true, limits),
    settings: (limits) => json<{ [name: string]: number }>('settings', { all: true }, true, limits),
    metrics: (limits) => json<Metric[]>('metrics', {}, true, limits),
    admin: (request, limits) => json<ClusterStatus>('admin', request, false, limits),
    statements: (request, limits) => json('statements', request, !request.cancel, limits),
    backup: (request, limits) =>
      json('backup', request, /^(create|flush|list|read)$/.test(request.op), limits),
    snapshot: (limits) => json<{ index: number }>('snapshot', {}, true, limits),
    pause: (ms, signal) => pauses.pause(ms, signal),
    monotonicMs: () => clock.monotonicMs(),
    random: () => randomFraction(clock.entropy),
    close() {
      pauses.close();
      return dispatcher.close();
    },
  };
}

export function queryHeader(query: DriverQuery, stream: boolean): ReadBody['query'] {
  const { call, consistency, minIndex = 0, isUnlimited } = query;
  return {
    stream,
    tables: false,
    call,
    isUnlimited,
    consistency,
    minIndex,
    maxRows: 0,
    maxBytes: 0,
    credit: 0,
    timeoutMs: 0,
    history: '',
  };
}

/** An export whose node or snapshot is gone fails like any other stream that has lost its connection. */
function notResumed(error: QuorliteError): QuorliteError {
  const isGone = EXPORT_GONE.includes(error.code);
  return isGone ? connectionLost(error, 'not-applied') : error;
}

/** The pauses of one client. Closing it rejects them, so that no timer outlives it. */
export class Pauses {
  readonly #timers: ClientClock['timers'];
  readonly #pending = new Set<(error: QuorliteError) => void>();
  #isClosed = false;

  constructor(timers: ClientClock['timers']) {
    this.#timers = timers;
  }

  pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted) throw aborted(signal, 'not-applied');
      if (this.#isClosed) throw clientClosed('not-applied');
      const finish = (error?: QuorliteError): void => {
        this.#pending.delete(finish);
        stop?.();
        this.#timers.cancel(timer);
        if (error === undefined) resolve();
        else reject(error);
      };
      const stop = signal && onAbort(signal, () => finish(aborted(signal, 'not-applied')));
      const timer = this.#timers.after(ms, () => finish());
      this.#pending.add(finish);
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const finish of this.#pending) finish(clientClosed('not-applied'));
  }
}
