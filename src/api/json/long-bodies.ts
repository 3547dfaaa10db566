/**
 * Parses a long JSON body in time slices, with the same result as `parseJson`. It scans for commas
 * at any depth, and `PieceParser` parses the pieces between them.
 */

import { type Clock, runInSlices, TimeSlice } from '../time-slice.ts';
import { endOfString, notJson, tooDeep } from './parse.ts';
import { PieceParser, TEXT_BYTES } from './piece-parser.ts';

/** Minimum size of a piece, except the last of an array or object. */
const PIECE_BYTES = 64 * 1024;
const SCAN_BYTES = 64 * 1024;
/** Maximum length of a number or a run of whitespace. */
const TOKEN_BYTES = 1024 * 1024;

const QUOTE = 34;
const COMMA = 44;

export async function parseLongJson(
  bytes: Uint8Array,
  maxNesting: number,
  clock: Clock,
): Promise<unknown> {
  const parser = new PieceParser(bytes);
  const slice = new TimeSlice(clock);
  /**
   * For each depth, the offsets of the open bracket and of the current element. Depth 0 is the body
   * itself.
   */
  const brackets = [-1];
  const elements = [parser.at];
  let depth = 0;
  /** Offset of the last string end, comma or bracket. */
  let mark = 0;
  for (let at = parser.at; at < bytes.length;) {
    const until = Math.min(at + SCAN_BYTES, bytes.length);
    for (; at < until; at++) {
      const byte = bytes[at]!;
      if (byte === QUOTE) {
        const limit = at + TEXT_BYTES;
        const end = endOfString(bytes, at + 1, Math.min(limit, bytes.length));
        if (end >= limit) {
          await runInSlices(parser.parseTo(depth, brackets, elements), slice);
          await runInSlices(parser.text(at), slice);
          at = parser.at - 1;
        } else {
          at = end;
        }
        mark = at;
      } else if (byte === COMMA) {
        mark = at;
        elements[depth] = at + 1;
        if (at - parser.at >= PIECE_BYTES) {
          await runInSlices(parser.parseTo(depth, brackets, elements), slice);
        }
      } else if ((byte | 32) === 123) {
        if (++depth > maxNesting) throw tooDeep(maxNesting);
        mark = at;
        brackets[depth] = at;
        elements[depth] = at + 1;
      } else if ((byte | 32) === 125) {
        if (depth === parser.depth) await runInSlices(parser.close(at), slice);
        mark = at;
        depth--;
      }
    }
    if (at - mark > TOKEN_BYTES) throw notJson(`the token after byte ${mark} is too long`);
    if (slice.isOver) await slice.next();
  }
  return runInSlices(parser.end(), slice);
}
