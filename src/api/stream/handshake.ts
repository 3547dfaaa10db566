/**
 * Whether the token and the protocol version of a connecting client are accepted: hello → challenge → proof → welcome.
 */

import type { Entropy } from '../../platform/contract.ts';
import { type ByteReader, malformed } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { FIRST_LEVELS } from '../../wire/feature-level.ts';
import { type FrameWriter, restOfFrame, STREAM_PROTOCOL } from '../../wire/stream.ts';
import * as StreamFrame from '../../wire/stream-frames.ts';
import { readHello, writeChallenge } from '../../wire/stream-greeting.ts';
import { NONCE_BYTES, type StreamHello } from '../../wire/stream-handshake.ts';
import type { Gate } from '../access/contract.ts';
import type { Proved, TokenProofs } from './token-proofs.ts';

/** What the handshake needs of the server. */
export interface HandshakeContext {
  readonly entropy: Entropy;
  /** Null when the node asks for no token. */
  readonly proofs: TokenProofs | null;
  readonly gate?: Gate | undefined;
}

/** The handshake of one connection. Any error ends the connection. */
export class ServerHandshake {
  readonly #context: HandshakeContext;
  #hello: StreamHello | null = null;
  /** Set by the challenge; the transcript is empty where nothing is to be proved. */
  #transcript: Uint8Array | null = null;

  constructor(context: HandshakeContext) {
    this.#context = context;
  }

  get agent(): string {
    return this.#hello?.agent ?? '';
  }

  /** The newest feature level that the client can apply. */
  get level(): number {
    return this.#hello?.level ?? FIRST_LEVELS[1];
  }

  /** Takes a hello and appends the challenge. */
  hello(input: ByteReader, end: number, frames: FrameWriter): void {
    if (this.#hello) throw malformed('a second hello');
    const helloBody = input.bytes.slice(input.at, end);
    const hello = readHello(input, end);
    const version = commonVersion(hello);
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

  /** Takes the one proof. Fails with `UNAUTHENTICATED`. */
  proof(input: ByteReader, end: number): Proved | Promise<Proved> {
    const { proofs, gate } = this.#context;
    const transcript = this.#transcript;
    if (!transcript) throw malformed('a proof before its challenge');
    this.#transcript = null;
    return proofs?.check(this.#hello!.identity, transcript, restOfFrame(input, end), gate) ?? {};
  }
}

/** Reads a hello where nothing is to be proved. Throws `NOT_SUPPORTED` for one of other versions. */
export function checkHello(input: ByteReader, end: number): void {
  commonVersion(readHello(input, end));
}

/** The newest version that both speak. */
function commonVersion(hello: StreamHello): number {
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
