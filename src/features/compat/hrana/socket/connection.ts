/**
 * A Hrana WebSocket connection. It is closed on a missing hello, an invalid token, a malformed
 * message, pending requests or responses beyond its shares, or `SOCKET_IDLE_MS` of inactivity.
 */

import type { Caller } from '../../../../api/access/contract.ts';
import { thrownBy } from '../../../../api/access/guard/guard.ts';
import { payerOf, SocketClaim } from '../../../../api/access/pools.ts';
import type { ApiContext, Call, OpenResource } from '../../../../api/context.ts';
import { resolveName, selectedName } from '../../../../api/database-name.ts';
import type { HranaOffer } from '../../../../api/hrana-offer.ts';
import type { ApiRequest } from '../../../../api/http-types.ts';
import { bodyOf, type JsonText, joined } from '../../../../api/json/streaming.ts';
import { apiOf } from '../../../../api/serve-route.ts';
import { runInSlices, TimeSlice } from '../../../../api/time-slice.ts';
import type { ReadClient } from '../../../../node/contract.ts';
import { Claim, type Payer, type SharedPool } from '../../../../node/pools.ts';
import type { Link, LinkEvents } from '../../../../platform/links.ts';
import { NODE_STOPPING } from '../../../../transport/contract.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../../../../util/error.ts';
import { Fifo } from '../../../../util/fifo.ts';
import { ByteWriter } from '../../../../wire/bytes.ts';
import { type DatabaseId, MAIN, MAIN_ID } from '../../../../wire/databases.ts';
import { keyRefusal } from '../encryption-key.ts';
import { errorJson } from '../errors.ts';
import { Executor } from '../executor.ts';
import { MAX_HELLO_BYTES, SOCKET_IDLE_MS } from '../limits.ts';
import {
  type Fields,
  fieldsOf,
  has,
  idIn,
  parseMessage,
  textIn,
  unknownType,
} from '../requests.ts';
import { Streams, type Task } from './streams.ts';

/** Accounted overhead of each pending message. */
const MESSAGE_BYTES = 512;
/** Estimated memory of a short request that waits for its stream. */
const REQUEST_BYTES = 4096;
/** Polling interval while waiting for responses to drain. */
const DRAIN_MS = 20;

/** Owns what connections hold before their hello is accepted. */
const ANONYMOUS: Payer = { owner: 'anonymous', database: MAIN };

const encoder = new TextEncoder();

export function accept(api: ApiContext, link: Link, offer: HranaOffer): LinkEvents {
  return new Connection(api, link, offer);
}

class Connection implements LinkEvents, OpenResource {
  readonly #api: ApiContext;
  readonly #link: Link;
  readonly #offer: HranaOffer;
  readonly #streams: Streams;
  readonly #calls: SocketCalls;
  readonly #inbox = new Fifo<Uint8Array>();
  #caller: Caller | null = null;
  #database: DatabaseId = MAIN_ID;
  /** Null until the first hello is accepted. It stays with that token. */
  #claim: SocketClaim | null = null;
  #unwatch = (): void => {};
  #disconnect = (): void => {};
  #timer: ReturnType<typeof setTimeout>;
  /** Size of the messages that have no response yet. */
  #pendingBytes = 0;
  /** Size of the messages in `#inbox`. */
  #queuedBytes = 0;
  #wasActive = false;
  #isReading = false;
  #isDraining = false;
  #isClosed = false;

  constructor(api: ApiContext, link: Link, offer: HranaOffer) {
    this.#api = api;
    this.#link = link;
    this.#offer = offer;
    this.#streams = new Streams(offer.protocol === 'hrana3' ? 3 : 2, (bytes) =>
      this.#claim?.set(api.gate.pools.hranaState, bytes),
    );
    this.#calls = new SocketCalls(api, link);
    this.#timer = setTimeout(
      () => this.#close('timed out waiting for hello'),
      api.limits.headersMs,
    );
    link.limitIncoming?.(MAX_HELLO_BYTES);
    api.resources.add(this);
  }

  get isBusy(): boolean {
    return this.#pendingBytes > 0 || this.#streams.areInUse;
  }

  opened(): void {}

  receiving(bytes: number): void {
    this.#charge(this.#api.gate.pools.uploads, bytes);
  }

  message(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    // Requests may follow the hello immediately. An invalid hello closes the connection.
    if (this.#caller === null) this.#link.limitIncoming?.(null);
    this.#wasActive = true;
    if (this.#pendingBytes > this.#api.limits.maxPendingBytes) {
      this.#close('too many pending requests (limits.maxPendingBytes)');
      return;
    }
    this.#pendingBytes += bytes.length + MESSAGE_BYTES;
    this.#queuedBytes += bytes.length + MESSAGE_BYTES;
    this.#charge(this.#api.gate.pools.requests, this.#queuedBytes);
    if (this.#isClosed) return;
    this.#inbox.push(bytes);
    if (!this.#isReading)
      this.#readAll().catch((error) => this.#close(asQuorliteError(error).message));
  }

  closed(): void {
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#unwatch();
    this.#disconnect();
    this.#streams.close();
    this.#calls.hangUp();
    this.#inbox.takeAll();
    this.#claim?.close();
    this.#api.resources.delete(this);
  }

  async drain(): Promise<void> {
    this.#isDraining = true;
    const { limits, monotonicMs } = this.#api;
    const until = monotonicMs() + limits.shutdownMs / 2;
    await this.#while(() => this.#pendingBytes > 0 && monotonicMs() < until);
    this.#close(NODE_STOPPING);
  }

  async #readAll(): Promise<void> {
    this.#isReading = true;
    const slice = new TimeSlice(this.#api);
    while (this.#inbox.length > 0 && !this.#isClosed) {
      await this.#handle(this.#inbox.shift()!);
      if (slice.isOver) await slice.next();
    }
    this.#isReading = false;
  }

  async #handle(bytes: Uint8Array): Promise<void> {
    const { requests } = this.#api.gate.pools;
    // The message's own claim takes over from the connection's, and lasts until the response.
    const claim = new Claim(this.#claim ?? ANONYMOUS);
    this.#queuedBytes -= bytes.length + MESSAGE_BYTES;
    this.#claim?.force(requests, this.#queuedBytes);
    try {
      claim.set(requests, bytes.length + REQUEST_BYTES);
      const message = await parseMessage(this.#api, claim, bytes);
      const type = textIn(message, 'type');
      if (type === 'request') return await this.#request(message, bytes.length, claim);
      if (type !== 'hello') throw unknownType('message', type);
      await this.#hello(message, bytes.length);
      claim.close();
    } catch (error) {
      claim.close();
      throw error;
    }
  }

  /** A later hello replaces the token for subsequent requests. */
  async #hello(message: Fields, bytes: number): Promise<void> {
    try {
      const caller = await this.#api.gate.admit(
        has(message, 'jwt') ? textIn(message, 'jwt') : null,
      );
      if (this.#offer.hasKey) throw keyRefusal();
      this.#database = await this.#findDatabase(caller);
      if (this.#isClosed) return;
      this.#unwatch();
      this.#disconnect();
      this.#disconnect = caller.connect(this.#name);
      this.#caller = caller;
      this.#claim ??= new SocketClaim(
        payerOf(caller, this.#name),
        this.#api.gate.pools,
        this.#link,
      );
      this.#closeWhenIdle();
      this.#unwatch = caller.onEnd((error) => this.#close(error.message));
      await this.#send('{"type":"hello_ok"}', bytes);
    } catch (thrown) {
      const error = asQuorliteError(thrown, 'not-applied');
      this.#api.monitor.endpoint('hrana').meter.refused(error);
      await this.#send(`{"type":"hello_error","error":${errorJson(error)}}`, bytes);
      throw error;
    }
  }

  get #name(): string | undefined {
    return selectedName(this.#offer.named, this.#offer.namespace);
  }

  #findDatabase({ service }: Caller): Promise<DatabaseId> {
    return resolveName(service, this.#name, this.#api.limits.requestTimeoutMs);
  }

  /** Resolves when the request is queued. */
  async #request(message: Fields, bytes: number, claim: Claim): Promise<void> {
    if (this.#caller === null) throw badRequest('the first message must be hello');
    const id = idIn(message, 'request_id');
    if (this.#database !== MAIN_ID) {
      // The connection follows the name. While no database has it, statements fail with the old id.
      this.#database = await this.#findDatabase(this.#caller).catch(() => this.#database);
      if (this.#isClosed) return claim.close();
    }
    const executor = new Executor(
      this.#calls.open(this.#caller, this.#database, this.#name, claim, bytes),
    );
    let task: Task;
    try {
      if (this.#isDraining) throw new QuorliteError('SHUTTING_DOWN', 'the node is shutting down');
      task = await runInSlices(
        this.#streams.read(executor, fieldsOf(message['request'], 'request')),
        executor.slice,
      );
    } catch (error) {
      task = { queue: null, run: () => Promise.reject(error) };
    }
    const responded = this.#respond(executor, task, id)
      .then((text) => this.#send(text, bytes))
      .finally(() => task.keepsClaim || claim.close());
    if (task.queue !== null) task.queue.last = responded;
  }

  async #respond(executor: Executor, { queue, run }: Task, id: number): Promise<JsonText> {
    try {
      if (queue?.last) await queue.last;
      if (this.#isFull()) await this.#while(() => this.#isFull());
      return joined(`{"type":"response_ok","request_id":${id},"response":`, await run(), '}');
    } catch (error) {
      return `{"type":"response_error","request_id":${id},"error":${errorJson(executor.explain(error))}}`;
    }
  }

  /** `bytes` is the size of the request message. */
  async #send(text: JsonText, bytes: number): Promise<void> {
    const body = bodyOf(text, this.#api);
    this.#link.send(typeof body === 'string' ? encoder.encode(body) : await concatenate(body));
    this.#pendingBytes -= bytes + MESSAGE_BYTES;

    if (this.#claim?.holdBacklog() === false)
      this.#close('the client is not reading its responses');
  }

  /** Closes the connection if `bytes` do not fit, because the request that needs them is not known yet. */
  #charge(pool: SharedPool, bytes: number): void {
    const refusal = thrownBy(() => this.#claim?.set(pool, bytes));
    if (refusal !== null) this.#close(refusal.message);
  }

  #isFull(): boolean {
    return this.#link.bufferedBytes > this.#api.limits.maxClientBufferBytes;
  }

  async #while(holds: () => boolean): Promise<void> {
    while (!this.#isClosed && holds())
      await new Promise((resolve) => setTimeout(resolve, DRAIN_MS));
  }

  #closeWhenIdle(): void {
    clearTimeout(this.#timer);
    this.#wasActive = false;
    this.#timer = setTimeout(() => {
      if (this.#wasActive || (this.#pendingBytes > 0 && !this.#isFull())) this.#closeWhenIdle();
      else this.#close('the connection was idle');
    }, SOCKET_IDLE_MS);
  }

  #close(reason: string): void {
    this.#link.close(reason);
    this.closed();
  }
}

async function concatenate(body: ReadableStream<Uint8Array>): Promise<Uint8Array> {
  const out = new ByteWriter(64 * 1024);
  const reader = body.getReader();
  for (let next = await reader.read(); !next.done; next = await reader.read()) out.raw(next.value);
  return out.view();
}

/**
 * Presents WebSocket messages as HTTP calls, so that both transports share the read and write
 * paths.
 */
class SocketCalls {
  readonly #api: ApiContext;
  readonly #client: ReadClient;
  readonly #gone = new AbortController();
  readonly #listeners = new Set<() => void>();

  constructor(api: ApiContext, client: ReadClient) {
    this.#api = api;
    this.#client = client;
  }

  open(
    caller: Caller,
    id: DatabaseId,
    database: string | undefined,
    claim: Claim,
    bytes: number,
  ): Call {
    const request: ApiRequest = {
      method: 'GET',
      url: '',
      body: null,
      arrayBuffer: async () => new ArrayBuffer(0),
      headers: {
        get: (name) => (name === 'content-length' ? String(bytes) : null),
        has: (name) => name === 'content-length',
      },
      signal: this.#gone.signal,
      onHangUp: this.#onHangUp,
    };
    const api = apiOf(this.#api, caller, this.#api.monitor.endpoint('hrana'), null, id);
    return {
      api,
      request,
      caller,
      database,
      claim,
      body: undefined,
      path: {},
      query: null,
      client: this.#client,
      outcome: 'not-applied',
    };
  }

  /** Cancels all calls. */
  hangUp(): void {
    this.#gone.abort();
    for (const listener of this.#listeners) listener();
  }

  readonly #onHangUp = (listener: () => void): (() => void) => {
    if (this.#gone.signal.aborted) listener();
    else this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };
}
