/**
 * Seals single values with AES-256-GCM. Every other format is built from them:
 *
 *     u32 id of the data key, 16 bytes salt, 12 bytes nonce, ciphertext, 16 bytes tag
 *
 * The AES key is derived from the data key and the salt with HKDF. A keyring draws a new salt when
 * it is opened and after `SEALS_PER_SALT` values, and a random nonce for every value. Nothing that
 * is stored influences either, so copies of a directory and a rolled-back one share no AES key.
 */
import { hkdf } from '@noble/hashes/hkdf.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { assert, must } from '../../util/assert.ts';
import { setU53 } from '../../wire/bytes.ts';
import type { CipherKey, CipherOptions, EncryptOnce, Keyring } from './contract.ts';

export const KEY_BYTES = 32;
/** The id of a key that is not in the key file: the user's, or an ephemeral one. */
export const UNLISTED_KEY = 0xffffffff;
const SALT_AT = 4;
const NONCE_AT = 20;
const NONCE_BYTES = 12;
const TEXT_AT = 32;
/** Bytes that sealing adds to a value. */
export const SEAL_BYTES = 48;

/** With this many random nonces, a collision under one AES key has a probability below 2^-56. */
const SEALS_PER_SALT = 2 ** 20;
const NONCES_PER_DRAW = 32;
const DERIVED_KEYS_MAX = 256;
const INFO = /* @__PURE__ */ new TextEncoder().encode('quorlite storage 1');

interface DerivedKey {
  /** The key id and the salt. */
  readonly prefix: Uint8Array;
  readonly key: CipherKey;
  seals: number;
  /** A nonce is removed before it is used. */
  readonly unused: { nonce: Uint8Array; encrypt: EncryptOnce }[];
}

/** The associated data of the values of one file: a position, and then the file's binding. */
export class Binding {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;

  constructor(file: string | Uint8Array) {
    const isName = typeof file === 'string';
    const bytes = isName ? new TextEncoder().encode(file) : file;
    this.#bytes = new Uint8Array(9 + bytes.length);
    this.#bytes[8] = isName ? 0 : 1;
    this.#bytes.set(bytes, 9);
    this.#view = new DataView(this.#bytes.buffer);
  }

  /** Valid until the next call. */
  at(position: number): Uint8Array {
    setU53(this.#view, 0, position);
    return this.#bytes;
  }
}

export class DataKeys implements Keyring {
  readonly current: number;
  acceptsPlain: boolean;
  readonly options: CipherOptions;
  readonly #keys: ReadonlyMap<number, Uint8Array>;
  readonly #sealing = new Map<number, DerivedKey>();
  readonly #opening = new Map<string, DerivedKey>();
  #lastOpened: DerivedKey | null = null;

  constructor(
    keys: ReadonlyMap<number, Uint8Array>,
    current: number,
    acceptsPlain: boolean,
    { cipher, entropy }: CipherOptions,
  ) {
    this.#keys = keys;
    this.current = current;
    this.acceptsPlain = acceptsPlain;
    this.options = { cipher, entropy };
  }

  seal(name: string, position: number, plain: Uint8Array): Uint8Array {
    const out = new Uint8Array(plain.length + SEAL_BYTES);
    this.sealInto(out, new Binding(name).at(position), plain, this.current);
    return out;
  }

  open(name: string, position: number, sealed: Uint8Array): Uint8Array | null {
    return this.openBound(new Binding(name).at(position), sealed);
  }

  keyOf(sealed: Uint8Array): number {
    return u32At(sealed, 0);
  }

  sealInto(out: Uint8Array, associated: Uint8Array, plain: Uint8Array, id: number): void {
    assert(out.length === plain.length + SEAL_BYTES, 'a sealed value has its size');
    let derived = this.#sealing.get(id);
    if (derived === undefined || derived.seals === SEALS_PER_SALT) {
      const prefix = new Uint8Array(NONCE_AT);
      setU32(prefix, 0, id);
      this.options.entropy.fill(prefix.subarray(SALT_AT));
      derived = must(this.#derive(prefix), 'values are sealed with a known key');
      this.#sealing.set(id, derived);
    }
    derived.seals++;
    if (derived.unused.length === 0) this.#drawNonces(derived);
    const { nonce, encrypt } = derived.unused.pop()!;
    out.set(derived.prefix);
    out.set(nonce, NONCE_AT);
    encrypt(associated, plain, out.subarray(TEXT_AT));
  }

  /** Preparing the cipher is cheaper in a loop than once after each sync. */
  #drawNonces({ key, unused }: DerivedKey): void {
    const nonces = randomBytes(this.options, NONCES_PER_DRAW * NONCE_BYTES);
    for (let at = 0; at < nonces.length; at += NONCE_BYTES) {
      const nonce = nonces.subarray(at, at + NONCE_BYTES);
      unused.push({ nonce, encrypt: key.prepare?.(nonce) ?? key.encrypt.bind(key, nonce) });
    }
  }

  openBound(associated: Uint8Array, sealed: Uint8Array): Uint8Array | null {
    if (sealed.length < SEAL_BYTES) return null;
    const key = this.#keyFor(sealed)?.key;
    const nonce = sealed.subarray(NONCE_AT, TEXT_AT);
    return key?.decrypt(nonce, associated, sealed.subarray(TEXT_AT)) ?? null;
  }

  #keyFor(sealed: Uint8Array): DerivedKey | null {
    if (this.#lastOpened !== null && startsWith(sealed, this.#lastOpened.prefix)) {
      return this.#lastOpened;
    }
    const prefix = Uint8Array.from(sealed.subarray(0, NONCE_AT));
    const name = String.fromCharCode(...prefix);
    const derived = this.#opening.get(name) ?? this.#derive(prefix);
    if (derived === null) return null;
    if (this.#opening.size === DERIVED_KEYS_MAX) this.#opening.clear();
    this.#opening.set(name, derived);
    this.#lastOpened = derived;
    return derived;
  }

  #derive(prefix: Uint8Array): DerivedKey | null {
    const dataKey = this.#keys.get(u32At(prefix, 0));
    if (dataKey === undefined) return null;
    const key = hkdf(sha256, dataKey, prefix.subarray(SALT_AT), INFO, KEY_BYTES);
    return { prefix, key: this.options.cipher(key), seals: 0, unused: [] };
  }
}

export function randomBytes({ entropy }: CipherOptions, count: number): Uint8Array {
  const bytes = new Uint8Array(count);
  entropy.fill(bytes);
  return bytes;
}

/** A keyring with the single key `key`, whose id is `UNLISTED_KEY`. */
export function singleKey(key: Uint8Array, options: CipherOptions): DataKeys {
  return new DataKeys(new Map([[UNLISTED_KEY, key]]), UNLISTED_KEY, false, options);
}

export function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  for (let i = 0; i < prefix.length; i++) if (bytes[i] !== prefix[i]) return false;
  return true;
}

/** Little-endian. Bytes past the end count as 0. */
export function u32At(bytes: Uint8Array, at: number): number {
  return (
    (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0
  );
}

export function setU32(bytes: Uint8Array, at: number, value: number): void {
  for (let i = 0; i < 4; i++) bytes[at + i] = value >>> (8 * i);
}
