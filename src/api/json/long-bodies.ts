/**
 * How much of a long body is parsed at a time, so that others have their turn. Bodies are cut at commas, of whichever
 * array or object is open there; what comes of it is what `parseJson` gives.
 */

import { type Clock, Slice, workInTurns } from '../turns.ts';
import { endOfString, notJson, tooDeep } from './parse.ts';
import { PieceParser, TEXT_BYTES } from './piece-parser.ts';

/** A piece has at least so many bytes, unless it is the last of its array or object. */
const PIECE_BYTES = 64 * 1024;
/** Bytes that are looked over between two looks at the clock. */
const LOOK_BYTES = 64 * 1024;
/** Blanks and numbers have fewer bytes than this. */
const TOKEN_BYTES = 1024 * 1024;

const QUOTE = 34;
const COMMA = 44;

/** As `parseJson`, in as many turns of the loop as it takes. */
export async function parseLongJson(
  bytes: Uint8Array,
  maxNesting: number,
  clock: Clock,
): Promise<unknown> {
  const parser = new PieceParser(bytes);
  const slice = new Slice(clock);
  /** Where the open brackets stand, and the elements within them that were begun last; those of the body itself first. */
  const brackets = [-1];
  const elements = [parser.at];
  let depth = 0;
  /** Where something stood last that is neither blank nor part of a number. */
  let mark = 0;
  for (let at = parser.at; at < bytes.length; ) {
    const until = Math.min(at + LOOK_BYTES, bytes.length);
    for (; at < until; at++) {
      const byte = bytes[at]!;
      if (byte === QUOTE) {
        const most = at + TEXT_BYTES;
        const end = endOfString(bytes, at + 1, Math.min(most, bytes.length));
        if (end >= most) {
          await workInTurns(parser.parseTo(depth, brackets, elements), slice);
          await workInTurns(parser.text(at), slice);
          at = parser.at - 1;
        } else {
          at = end;
        }
        mark = at;
      } else if (byte === COMMA) {
        mark = at;
        elements[depth] = at + 1;
        if (at - parser.at >= PIECE_BYTES) {
          await workInTurns(parser.parseTo(depth, brackets, elements), slice);
        }
      } else if ((byte | 32) === 123) {
        if (++depth > maxNesting) throw tooDeep(maxNesting);
        mark = at;
        brackets[depth] = at;
        elements[depth] = at + 1;
      } else if ((byte | 32) === 125) {
        if (depth === parser.depth) await workInTurns(parser.close(at), slice);
        mark = at;
        depth--;
      }
    }
    if (at - mark > TOKEN_BYTES) throw notJson(`the token after byte ${mark} is too long`);
    if (slice.isOver) await slice.next();
  }
  return workInTurns(parser.end(), slice);
}
