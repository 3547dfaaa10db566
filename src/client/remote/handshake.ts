/** The client side of the login. It rejects a node that cannot prove that it knows the token. */

import { equalBytes } from '../../util/equal-bytes.ts';
import { QuorliteError } from '../../util/error.ts';
import { PROOF_ITERATIONS_MAX, PROOF_ITERATIONS_MIN } from '../../wire/access/token-limits.ts';
import { type ByteReader, malformed } from '../../wire/bytes.ts';
import { FEATURE_LEVELS } from '../../wire/feature-level.ts';
import * as StreamFrame from '../../wire/stream/frames.ts';
import {
  NONCE_BYTES,
  readChallenge,
  readWelcome,
  type StreamWelcome,
  writeHello,
} from '../../wire/stream/handshake.ts';
import { type FrameWriter, STREAM_PROTOCOL } from '../../wire/stream/stream.ts';
import type { Credentials } from './credentials.ts';

/** The handshake of one connection. Any error closes the connection. */
export class ClientHandshake {
  readonly #credentials: Credentials | null;
  #hello: Uint8Array = new Uint8Array(0);
  #expected: Uint8Array | null = null;

  constructor(credentials: Credentials | null) {
    this.#credentials = credentials;
  }

  /**
   * Appends the hello frame. With `withholds` it carries no identity, so the token is verified as
   * the API secret.
   */
  hello(
    frames: FrameWriter,
    nonce: Uint8Array,
    agent: string,
    withholds: boolean = false,
    timeZone?: string,
  ): void {
    if (nonce.length !== NONCE_BYTES) throw malformed('nonce');
    frames.begin(StreamFrame.hello, 0);
    const bodyAt = frames.length;
    const { oldest, newest } = STREAM_PROTOCOL;
    const [, level] = FEATURE_LEVELS;
    writeHello(frames.out, {
      oldest,
      newest,
      identity: withholds ? '' : (this.#credentials?.identity ?? ''),
      agent,
      nonce,
      level,
      timeZone,
    });
    this.#hello = frames.out.bytes.slice(bodyAt, frames.length);
    frames.end();
  }

  /** Returns the proof for a challenge, synchronously if there is no token. */
  challenge(input: ByteReader, end: number): Uint8Array | Promise<Uint8Array> {
    const body = input.bytes.slice(input.at, end);
    const { version, iterations, salt } = readChallenge(input, end);
    const { oldest, newest } = STREAM_PROTOCOL;
    if (version < oldest || version > newest) {
      throw new QuorliteError(
        'NOT_SUPPORTED',
        `the node chose unsupported protocol version ${version}`,
      );
    }
    if (this.#credentials === null) return new Uint8Array(0);
    // A random token needs no key stretching.
    if (iterations !== 1 || !this.#credentials.identity) checkIterations(iterations);
    const salted = { iterations, salt: salt.slice() };
    return this.#credentials.answer(salted, this.#hello, body).then(({ proof, signature }) => {
      this.#expected = signature;
      return proof;
    });
  }

  /**
   * Verifies the node's signature. If the link `carried` the token itself, there is no challenge
   * and no signature.
   */
  welcome(input: ByteReader, end: number, carried: boolean): StreamWelcome {
    const welcome = readWelcome(input, end);
    if (this.#credentials && !this.#expected && !carried)
      throw malformed('welcome frame before the challenge');
    if (this.#expected && !equalBytes(this.#expected, welcome.signature)) {
      throw new QuorliteError(
        'UNAUTHENTICATED',
        'the node failed to prove that it knows the token',
        {
          hint: 'check the URL: another server may be impersonating the node',
        },
      );
    }
    return welcome;
  }
}

function checkIterations(iterations: number): void {
  if (iterations === 0) {
    throw new QuorliteError(
      'UNAUTHENTICATED',
      'the node has no API secret, so the client cannot authenticate it',
      {
        hint: 'omit the token, or set secretApi on the node',
      },
    );
  }
  if (iterations < PROOF_ITERATIONS_MIN || iterations > PROOF_ITERATIONS_MAX) {
    throw new QuorliteError(
      'UNAUTHENTICATED',
      `the node requests an unacceptable number of hash iterations: ${iterations}`,
    );
  }
}
