import { endOfString } from './parse.ts';

const BACKSLASH = 92;
const U = 117;
/** Lengths of `\u0000` and of the other escapes. */
const LONGEST_ESCAPE = 6;
const ESCAPE = 2;

/** `end` is exclusive. `isLast` means that the closing quote or the end of input is there. */
export interface TextPiece {
  readonly end: number;
  readonly isLast: boolean;
}

/**
 * Cuts about `maxBytes` from a JSON string at `from`, without splitting a character or an escape.
 */
export function pieceOfText(bytes: Uint8Array, from: number, maxBytes: number): TextPiece {
  const until = from + maxBytes;
  if (until >= bytes.length) return { end: endOfString(bytes, from), isLast: true };
  const end = endOfString(bytes, from, until);
  if (end < until) return { end, isLast: true };
  return { end: beforeEscape(bytes, from, beforeCharacter(bytes, until)), isLast: false };
}

/** A UTF-8 character has at most three continuation bytes. */
function beforeCharacter(bytes: Uint8Array, at: number): number {
  let begin = at;
  while (begin > at - 3 && (bytes[begin]! & 0xc0) === 0x80) begin--;
  return begin;
}

/** Returns the start of the escape that `at` would split, or `at`. */
function beforeEscape(bytes: Uint8Array, from: number, at: number): number {
  const nearest = bytes.subarray(at - LONGEST_ESCAPE + 1, at).lastIndexOf(BACKSLASH);
  if (nearest < 0) return at;
  const begin = at - LONGEST_ESCAPE + 1 + nearest;
  let run = begin;
  while (run > from && bytes[run - 1] === BACKSLASH) run--;
  // In a run of backslashes, every second one is itself escaped.
  if ((begin - run) % 2 === 1) return at;
  const length = bytes[begin + 1] === U ? LONGEST_ESCAPE : ESCAPE;
  return begin + length > at ? begin : at;
}
