/**
 * Fast path for an unconditional `set`. The log and the store encode key and value identically, so
 * they are copied without decoding. Any other or invalid `set` falls back to `rules.ts`, which
 * gives the same results.
 */
import type { ByteReader } from '../../../wire/bytes.ts';
import { PARAMS_POSITIONAL, TAG_NULL, TAG_POSITIVE, TAG_TEXT } from '../../../wire/value.ts';
import { isContent, isShortAscii, MAX_ARGUMENTS, readName, skipContent } from './encoded.ts';
import { type CacheContext, maxValueBytes, nameIn } from './rules.ts';
import type { Store } from './store/store.ts';

/** Argument count of a `set` without options. */
const MIN_ARGUMENTS = 3;
/** The encoding of the arguments after the TTL: no condition, `keepTtl` or `previous`. */
const DEFAULT_OPTIONS = [TAG_NULL, TAG_POSITIVE, 0, TAG_POSITIVE, 0];

/**
 * Runs the `set` encoded in `input`. Returns the new version, or 0 if the fast path does not apply.
 * Throws `BAD_REQUEST`.
 */
export function setPlain(store: Store, input: ByteReader, at: CacheContext): number {
  const { bytes } = input;
  const count = input.u8() === PARAMS_POSITIONAL ? input.uint() : 0;
  if (count !== MIN_ARGUMENTS && count !== MAX_ARGUMENTS) return 0;
  const cache = readName(input);
  const start = input.at + 1;
  if (!skipShortKey(input) || !isContent(bytes[input.at])) return 0;
  const keyEnd = input.at;
  if (skipContent(input) > maxValueBytes(at)) return 0;
  const end = input.at;
  const ttlMs = count === MAX_ARGUMENTS ? ttlAlone(input) : Infinity;
  if (ttlMs === 0 || input.remaining > 0) return 0;
  return store.putBody(nameIn(cache), bytes, start, keyEnd, end, at.elapsed + ttlMs);
}

/** Returns false unless the key is ASCII and has a one-byte length. */
function skipShortKey(input: ByteReader): boolean {
  const length = input.u8() === TAG_TEXT ? input.u8() : 0;
  if (length === 0 || length > 127) return false;
  input.skip(length);
  return isShortAscii(input.bytes, input.at - length, input.at);
}

/** Returns the TTL, or 0 if any other option is set. */
function ttlAlone(input: ByteReader): number {
  const tag = input.u8();
  if (tag !== TAG_NULL && tag !== TAG_POSITIVE) return 0;
  const ttlMs = tag === TAG_NULL ? Infinity : input.uint();
  if (input.remaining !== DEFAULT_OPTIONS.length) return 0;
  for (const byte of DEFAULT_OPTIONS) if (input.u8() !== byte) return 0;
  return ttlMs;
}
