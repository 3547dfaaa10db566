/**
 * An observer's client for the requests that it forwards to the cluster: writes, linearizable reads
 * and admin calls.
 */
import type { CallLimits } from '../client/driver.ts';
import {
  type Call,
  type CallProgress,
  JsonCall,
  type ReadBody,
  ReadCall,
  type SawIndex,
  type SendContext,
  WriteCall,
} from '../client/remote/calls.ts';
import { Dispatcher, type DispatcherOptions } from '../client/remote/dispatcher.ts';
import { RowsCall } from '../client/remote/stream-calls.ts';
import type { LinkStatus } from '../flow/contract.ts';
import type {
  Callback,
  ClientSession,
  QueryRequest,
  QueryResult,
  QueryStream,
  WriteRequest,
} from '../node/contract.ts';
import { copyOperation, operationBytes } from '../node/writes/encode-command.ts';
import { sessionLostInDoubt } from '../node/writes/write-errors.ts';
import { deadlineOf } from '../util/deadline.ts';
import { asQuorliteError, QuorliteError } from '../util/error.ts';
import { ByteReader } from '../wire/bytes.ts';
import type { LogIndex } from '../wire/entry.ts';
import { Op, STEP_CODE } from '../wire/operation.ts';
import type { CommandOutcome } from '../wire/result.ts';
import {
  type StreamMethod,
  writePredecessor,
  writeQueryStatement,
  writeWriteHeader,
} from '../wire/stream/requests.ts';
import type { FrameWriter } from '../wire/stream/stream.ts';
import { UPLOAD_HEAD } from '../wire/upload.ts';
import type { SqlValue } from '../wire/value.ts';

/**
 * A forwarded write. If the client has a session, its own sequence number makes the write
 * exactly-once. A failure retains its log index, which shows clients that the outcome is final.
 */
class ForwardedWrite extends WriteCall {
  readonly #bytes: Uint8Array;
  readonly #client: ClientSession | undefined;
  #index: LogIndex = 0;

  constructor(
    bytes: Uint8Array,
    client: ClientSession | undefined,
    done: (outcome: CommandOutcome) => void,
  ) {
    super(bytes, !client && needsSession(bytes), (outcome) =>
      done(
        outcome.ok ? outcome : { ok: false, index: this.#index, error: forClients(outcome.error) },
      ),
    );
    this.#bytes = bytes;
    this.#client = client;
  }

  override send(frames: FrameWriter, context: SendContext): void {
    this.#index = 0;
    if (!this.#client) {
      super.send(frames, context);
      return;
    }
    const { id, sequence, acknowledged, order } = this.#client;
    writeWriteHeader(frames.out, id, sequence, acknowledged, context.timeoutMs, context.trace);
    // Only a member can skip writes, so this is the predecessor that the client has named.
    if (order) writePredecessor(frames.out, order.skipped.at(-1) ?? order.predecessor);
    frames.out.raw(this.#bytes);
  }

  override answer(type: number, input: ByteReader, end: number, saw: SawIndex): CallProgress {
    return super.answer(type, input, end, (index) => saw((this.#index = index)));
  }
}

/**
 * The cluster deduplicates and orders the uploads of an epoch in `quorlite_uploads`, so a device that never closes leaves
 * no session. Throws `BAD_REQUEST`.
 */
function needsSession(operation: Uint8Array): boolean {
  if (operation[0] !== Op.upload) return operation[0] !== STEP_CODE;
  return UPLOAD_HEAD.read(new ByteReader(operation, 1)).epoch === '';
}

/** Follows the leader, and has its own session for writes that arrive without one. */
export class ClusterClient {
  readonly #dispatcher: Dispatcher;
  readonly #streamBytes: number;
  /** A device has one upload in flight at a time. */
  #upload: Call | null = null;

  constructor(options: DispatcherOptions) {
    this.#dispatcher = new Dispatcher(options);
    this.#streamBytes = options.limits.streamCreditBytes;
  }

  /** Returns a function that stops waiting for the outcome. */
  write(request: WriteRequest, done: (outcome: CommandOutcome) => void): () => void {
    const { operation, session, key } = request;
    let call: ForwardedWrite;
    try {
      if (key !== undefined) throw keysUnsupported();
      const bytes = copyOperation(operation);
      call = new ForwardedWrite(bytes, session, (outcome) => {
        if (this.#upload === call) this.#upload = null;
        done(outcome);
      });
      if (bytes[0] === Op.upload) this.#upload = call;
    } catch (error) {
      done({ ok: false, index: 0, error: asQuorliteError(error, 'not-applied') });
      return () => {};
    }
    return this.#submit(call, request);
  }

  query(request: QueryRequest, done: Callback<QueryResult>): () => void {
    try {
      const call = new ReadCall(readBody(request, false), translated(done));
      return this.#submit(call, request);
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
      return () => {};
    }
  }

  stream(request: QueryRequest, done: Callback<QueryStream>): () => void {
    let call: RowsCall;
    try {
      call = new RowsCall(readBody(request, true), this.#streamBytes);
    } catch (error) {
      done(asQuorliteError(error, 'not-applied'), null);
      return () => {};
    }
    const stop = this.#submit(call, request);
    call.opening.then(
      () => done(null, rowsOf(call, stop)),
      (error: unknown) => done(forClients(asQuorliteError(error, 'not-applied')), null),
    );
    return stop;
  }

  call(
    method: StreamMethod,
    argument: object,
    timeoutMs: number,
    done: Callback<unknown>,
  ): () => void {
    const repeatable = method !== 'admin' && !('cancel' in argument);
    const call = new JsonCall(method, JSON.stringify(argument), repeatable, translated(done));
    return this.#submit(call, { timeoutMs });
  }

  #submit(call: Call, limits: Omit<CallLimits, 'signal'>): () => void {
    const controller = new AbortController();
    this.#dispatcher.submit(call, {
      signal: controller.signal,
      ...deadlineOf(limits),
      trace: limits.trace,
    });
    return () => controller.abort();
  }

  /** Whether the cluster has just reported that a forwarded request waits for a long write. */
  get hasLongWrite(): boolean {
    return this.#dispatcher.hasLongWrite;
  }

  /** The latest error that has delayed the upload in flight. */
  get uploadProblem(): QuorliteError | null {
    return this.#upload && this.#dispatcher.problemOf(this.#upload);
  }

  get link(): LinkStatus | null {
    return this.#dispatcher.link;
  }

  close(): Promise<void> {
    return this.#dispatcher.close();
  }
}

/**
 * An authentication failure concerns the observer's token. Its client was already authenticated
 * locally.
 */
function forClients(error: QuorliteError): QuorliteError {
  // A third-party client may ignore the outcome of this code, and repeat the write in a new session.
  if (error.code === 'SESSION_EXPIRED' && error.outcome === 'unknown') return sessionLostInDoubt();
  if (error.code !== 'UNAUTHENTICATED') return error;
  return new QuorliteError('NOT_READY', `the cluster rejected this observer: ${error.message}`, {
    hint: 'start the observer with a valid token for the cluster',
    outcome: error.outcome,
    retryable: error.retryable,
  });
}

function translated<T>(done: Callback<T>): Callback<T> {
  return (error, value) =>
    error === null ? done(null, value as T) : done(forClients(error), null);
}

function keysUnsupported(): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', 'observers do not support idempotency keys', {
    hint: 'send requests with an idempotency key to a cluster member',
  });
}

function readBody(request: QueryRequest, stream: boolean): ReadBody {
  const { sql, call, params, consistency, minIndex = 0, maxRows, maxBytes } = request;
  const statement = operationBytes((out) => writeQueryStatement(out, sql, params));
  const query = {
    stream,
    tables: request.tables === true,
    call,
    consistency,
    minIndex,
    maxRows: finite(maxRows),
    maxBytes: finite(maxBytes),
    credit: 0,
    timeoutMs: 0,
    history: '',
  };
  return { query, statement };
}

/** 0 means the node's limit. */
function finite(limit: number | undefined): number {
  return limit !== undefined && Number.isSafeInteger(limit) ? limit : 0;
}

function rowsOf(call: RowsCall, stop: () => void): QueryStream {
  let rows: SqlValue[][] = [];
  return {
    columns: call.columns,
    index: call.index,
    next(maxRows, callback) {
      if (rows.length > 0) {
        callback(null, rows.splice(0, maxRows), false);
        return;
      }
      call.next().then(
        (portion) => {
          rows = portion ?? [];
          callback(null, rows.splice(0, maxRows), portion === null);
        },
        (error: unknown) => callback(asQuorliteError(error, 'not-applied'), [], true),
      );
    },
    close: stop,
  };
}
