/** The server side of the client handshake: hello → challenge → proof → welcome. */

import type { Entropy } from '../../platform/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { type ByteReader, malformed } from '../../wire/bytes.ts';
import { FIRST_LEVELS } from '../../wire/feature-level.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import {
  NONCE_BYTES,
  readHello,
  type StreamHello,
  writeChallenge,
} from '../../wire/stream/handshake.ts';
import { isOutdatedClient, outdatedClient } from '../../wire/stream/outdated.ts';
import { type FrameWriter, restOfFrame, STREAM_PROTOCOL } from '../../wire/stream/stream.ts';
import type { Gate } from '../access/contract.ts';
import type { Proved, TokenProofs } from './token-proofs.ts';

export interface HandshakeContext {
  readonly entropy: Entropy;
  /** Null if the node requires no token. */
  readonly proofs: TokenProofs | null;
  readonly gate?: Gate | undefined;
}

/** Any error closes the connection. */
export class ServerHandshake {
  readonly #context: HandshakeContext;
  #hello: StreamHello | null = null;
  /** Set by the challenge. Empty if no proof is required. */
  #transcript: Uint8Array | null = null;

  constructor(context: HandshakeContext) {
    this.#context = context;
  }

  get agent(): string {
    return this.#hello?.agent ?? '';
  }

  get timeZone(): string | undefined {
    return this.#hello?.timeZone;
  }

  /** The highest feature level that the client supports. */
  get level(): number {
    return this.#hello?.level ?? FIRST_LEVELS[1];
  }

  /** Reads the hello and writes the challenge. */
  hello(input: ByteReader, end: number, frames: FrameWriter): void {
    if (this.#hello) throw malformed('a second hello');
    const helloBody = input.bytes.slice(input.at, end);
    const hello = readHello(input, end);
    const version = admitHello(hello);
    const { entropy, proofs } = this.#context;
    this.#hello = hello;
    const derivation = proofs?.derivationOf(hello.identity);
    const nonce = new Uint8Array(NONCE_BYTES);
    entropy.fill(nonce);
    frames.begin(StreamFrame.challenge, 0);
    const bodyAt = frames.length;
    writeChallenge(frames.out, {
      version,
      nonce,
      iterations: derivation?.iterations ?? 0,
      salt: derivation?.salt ?? new Uint8Array(0),
    });
    const challenge = frames.out.bytes.subarray(bodyAt, frames.length);
    this.#transcript = proofs ? proofs.transcript(helloBody, challenge) : new Uint8Array(0);
    frames.end();
  }

  /** Checks the proof; only one attempt is allowed. Fails with `UNAUTHENTICATED`. */
  proof(input: ByteReader, end: number): Proved | Promise<Proved> {
    const { proofs, gate } = this.#context;
    const transcript = this.#transcript;
    if (!transcript) throw malformed('a proof before its challenge');
    this.#transcript = null;
    return proofs?.check(this.#hello!.identity, transcript, restOfFrame(input, end), gate) ?? {};
  }
}

/** Returns the highest protocol version that both sides support. Throws `NOT_SUPPORTED` if there is none, or the client is outdated. */
export function admitHello(hello: StreamHello): number {
  if (isOutdatedClient(hello)) throw outdatedClient();
  const version = Math.min(hello.newest, STREAM_PROTOCOL.newest);
  if (version < hello.oldest || version < STREAM_PROTOCOL.oldest) {
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `the client supports protocol versions ${hello.oldest} to ${hello.newest}, but this node supports ` +
        `${STREAM_PROTOCOL.oldest} to ${STREAM_PROTOCOL.newest}`,
      { hint: 'upgrade the older of the two' },
    );
  }
  return version;
}
