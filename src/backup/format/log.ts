/**
 * Storage format of the backed-up log. The log is a sequence of pieces, and a piece is a sequence
 * of records: the Raft entry (blob), the log's clock after it (f64) and the state hash after it
 * (text).
 * Readers follow the indexes from piece to piece. Listings are used only for prefetching.
 */
import { ByteReader, type ByteWriter } from '../../wire/bytes.ts';
import { type Entry, type LogIndex, readEntry } from '../../wire/entry.ts';
import { readAhead } from '../async-helpers.ts';
import type { BackupStore, Bytes } from '../stores/contract.ts';
import { type Base, requireKey } from './base.ts';
import type { Codec } from './codec.ts';
import {
  damaged,
  encodeObject,
  getHeader,
  getObject,
  type HeadHeader,
  type PieceHeader,
  type StoredObject,
  unlessDamaged,
} from './object.ts';
import { headKey, pieceKey } from './object-keys.ts';

const PIECES_AHEAD = 8;

/** An applied entry. */
export interface LogRecord {
  readonly entry: Entry;
  /** `StateMachine.wall` after the entry. */
  readonly wall: number;
  /** `databases.hash()` after the entry; '' if it was applied before the writer restarted. */
  readonly hash: string;
}

export interface Piece {
  readonly header: PieceHeader;
  readonly bytes: Bytes;
}

export function writeRecord(out: ByteWriter, { entry, wall, hash }: LogRecord): void {
  out.blob(entry.bytes);
  out.f64(wall);
  out.text(hash);
}

export function readRecord(input: ByteReader): LogRecord {
  return { entry: readEntry(input.blob()), wall: input.f64(), hash: input.text() };
}

export function skipRecord(input: ByteReader): void {
  input.blob();
  input.f64();
  input.blob();
}

export function crcOf(entry: Uint8Array): number {
  return new ByteReader(entry, 4).u32();
}

/** Stores a piece. Returns false if a piece with the same first index exists. */
export async function writePiece(
  store: BackupStore,
  codec: Codec,
  chain: string,
  { header, bytes }: Piece,
): Promise<boolean> {
  const key = pieceKey(chain, header.first);
  return store.create(key, await encodeObject(key, header, await codec.seal(bytes), store.sha256));
}

/**
 * Yields the records after a base, piece by piece, to the end of its chain. At a damaged or missing
 * piece it throws `CORRUPT` with the piece's key, after yielding all earlier records. At a piece for other keys it throws `FORBIDDEN`.
 */
export async function* readLog(
  store: BackupStore,
  codec: Codec,
  base: Base,
): AsyncGenerator<{ readonly key: string; readonly records: readonly LogRecord[] }> {
  let next = base.index + 1;
  for await (const { key, header, body } of storedPieces(store, base)) {
    if (header.index < next) continue;
    requireKey(codec, { keys: header.keys ?? [] });
    const records = readRecords(key, header, await codec.open(key, body));
    yield { key, records: records.slice(next - header.first) };
    next = header.index + 1;
  }
}

function readRecords(key: string, { first, index }: PieceHeader, bytes: Bytes): LogRecord[] {
  const records: LogRecord[] = [];
  try {
    for (const input = new ByteReader(bytes); input.remaining > 0;) {
      records.push(readRecord(input));
    }
  } catch (error) {
    if ((error as { code?: string }).code === 'NOT_SUPPORTED') throw error;
    throw damaged(key, `cannot be read: ${(error as Error).message}`);
  }
  const inOrder = records.every(({ entry }, i) => entry.index === first + i);
  if (inOrder && records.length === index - first + 1) return records;
  throw damaged(key, `does not contain the entries ${first} to ${index}`);
}

/** Yields the pieces after a base without decrypting them. */
export async function* storedPieces(
  store: BackupStore,
  { chain, piece: from }: Base,
): AsyncGenerator<StoredObject<PieceHeader>> {
  const head = await unlessDamaged(getHeader<HeadHeader>(store, headKey(chain)));
  const load = (first: LogIndex) => getObject<PieceHeader>(store, pieceKey(chain, first));
  let next = from;
  /** Yields the pieces before `until` that the listing omitted. Pieces up to `known` must exist. */
  async function* unlisted(until: LogIndex, known: LogIndex) {
    while (next < until) {
      const piece = await load(next);
      if (piece === null && next > known) return;
      if (!(piece && piece.header.index >= next))
        throw damaged(pieceKey(chain, next), 'is missing');
      next = piece.header.index + 1;
      yield piece;
    }
  }
  // A piece that fails to prefetch is requested again when it is reached, and fails then.
  const listed = readAhead(listedPieces(store, chain, from), PIECES_AHEAD, async (first) => ({
    first,
    piece: await unlessDamaged(load(first)),
  }));
  for await (const { first, piece } of listed) {
    yield* unlisted(piece === null ? first + 1 : first, first);
    if (piece === null || piece.header.index < next) continue;
    next = piece.header.index + 1;
    yield piece;
  }
  yield* unlisted(Number.POSITIVE_INFINITY, head?.piece ?? 0);
}

/** Yields the first index of each listed piece, starting at `from`. */
export async function* listedPieces(
  store: BackupStore,
  chain: string,
  from: LogIndex,
): AsyncGenerator<LogIndex> {
  for await (const key of store.list(`${chain}/log`, pieceKey(chain, from - 1))) {
    const first = Number(key.slice(-16));
    if (key === pieceKey(chain, first)) yield first;
  }
}
