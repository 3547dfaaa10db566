/**
 * Generates long JSON responses in pieces, so that they neither block the event loop nor are held
 * in memory whole.
 */
import { type Clock, TimeSlice } from '../time-slice.ts';

/** Minimum length of a chunk sent to the socket. */
const CHUNK = 64 * 1024;

/** A string, or the lazily generated pieces of a long one. */
export type JsonText = string | Iterable<string>;

const encoder = new TextEncoder();

/** Concatenates. The result is lazy if any argument is. */
export function joined(...texts: readonly JsonText[]): JsonText {
  let whole = '';
  for (const text of texts) {
    if (typeof text !== 'string') return inPieces(texts);
    whole += text;
  }
  return whole;
}

/** Concatenates lazily. */
export function* inPieces(texts: Iterable<JsonText>): Generator<string> {
  for (const text of texts) {
    if (typeof text === 'string') yield text;
    else yield* text;
  }
}

/** Converts JSON to a response body. */
export function bodyOf(text: JsonText, clock: Clock): string | ReadableStream<Uint8Array> {
  if (typeof text === 'string') return text;
  const pieces = text[Symbol.iterator]();
  const slice = new TimeSlice(clock);
  let isBegun = false;
  return new ReadableStream({
    async pull(controller) {
      // Yield before the first chunk, because computing the result has used up this time slice.
      if (!isBegun || slice.isOver) await slice.next();
      isBegun = true;
      let chunk = '';
      let isEnd = false;
      while (!isEnd && chunk.length < CHUNK) {
        const { done, value } = pieces.next();
        if (done) isEnd = true;
        else chunk += value;
      }
      if (chunk !== '') controller.enqueue(encoder.encode(chunk));
      if (isEnd) controller.close();
    },
    cancel() {
      pieces.return?.();
    },
  });
}
