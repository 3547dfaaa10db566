/** The feeding node's side of the observer protocol in `observe.ts`. */
import { type ByteReader, type ByteWriter, malformed } from '../bytes.ts';
import {
  type FeedPage,
  type FeedPosition,
  type FeedSnapshot,
  FLAG_HASHES,
  FLAG_SNAPSHOT,
  type ObserveRequest,
} from './observe.ts';
import { finishFrame } from './stream.ts';

const HASH_BYTES = 8;

/** The returned hashes are a copy. */
export function readObserve(input: ByteReader, end: number): ObserveRequest {
  const flags = input.u8();
  const request = {
    origin: input.text(),
    index: input.uint(),
    term: input.uint(),
    engine: input.text(),
    credit: input.uint(),
    wakeMs: input.uint(),
    snapshot: (flags & FLAG_SNAPSHOT) !== 0,
    hashes: flags & FLAG_HASHES ? input.blob().slice() : new Uint8Array(0),
  };
  finishFrame(input, end);
  if (flags > 3 || request.hashes.length % HASH_BYTES !== 0) throw malformed('an observe');
  return request;
}

/** The caller writes the `FeedPart` byte first. */
export function writePosition(out: ByteWriter, position: FeedPosition): void {
  out.uint(position.asked);
  out.uint(position.index);
  out.uint(position.term);
  out.f64(position.lagMs ?? -1);
  out.text(position.hash);
}

/** Writes a snapshot's header. The caller writes the `FeedPart` byte first. */
export function writeFeedSnapshot(out: ByteWriter, snapshot: FeedSnapshot): void {
  out.text(snapshot.origin);
  out.uint(snapshot.index);
  out.uint(snapshot.term);
  out.f64(snapshot.wall);
  out.f64(snapshot.elapsed);
  out.text(snapshot.engine);
  out.uint(snapshot.pageCount);
  out.text(snapshot.pageHash);
  out.uint(snapshot.sections);
  out.uint(snapshot.pages.length);
  // Delta encoding is compact, because adjacent pages tend to change together.
  let last = 0;
  for (const page of snapshot.pages) {
    out.uint(page - last);
    last = page;
  }
}

/** Any number of pages may follow one `FeedPart` byte. */
export function writeFeedPage(out: ByteWriter, { page, hashLo, hashHi, bytes }: FeedPage): void {
  out.uint(page);
  out.u32(hashLo >>> 0);
  out.u32(hashHi >>> 0);
  out.u8(bytes === null ? 0 : 1);
  if (bytes !== null) out.raw(bytes);
}
