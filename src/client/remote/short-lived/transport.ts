/**
 * Chooses how each call of a short-lived client travels: as a single request, or over a connection. The first call that needs
 * the connection opens it, and all later calls use it. Until then, an idle client holds no timer, and no node knows of it.
 */
import { startCountdown } from '../../../util/deadline.ts';
import { asQuorliteError, type QuorliteError } from '../../../util/error.ts';
import type { ByteWriter } from '../../../wire/bytes.ts';
import { CACHED } from '../../../wire/live.ts';
import type { MigrationRef } from '../../../wire/required-migration.ts';
import { SHORT_KEY_RETRY_MS } from '../../../wire/short-key.ts';
import { type StreamMethod, writeQueryStatement } from '../../../wire/stream/requests.ts';
import { isSingleWrite } from '../../../wire/stream/single-call.ts';
import { STREAM_PATH } from '../../../wire/stream/stream.ts';
import { mapParams } from '../../../wire/value.ts';
import { clientClosed } from '../../abort.ts';
import type { CallLimits, Driver, DriverQuery, WriteOutcome } from '../../driver.ts';
import { asClientError } from '../../local-error.ts';
import { JsonCall, ReadCall, WriteCall } from '../calls.ts';
import { queryHeader } from '../driver.ts';
import type { QueuedWrite } from '../http/write-queue.ts';
import type { RemoteLimits } from '../limits.ts';
import { openDispatcher } from '../open-dispatcher.ts';
import type { ClientState } from '../per-request/client-state.ts';
import { type ConnectTarget, targetDriver } from '../remote-client.ts';
import { needsMigration } from '../required-migration.ts';
import { timedOut } from '../retry-policy.ts';
import type { ClientClock } from '../runtime.ts';
import { TokenSource } from '../token-source.ts';
import { WaitingCalls } from '../waiting-calls.ts';
import { type Encodings, encodeInFormats, inFormats, readFormats } from './formats.ts';
import { type RequestOwner, type SingleCallPlan, SingleRequest } from './single-request.ts';

/** With more pending calls, a connection needs fewer requests, because it batches them. */
const MAX_PENDING_CALLS = 4;
/** A connection extends the timeout of a larger call while it is uploaded. */
const MAX_CALL_BYTES = 256 * 1024;
/** The module reads that never wait for a change. */
const SIMPLE_READS = /\.(get|keys|list|groups)$/;

export class ShortLivedTransport implements RequestOwner {
  readonly url: string;
  readonly fetch: typeof fetch;
  readonly clock: ClientClock;
  readonly timeZone: string | undefined;
  readonly limits: RemoteLimits;
  readonly token: string | TokenSource | undefined;
  readonly requests: Set<SingleRequest> = new Set();
  readonly state: ClientState;
  readonly #target: ConnectTarget;
  readonly #migration: MigrationRef | undefined;
  readonly #queued: QueuedWrite | undefined;
  #connection: Driver | null = null;
  /** Only a session orders writes, so they wait while an earlier one is outside it. */
  #heldWrites: WaitingCalls | null = null;
  #isWriting = false;
  #isReleasing = false;
  #isClosed = false;

  constructor(
    target: ConnectTarget,
    send: typeof fetch,
    clock: ClientClock,
    state: ClientState,
    queued?: QueuedWrite,
  ) {
    const { token, migration } = target.options;
    this.url = target.urls[0] + STREAM_PATH;
    this.fetch = send;
    this.clock = clock;
    this.timeZone = target.options.runtime?.timeZone;
    this.limits = target.limits;
    this.token = typeof token === 'function' ? state.tokensOn(clock)! : (token ?? undefined);
    this.state = state;
    this.#target = target;
    this.#migration = migration;
    this.#queued = queued;
  }

  /** It is opened on first use. After `close`, it refuses every call. */
  get connection(): Driver {
    if (this.#connection !== null) return this.#connection;
    const credentials = this.token instanceof TokenSource ? this.token : null;
    const dispatcher = openDispatcher(this.#target, { credentials, seen: this.state });
    this.#connection = targetDriver(this.#target, () => dispatcher);
    if (this.#isClosed) void this.#connection.close();
    return this.#connection;
  }

  saw(index: number, history: string): void {
    this.state.index = Math.max(this.state.index, index);
    this.state.history ||= history;
  }

  sawLongWrite(): void {
    this.#heldWrites?.restartTimeouts();
  }

  write(
    operation: (out: ByteWriter) => void,
    limits: CallLimits,
    done: (outcome: WriteOutcome) => void,
  ): void {
    const fail = (error: QuorliteError): void => done({ ok: false, index: 0, error });
    let encodings: Encodings;
    try {
      encodings = encodeInFormats(operation, this.state.formats);
    } catch (error) {
      fail(asQuorliteError(error, 'not-applied'));
      return;
    }
    const start = (left: CallLimits): void => this.#startWrite(encodings, left, done);
    if (!this.#isWriting && !this.#heldWrites?.size) {
      start(limits);
      return;
    }
    this.#heldWrites ??= new WaitingCalls({
      clock: this.clock,
      limits: this.limits,
      timeoutError: () => timedOut('not-applied', undefined),
    });
    this.#heldWrites.add({ bytes: encodings.bytes[0]!.length, start, fail }, limits);
  }

  #startWrite(
    encodings: Encodings,
    limits: CallLimits,
    done: (outcome: WriteOutcome) => void,
  ): void {
    const finish = (outcome: WriteOutcome): void => {
      done(outcome);
      this.#releaseWrites();
    };
    const fail = (error: QuorliteError): void => finish({ ok: false, index: 0, error });
    const sendInSession = (left: CallLimits): void => {
      const code = encodings.bytes[0]![0]!;
      this.connection.write((out) => out.raw(this.#bytesOf(encodings)), left, done, code);
      this.#releaseWrites();
    };
    const connect = (left: CallLimits): void =>
      this.#withFormats(encodings, true, left, sendInSession, fail);
    const plan: SingleCallPlan = {
      migration: this.#migration,
      queued: this.#queued,
      varying: encodings.varying,
      create: () => new WriteCall(this.#bytesOf(encodings), false, finish),
      useConnection: (left) => {
        // A write in a session cannot name a key as its predecessor.
        const turn = this.#queued?.turn(true);
        if (turn) turn.then(() => connect(left)).catch((error) => fail(asClientError(error)));
        else connect(left);
      },
    };
    const bytes = encodings.bytes[0]!;
    const fits = bytes.length <= MAX_CALL_BYTES && limits.timeoutMs <= SHORT_KEY_RETRY_MS;
    this.#isWriting = true;
    try {
      this.#send(plan, limits, fits && isSingleWrite(bytes[0]!));
    } catch (error) {
      fail(asClientError(error));
    }
  }

  #releaseWrites(): void {
    this.#isWriting = false;
    // A write that enters the session calls this again, and thousands may be waiting.
    if (this.#isReleasing) return;
    this.#isReleasing = true;
    while (!this.#isWriting && this.#heldWrites?.size) this.#heldWrites.startNext();
    this.#isReleasing = false;
  }

  query(query: DriverQuery, limits: CallLimits, done: Parameters<Driver['query']>[2]): void {
    const { sql, params, call, consistency } = query;
    const encodings = encodeInFormats(
      (out) => writeQueryStatement(out, sql, params),
      this.state.formats,
    );
    const fail = (error: QuorliteError): void => done(error, null);
    const sendOnConnection = (left: CallLimits): void => {
      const converted =
        params && mapParams(params, (value) => inFormats(value, this.state.formats ?? 0) ?? value);
      this.connection.query({ ...query, params: converted }, left, done);
    };
    const plan: SingleCallPlan = {
      migration: call && !needsMigration(sql) ? undefined : this.#migration,
      varying: encodings.varying,
      create: () =>
        new ReadCall(
          { query: queryHeader(query, false), statement: this.#bytesOf(encodings) },
          done,
        ),
      useConnection: (left) =>
        this.#withFormats(encodings, consistency === 'linearizable', left, sendOnConnection, fail),
    };
    const isSimple = !query.listens && (!call || sql === CACHED || SIMPLE_READS.test(sql));
    this.#send(plan, limits, isSimple && encodings.bytes[0]!.length <= MAX_CALL_BYTES);
  }

  /** Calls a method that may be repeated. `onConnection` is its equivalent there. */
  call<T>(
    method: StreamMethod,
    argument: object,
    limits: CallLimits,
    onConnection: (limits: CallLimits) => Promise<T>,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const plan: SingleCallPlan = {
        migration: undefined,
        varying: 0,
        create: () =>
          new JsonCall(method, JSON.stringify(argument), true, (error, value) =>
            error ? reject(error) : resolve(value as T),
          ),
        useConnection: (left) => resolve(onConnection(left)),
      };
      this.#send(plan, limits, true);
    });
  }

  #send(plan: SingleCallPlan, limits: CallLimits, isSimple: boolean): void {
    const pending = this.requests.size + (this.#heldWrites?.size ?? 0);
    if (isSimple && pending < MAX_PENDING_CALLS && this.#connection === null && !this.#isClosed)
      new SingleRequest(this, plan, limits).start();
    else plan.useConnection(limits);
  }

  #bytesOf({ bytes, varying }: Encodings): Uint8Array {
    return bytes[(this.state.formats ?? 0) & varying]!;
  }

  /** Calls `send` once the formats that the call needs are known. */
  #withFormats(
    { varying }: Encodings,
    isLinearizable: boolean,
    limits: CallLimits,
    send: (limits: CallLimits) => void,
    fail: (error: QuorliteError) => void,
  ): void {
    if (varying === 0 || this.state.formats !== null) {
      send(limits);
      return;
    }
    const leftMs = startCountdown(limits, () => this.clock.monotonicMs());
    const left = (): CallLimits => ({ ...limits, timeoutMs: leftMs() });
    readFormats(this.connection, isLinearizable, left)
      .then((formats) => {
        this.state.formats ??= formats;
        send(left());
      })
      .catch((error) => fail(asClientError(error)));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#heldWrites?.failAll(clientClosed('not-applied'));
    for (const request of this.requests) request.cancel(clientClosed);
    await this.#connection?.close();
  }
}
