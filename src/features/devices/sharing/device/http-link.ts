/** The `SyncLink` over HTTP: tokens, the choice of a node, and waiting for the signals of a Durable Object. */
import { asClientError } from '../../../../client/local-error.ts';
import { HttpNodes } from '../../../../client/remote/http/nodes.ts';
import type { ClientClock, SyncNetwork } from '../../../../client/remote/runtime.ts';
import { type IssuedToken, TokenSource } from '../../../../client/remote/token-source.ts';
import type { LinkStatus } from '../../../../flow/contract.ts';
import type { Callback } from '../../../../node/contract.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { SLOWEST_BYTES_PER_MS, UPLOAD_BYTES } from '../../../../util/slow-transfer.ts';
import type { TokenFunction } from '../../../../wire/access/token-format.ts';
import { ByteReader } from '../../../../wire/bytes.ts';
import { readPartHead } from '../wire/pull.ts';
import { SIGNAL_PATH, SIGNAL_PROTOCOL } from '../wire/signal.ts';
import { type SyncRequest, sendRequest, urlAt } from './http-link-request.ts';
import { Signals, type TextSocket } from './http-link-signals.ts';
import type { SyncLink } from './link.ts';

/** The longest that a server holds an empty pull. */
const HOLD_MS = 25_000;
/** The time allowed for sending a large body doubles after each timeout, up to this factor. */
const MAX_PATIENCE = 16;

export const WEB_NETWORK: SyncNetwork = {
  fetch: (url, init) => fetch(url, init),
  openSocket: (url, protocols) => new WebSocket(url, protocols),
};

export interface HttpLinkOptions {
  readonly urls: readonly string[];
  readonly token: string | TokenFunction | null | undefined;
  /** The subject of the tokens, if it is known before the first one. */
  readonly user?: string | undefined;
  readonly clock: ClientClock;
  readonly network: SyncNetwork;
}

type Call = Omit<SyncRequest, 'fetch' | 'clock' | 'nodes' | 'token' | 'sendMs'>;

export function createHttpLink(options: HttpLinkOptions): SyncLink {
  return new HttpLink(options);
}

class HttpLink implements SyncLink {
  status: LinkStatus | null = null;
  readonly #options: HttpLinkOptions;
  /** It is never watched: renewing the token of an idle device could wake its Durable Object. */
  readonly #tokens: TokenSource | null;
  readonly #calls = new Set<AbortController>();
  readonly #nodes: HttpNodes;
  #patience = 1;
  /** Set if the last successful pull came from a node that sends signals. */
  #object: { readonly base: string; readonly signals: Signals } | null = null;
  #isClosed = false;

  constructor(options: HttpLinkOptions) {
    const { token, clock } = options;
    const getToken = typeof token === 'string' ? () => token : token;
    this.#options = options;
    this.#nodes = new HttpNodes(options.urls, clock);
    this.#tokens = getToken ? new TokenSource(getToken, clock) : null;
    if (this.#tokens) this.#tokens.user = options.user ?? null;
  }

  get subject(): string | null {
    return this.#tokens?.user ?? null;
  }

  get hasOtherUser(): boolean | undefined {
    return this.#tokens?.hasOtherUser;
  }

  pull(body: Uint8Array, waits: boolean, done: Callback<Uint8Array>): () => void {
    let base = this.#nodes.next();
    if (this.#object?.base !== base) this.#closeSignals();
    const signals = this.#object?.signals;
    let covered = signals?.covered ?? 0;
    let sendsSignals = false;
    const run = async (signal: AbortSignal): Promise<Uint8Array> => {
      // The later parts of a response come from the snapshot of the first, so they cover no newer signal.
      if (signals && readPartHead(new ByteReader(body)).part === 0) {
        if (waits) await signals.next();
        covered = signals.count;
      }
      const measure = this.#measure();
      return this.#send({
        path: '/v1/sync/pull',
        body,
        holdMs: waits && !signals ? HOLD_MS : 0,
        signal,
        receiving(bytes, headers, from) {
          base = from;
          sendsSignals = headers.get('quorlite-sync') === 'signal';
          measure(bytes, Number(headers.get('content-length')));
        },
      });
    };
    this.#endTransfer();
    return this.#start(run, (error, response) => {
      this.#endTransfer();
      const hasSignals = error === null && sendsSignals;
      // A repetition may have reached another node.
      if (!hasSignals || this.#object?.base !== base) this.#closeSignals();
      else this.#object.signals.covered = covered;
      if (hasSignals) this.#object ??= { base, signals: this.#signalsOf(base) };
      done(error, response);
    });
  }

  upload(body: Uint8Array, done: Callback<Uint8Array>): () => void {
    const call = { path: '/v1/sync/upload', body, holdMs: 0 };
    return this.#start((signal) => this.#send({ ...call, signal }), done);
  }

  wake(): void {
    this.#tokens?.wake();
    this.#object?.signals.wake();
  }

  close(): void {
    this.#isClosed = true;
    for (const call of this.#calls) call.abort();
    this.#calls.clear();
    this.#closeSignals();
  }

  #start(
    run: (signal: AbortSignal) => Promise<Uint8Array>,
    done: Callback<Uint8Array>,
  ): () => void {
    if (this.#isClosed) return () => {};
    const call = new AbortController();
    const finish: Callback<Uint8Array> = (error, response) => {
      if (this.#calls.delete(call)) done(error, response);
    };
    this.#calls.add(call);
    run(call.signal).then(
      (response) => finish(null, response),
      (error) => finish(asClientError(error, 'unknown'), null),
    );
    return () => {
      this.#calls.delete(call);
      call.abort();
    };
  }

  async #send(call: Call): Promise<Uint8Array> {
    const { network, clock, token: given } = this.#options;
    const { body, signal } = call;
    // A fixed token passes through the source once, which checks its subject.
    const token = typeof given === 'function' ? this.#tokens! : (await this.#token(signal))?.token;
    const sendMs = (this.#patience * body.length) / SLOWEST_BYTES_PER_MS;
    const { fetch } = network;
    try {
      return await sendRequest({ ...call, fetch, clock, nodes: this.#nodes, sendMs, token });
    } catch (error) {
      if ((error as QuorliteError).code === 'TIMEOUT' && body.length > UPLOAD_BYTES)
        this.#patience = Math.min(2 * this.#patience, MAX_PATIENCE);
      throw error;
    }
  }

  #token(signal: AbortSignal): Promise<IssuedToken | null> {
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      if (this.#tokens === null) return resolve(null);
      const cancel = this.#tokens.get((result) =>
        result instanceof QuorliteError ? reject(result) : resolve(result),
      );
      signal.addEventListener('abort', cancel);
    });
  }

  #signalsOf(base: string): Signals {
    const { clock, network } = this.#options;
    return new Signals(clock, async (signal) => {
      const protocols = [SIGNAL_PROTOCOL, (await this.#token(signal))!.token];
      return (await network.openSocket(socketUrl(base), protocols, signal)) as TextSocket;
    });
  }

  #closeSignals(): void {
    this.#object?.signals.close();
    this.#object = null;
  }

  /** Returns a function that records the progress of the pull that starts now. */
  #measure(): (receivedBytes: number, expectedBytes: number) => void {
    const { clock } = this.#options;
    const sentAt = clock.monotonicMs();
    let respondedAt: number | undefined;
    return (receivedBytes, expectedBytes) => {
      const now = clock.monotonicMs();
      respondedAt ??= now;
      const { rttMs = Infinity, bytesPerSecond = null, progressAt = -Infinity } = this.status ?? {};
      const isBulk = receivedBytes > UPLOAD_BYTES && now > respondedAt;
      this.status = {
        rttMs: Math.min(rttMs, respondedAt - sentAt),
        bytesPerSecond: isBulk ? (1000 * receivedBytes) / (now - respondedAt) : bytesPerSecond,
        progressAt: isBulk ? now : progressAt,
        receivedBytes,
        // The header of a compressed response has a smaller length.
        expectedBytes: expectedBytes >= receivedBytes ? expectedBytes : 0,
      };
    };
  }

  #endTransfer(): void {
    this.status &&= { ...this.status, receivedBytes: 0, expectedBytes: 0 };
  }
}

function socketUrl(base: string): string {
  return urlAt(base.replace(/^http/, 'ws'), SIGNAL_PATH);
}
