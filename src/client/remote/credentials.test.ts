/** Token proofs from WebCrypto and from JavaScript, checked as a node checks them. */
import { describe, expect, test } from 'vitest';
import { proofTranscript } from '../../wire/access/token-proof.ts';
import {
  checkTokenProof,
  createTokenVerifier,
  serverSignature,
} from '../../wire/access/token-verifier.ts';
import { Credentials } from './credentials.ts';
import { findHashing, plainHashing } from './hashing.ts';

const TOKEN = 'ein Schlüssel für alle';
const salt = new Uint8Array(16).map((_, i) => 3 * i);
const hello = new Uint8Array([1, 2, 3]);
const challenge = new Uint8Array([4, 5]);

describe.each([
  ['WebCrypto', findHashing],
  ['JavaScript', async () => plainHashing],
])('with %s', (_name, hashing) => {
  test('a node accepts the proof, and returns the expected signature', async () => {
    const verifier = createTokenVerifier(TOKEN, salt);
    const credentials = new Credentials(TOKEN, hashing);
    const { proof, signature } = await credentials.answer(verifier, hello, challenge);
    const transcript = proofTranscript(hello, challenge);
    expect(checkTokenProof(verifier, transcript, proof)).toBe(true);
    expect(signature).toEqual(serverSignature(verifier, transcript));
  });

  test('a different token, salt or transcript is rejected', async () => {
    const verifier = createTokenVerifier(TOKEN, salt);
    const transcript = proofTranscript(hello, challenge);
    const other = new Credentials(`${TOKEN}.`, hashing);
    const mine = new Credentials(TOKEN, hashing);
    const wrong = [
      await other.answer(verifier, hello, challenge),
      await mine.answer({ ...verifier, salt: salt.map((byte) => byte ^ 1) }, hello, challenge),
      await mine.answer(verifier, challenge, hello),
    ];
    for (const { proof, signature } of wrong) {
      expect(checkTokenProof(verifier, transcript, proof)).toBe(false);
      expect(signature).not.toEqual(serverSignature(verifier, transcript));
    }
  });
});

test('WebCrypto is used if available, and JavaScript otherwise', async () => {
  expect(await findHashing()).not.toBe(plainHashing);
  const { crypto } = globalThis;
  Object.defineProperty(globalThis, 'crypto', { value: {}, configurable: true });
  try {
    expect(await findHashing()).toBe(plainHashing);
  } finally {
    Object.defineProperty(globalThis, 'crypto', { value: crypto, configurable: true });
  }
});
