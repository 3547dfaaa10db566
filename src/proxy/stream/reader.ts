/**
 * How the reads of a WebSocket get to a second node without the proxy knowing the token: the client answers that node's
 * challenge itself. A read that is refused there, or lost before its first answer, goes to the client's first node.
 */

import { PASSING } from '../../client/remote/failed-attempt.ts';
import type { FrameBounds } from '../../client/remote/frame-splitter.ts';
import { ClientHandshake } from '../../client/remote/handshake.ts';
import { type ErrorCode, QuorliteError } from '../../wire/error.ts';
import { readError } from '../../wire/result.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import { KEPT_BYTES } from '../limits.ts';
import type { HeaderFields } from '../upstream/answer-parser.ts';
import type { Upstream } from '../upstream/upstream.ts';
import { asksForProof, errorFrame, filterFrames, frameOf, helloOf, readBody } from './frames.ts';
import { Peer, type PeerEvents } from './peer.ts';

/** The relay that a reader works for. */
export interface ReaderOptions {
  readonly client: Peer;
  readonly first: Peer;
  readonly headers: HeaderFields;
  readonly hello: Uint8Array;
  /** Whether the first node asked for a token: the client would take a node that differs for an impostor. */
  readonly asksForProof: boolean;
  /** `isRefused`: this node does not let the client in. */
  ended(isRefused: boolean): void;
}

/** What the first node may not say: this one may be behind, broken, or of an older release. */
const ELSEWHERE: ReadonlySet<ErrorCode> = new Set([
  ...PASSING,
  'STORAGE_FAILED',
  'BAD_REQUEST',
  'NOT_SUPPORTED',
]);
const ANSWERING = new Uint8Array(0);

/** A second connection of one client. */
export class Reader implements PeerEvents {
  readonly node: Upstream;
  readonly #options: ReaderOptions;
  readonly #peer: Peer;
  /** Running reads by request id: the frame, until something of its answer has come. */
  readonly #reads: Map<number, Uint8Array> = new Map();
  /** At its copy the proxy logs in itself. */
  readonly #ownLogin: ClientHandshake | null;
  #keptBytes = 0;
  #state: 'login' | 'open' | 'ended' = 'login';

  constructor(node: Upstream, options: ReaderOptions) {
    this.node = node;
    this.#options = options;
    this.#ownLogin = node.credentials && new ClientHandshake(node.credentials);
    const hello = this.#ownLogin === null ? options.hello : helloOf(this.#ownLogin);
    this.#peer = Peer.dial(node, options.headers, hello, this);
  }

  /** Whether it takes a read, which the caller then sends. */
  takes(request: number, frame: Uint8Array): boolean {
    if (this.#state !== 'open' || this.#keptBytes + frame.length > KEPT_BYTES) return false;
    this.forget(request);
    // A view would hold its whole message.
    this.#reads.set(request, Buffer.from(frame));
    this.#keptBytes += frame.length;
    return true;
  }

  has(request: number): boolean {
    return this.#reads.has(request);
  }

  forget(request: number): boolean {
    this.#keptBytes -= this.#reads.get(request)?.length ?? 0;
    return this.#reads.delete(request);
  }

  send(message: Uint8Array): void {
    this.#peer.send(message, this.#options.client);
  }

  message(message: Uint8Array): void {
    const passed = filterFrames(message, (frame) =>
      frame.request === 0 ? this.#aboutConnection(message, frame) : this.#answer(message, frame),
    );
    if (passed !== null) this.#options.client.send(passed, this.#peer);
  }

  /** Whether the client gets the frame. */
  #aboutConnection(message: Uint8Array, frame: FrameBounds): boolean {
    switch (frame.type) {
      case StreamFrame.challenge:
        if (this.#ownLogin !== null) void this.#prove(this.#ownLogin, message, frame);
        else if (asksForProof(message) === this.#options.asksForProof) return true;
        else this.#end(true);
        break;
      case StreamFrame.welcome:
        this.#state = 'open';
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

  /** Whether the client gets the frame. */
  #answer(message: Uint8Array, frame: FrameBounds): boolean {
    const { type, request, body } = frame;
    const read = this.#reads.get(request);
    if (read === undefined) return false;
    this.forget(request);
    if (type === StreamFrame.error && read !== ANSWERING) {
      if (!ELSEWHERE.has(errorIn(message, frame).code)) return true;
      this.#options.first.send(read, this.#options.client);
      return false;
    }
    const goesOn = type === StreamFrame.columns || (type === StreamFrame.rows && !message[body]);
    if (goesOn) this.#reads.set(request, ANSWERING);
    return true;
  }

  ended(error?: QuorliteError): void {
    this.#end(error?.code === 'UNAUTHENTICATED' || error?.code === 'FORBIDDEN');
  }

  #end(isRefused: boolean): void {
    if (this.#state === 'ended') return;
    const { client, first } = this.#options;
    for (const [request, read] of this.#reads) {
      if (read === ANSWERING) client.send(errorFrame(request, rowsLost()));
      else first.send(read);
    }
    this.close();
    this.#options.ended(isRefused);
  }

  /** Whether rows are on their way, which no other node could continue. */
  get isStreaming(): boolean {
    return [...this.#reads.values()].includes(ANSWERING);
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
