/** In which pieces a long answer is made and sent, so that others have their turn and nobody holds all of it. */
import { type Clock, Slice } from '../turns.ts';

/** Characters that are sent at once, at least. */
const CHUNK = 64 * 1024;

/** A text, or the pieces of a long one, each made when it is asked for. */
export type JsonText = string | Iterable<string>;

const encoder = new TextEncoder();

/** Texts behind each other. */
export function joined(...texts: readonly JsonText[]): JsonText {
  let whole = '';
  for (const text of texts) {
    if (typeof text !== 'string') return inPieces(texts);
    whole += text;
  }
  return whole;
}

/** The same, however short: `texts` are made when they are asked for. */
export function* inPieces(texts: Iterable<JsonText>): Generator<string> {
  for (const text of texts) {
    if (typeof text === 'string') yield text;
    else yield* text;
  }
}

/** What a response is made of. */
export function bodyOf(text: JsonText, clock: Clock): string | ReadableStream<Uint8Array> {
  if (typeof text === 'string') return text;
  const pieces = text[Symbol.iterator]();
  const slice = new Slice(clock);
  let isBegun = false;
  return new ReadableStream({
    async pull(controller) {
      // What is told took its turn already.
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
