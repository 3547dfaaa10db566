/**
 * The write that caches get most: a `set` that does not ask what was there. Key and value stand in the log as they do in a store, so
 * they are copied and nothing is decoded. Whatever is not that simple, or wrong, is left to `rules.ts`, which would give the same result.
 */
import type { ByteReader } from '../../wire/bytes.ts';
import { PARAMS_POSITIONAL, TAG_NULL, TAG_POSITIVE, TAG_TEXT } from '../../wire/value.ts';
import { isContent, isShortAscii, MOST_ARGUMENTS, readName, skipContent } from './encoded.ts';
import { type CacheMoment, mostValueBytes, nameIn } from './rules.ts';
import type { Store } from './store/store.ts';

/** Arguments without options. */
const FEWEST = 3;
/** What follows the time to live: no condition, no `keepTtl`, no `previous`. */
const NO_MORE = [TAG_NULL, TAG_POSITIVE, 0, TAG_POSITIVE, 0];

/** Runs the `set` whose arguments are all of `input`, and returns its version; 0 when it did nothing. Throws `BAD_REQUEST`. */
export function setPlain(store: Store, input: ByteReader, at: CacheMoment): number {
  const { bytes } = input;
  const count = input.u8() === PARAMS_POSITIONAL ? input.uint() : 0;
  if (count !== FEWEST && count !== MOST_ARGUMENTS) return 0;
  const cache = readName(input);
  const start = input.at + 1;
  if (!skipShortKey(input) || !isContent(bytes[input.at])) return 0;
  const keyEnd = input.at;
  if (skipContent(input) > mostValueBytes(at)) return 0;
  const end = input.at;
  const ttlMs = count === MOST_ARGUMENTS ? ttlAlone(input) : Infinity;
  if (ttlMs === 0 || input.remaining > 0) return 0;
  return store.putBody(nameIn(cache), bytes, start, keyEnd, end, at.elapsed + ttlMs);
}

/** False unless it is ASCII, with a length of one byte. */
function skipShortKey(input: ByteReader): boolean {
  const length = input.u8() === TAG_TEXT ? input.u8() : 0;
  if (length === 0 || length > 127) return false;
  input.skip(length);
  return isShortAscii(input.bytes, input.at - length, input.at);
}

/** 0 unless the options are a time to live, or none. */
function ttlAlone(input: ByteReader): number {
  const tag = input.u8();
  if (tag !== TAG_NULL && tag !== TAG_POSITIVE) return 0;
  const ttlMs = tag === TAG_NULL ? Infinity : input.uint();
  if (input.remaining !== NO_MORE.length) return 0;
  for (const byte of NO_MORE) if (input.u8() !== byte) return 0;
  return ttlMs;
}
