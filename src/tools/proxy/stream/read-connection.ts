/**
 * Offloads the reads of a WebSocket to a second node. The proxy does not know the token: the client
 * responds to that node's challenge itself. A read that the second node rejects, or that is lost
 * before its first response, goes to the client's first node.
 */

import { ClientHandshake } from '../../../client/remote/handshake.ts';
import { TRANSIENT_ERRORS } from '../../../client/remote/retry-policy.ts';
import type { LinkStatus } from '../../../flow/contract.ts';
import { type ErrorCode, QuorliteError } from '../../../util/error.ts';
import { readError } from '../../../wire/result.ts';
import type { FrameBounds } from '../../../wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../../wire/stream/frames.ts';
import { MAX_REQUEST_BUFFER_BYTES } from '../limits.ts';
import type { Upstream } from '../upstream/upstream.ts';
import { asksForProof, errorFrame, filterFrames, frameOf, helloOf, readBody } from './frames.ts';
import { Peer, type PeerEvents, type Upgrade } from './peer.ts';

export interface ReaderOptions {
  readonly client: Peer;
  readonly first: Peer;
  readonly upgrade: Upgrade;
  readonly hello: Uint8Array;
  /**
   * Whether the first node demanded a token. The client would reject a node that differs as an
   * impostor.
   */
  readonly asksForProof: boolean;
  /** `isRefused` means that this node rejected the client's login. */
  ended(isRefused: boolean): void;
}

/**
 * Errors that the first node might not return, because this node may be lagging, broken or of another
 * release.
 */
const RETRY_ON_FIRST_NODE: ReadonlySet<ErrorCode> = new Set([
  ...TRANSIENT_ERRORS,
  'STORAGE_FAILED',
  'BAD_REQUEST',
  'NOT_SUPPORTED',
]);
const RESPONDING = new Uint8Array(0);

export class ReadConnection implements PeerEvents {
  readonly node: Upstream;
  readonly #options: ReaderOptions;
  readonly #peer: Peer;
  /**
   * Running reads by request id. The value is the request frame, or `RESPONDING` once the response
   * has begun.
   */
  readonly #reads: Map<number, Uint8Array> = new Map();
  /** The proxy logs in to its local replica itself. */
  readonly #ownLogin: ClientHandshake | null;
  #bufferedBytes = 0;
  #state: 'login' | 'open' | 'ended' = 'login';

  constructor(node: Upstream, options: ReaderOptions) {
    this.node = node;
    this.#options = options;
    this.#ownLogin = node.credentials && new ClientHandshake(node.credentials);
    const hello = this.#ownLogin === null ? options.hello : helloOf(this.#ownLogin);
    this.#peer = Peer.dial(node, options.upgrade, hello, this);
  }

  /** Registers a read if there is capacity. The caller then sends it. */
  takes(request: number, frame: Uint8Array): boolean {
    if (this.#state !== 'open' || this.#bufferedBytes + frame.length > MAX_REQUEST_BUFFER_BYTES)
      return false;
    this.forget(request);
    // Copied, because a view would retain its whole message.
    this.#reads.set(request, Buffer.from(frame));
    this.#bufferedBytes += frame.length;
    return true;
  }

  has(request: number): boolean {
    return this.#reads.has(request);
  }

  forget(request: number): boolean {
    this.#bufferedBytes -= this.#reads.get(request)?.length ?? 0;
    return this.#reads.delete(request);
  }

  send(message: Uint8Array): void {
    this.#peer.send(message, this.#options.client);
  }

  message(message: Uint8Array): void {
    const passed = filterFrames(message, (frame) =>
      frame.request === 0
        ? this.#onConnectionFrame(message, frame)
        : this.#onResponseFrame(message, frame),
    );
    if (passed !== null) this.#options.client.send(passed, this.#peer);
  }

  progressed(link: LinkStatus): void {
    this.#options.client.reportProgress(link);
  }

  /** Returns whether to forward the frame to the client. */
  #onConnectionFrame(message: Uint8Array, frame: FrameBounds): boolean {
    switch (frame.type) {
      case StreamFrame.challenge:
        if (this.#ownLogin !== null) void this.#prove(this.#ownLogin, message, frame);
        else if (asksForProof(message) === this.#options.asksForProof) return true;
        else this.#end(true);
        break;
      case StreamFrame.welcome:
        this.#state = 'open';
        break;
      case StreamFrame.ping:
        this.#peer.send(frameOf(StreamFrame.pong));
        break;
      case StreamFrame.error:
        this.ended(errorIn(message, frame));
        break;
    }
    return false;
  }

  async #prove(login: ClientHandshake, message: Uint8Array, frame: FrameBounds): Promise<void> {
    const proof = await readBody(message, frame, (input, end) => login.challenge(input, end));
    this.#peer.send(frameOf(StreamFrame.proof, 0, (out) => out.raw(proof)));
  }

  /** Returns whether to forward the frame to the client. */
  #onResponseFrame(message: Uint8Array, frame: FrameBounds): boolean {
    const { type, request, body } = frame;
    const read = this.#reads.get(request);
    if (read === undefined) return false;
    this.forget(request);
    if (type === StreamFrame.error && read !== RESPONDING) {
      if (!RETRY_ON_FIRST_NODE.has(errorIn(message, frame).code)) return true;
      this.#options.first.send(read, this.#options.client);
      return false;
    }
    const hasMore = type === StreamFrame.columns || (type === StreamFrame.rows && !message[body]);
    if (hasMore) this.#reads.set(request, RESPONDING);
    return true;
  }

  ended(error?: QuorliteError): void {
    this.#end(error?.code === 'UNAUTHENTICATED' || error?.code === 'FORBIDDEN');
  }

  #end(isRefused: boolean): void {
    if (this.#state === 'ended') return;
    const { client, first } = this.#options;
    for (const [request, read] of this.#reads) {
      if (read === RESPONDING) client.send(errorFrame(request, rowsLost()));
      else first.send(read);
    }
    this.close();
    this.#options.ended(isRefused);
  }

  /** Whether rows are in flight. No other node could continue them. */
  get isStreaming(): boolean {
    return [...this.#reads.values()].includes(RESPONDING);
  }

  close(): void {
    this.#state = 'ended';
    this.#reads.clear();
    this.#peer.close();
  }
}

function errorIn(message: Uint8Array, frame: FrameBounds): QuorliteError {
  return readBody(message, frame, (input) => readError(input));
}

function rowsLost(): QuorliteError {
  return new QuorliteError(
    'LEADER_CHANGED',
    'the proxy lost its connection to the node before the last row',
  );
}
