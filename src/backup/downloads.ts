/** Serves a backup as a tar file, one cursor-addressed result page per request. */
import { toBase64 } from '@exodus/bytes/base64.js';
import type { ArchivePage } from '../node/backup-contract.ts';
import { QuorliteError } from '../util/error.ts';
import { join } from './bytes.ts';
import { storedBase } from './format/base.ts';
import { noSuchBackup, readChain } from './format/catalog.ts';
import { storedPieces } from './format/log.ts';
import { encodeObject, type HeadHeader } from './format/object.ts';
import { headKey } from './format/object-keys.ts';
import type { BackupStore } from './stores/contract.ts';

const MAX_DOWNLOADS = 4;
/** Small enough that a frame between nodes does not delay other frames. */
const PAGE_BYTES = 192 * 1024;
/** Result pages that a client may request concurrently: 3 MiB fill 30 Mbit/s at 800 ms. */
const WINDOW = 16;
const IDLE_MS = 60_000;

const BLOCK_BYTES = 512;

interface Download {
  readonly id: string;
  readonly source: AsyncGenerator<Uint8Array, void>;
  /** The latest result pages by number, for a client that has lost the responses. */
  readonly pages: Map<number, Promise<ArchivePage>>;
  /** The number of result pages that were requested from `source`. */
  count: number;
  reading: number;
  readAt: number;
  isFinished: boolean;
}

/** A cursor always returns the same result page, so that none is skipped unnoticed. */
export class Downloads {
  readonly #all = new Map<string, Download>();

  /** Returns the first result page of the backup `name`, or the one at `cursor`. See `ArchivePage.window`. */
  async read(store: BackupStore, name: string, cursor: string | undefined): Promise<ArchivePage> {
    if (cursor === undefined) return this.#next(this.#begin(store, name));
    const [id, position, skip] = cursor.split('.');
    const download = this.#all.get(id!);
    const number = Number(position) + Number(skip ?? 0);
    const window = skip === undefined ? 1 : WINDOW;
    if (download === undefined || number >= download.count + window) throw expired();
    download.readAt = performance.now();
    const { pages } = download;
    while (download.count <= number) {
      const page = this.#next(download);
      // Its own request may not have arrived yet.
      page.catch(() => {});
      pages.set(download.count - 1, page);
    }
    for (const old of pages.keys()) if (old < download.count - window) pages.delete(old);
    return pages.get(number) ?? Promise.reject(expired());
  }

  #begin(store: BackupStore, name: string): Download {
    for (const { id, isFinished } of this.#all.values())
      if (isFinished && this.#all.size >= MAX_DOWNLOADS) this.#all.delete(id);
    if (this.#all.size >= MAX_DOWNLOADS)
      throw new QuorliteError(
        'OVERLOADED',
        `${MAX_DOWNLOADS} backup downloads are already running`,
      );
    const download: Download = {
      id: crypto.randomUUID(),
      source: inPages(archiveOf(store, name)),
      pages: new Map(),
      count: 0,
      reading: 0,
      readAt: 0,
      isFinished: false,
    };
    this.#all.set(download.id, download);
    return download;
  }

  /** A generator serves concurrent calls in order. */
  async #next(download: Download): Promise<ArchivePage> {
    const cursor = `${download.id}.${++download.count}`;
    download.reading++;
    const { done, value } = await download.source.next().catch((error) => {
      this.#all.delete(download.id);
      throw error;
    });
    download.reading--;
    download.readAt = performance.now();
    if (!done) return { base64: toBase64(value), cursor, window: WINDOW };
    // A generator is also done after an error.
    if (!this.#all.has(download.id)) throw expired();
    download.isFinished = true;
    return { base64: '', cursor: null };
  }

  close(cursor: string): void {
    this.#all.delete(cursor.split('.')[0]!);
  }

  expire(): void {
    for (const { id, reading, readAt } of this.#all.values())
      if (reading === 0 && performance.now() - readAt > IDLE_MS) this.#all.delete(id);
  }
}

function expired(): QuorliteError {
  const why = 'the download was idle for a minute, or the leader changed: restart the download';
  return new QuorliteError('SNAPSHOT_TOO_OLD', why);
}

async function* inPages(chunks: AsyncIterable<Uint8Array>): Download['source'] {
  let page: Uint8Array[] = [];
  let remaining = PAGE_BYTES;
  for await (let chunk of chunks) {
    while (chunk.length >= remaining) {
      yield join([...page, chunk.subarray(0, remaining)]);
      chunk = chunk.subarray(remaining);
      page = [];
      remaining = PAGE_BYTES;
    }
    page.push(chunk);
    remaining -= chunk.length;
  }
  yield join(page);
}

/**
 * Yields a tar file of a chain's newest base and the log after it. Objects are copied as stored, so
 * they stay encrypted, and the unpacked file is a valid backup directory.
 * Throws `NOT_FOUND`, or `CORRUPT` at a damaged object.
 */
async function* archiveOf(store: BackupStore, name: string): AsyncGenerator<Uint8Array, void> {
  const chain = await readChain(store, name);
  if (chain === null) throw noSuchBackup(name, 'run quorlite backup list to see the backup names');
  const { writtenAt, tail, end } = chain;
  const base = chain.bases.at(-1)!;
  // The head comes first, so that a truncated file is recognized as missing log pieces.
  const head: HeadHeader = { base: base.name, piece: tail?.first ?? 0 };
  yield* member(headKey(name), await encodeObject(headKey(name), head), writtenAt);
  for await (const { key, bytes } of storedBase(store, base)) yield* member(key, bytes, writtenAt);
  for await (const { key, bytes, header } of storedPieces(store, base)) {
    yield* member(key, bytes, writtenAt);
    if (header.index >= end.index) break;
  }
  yield new Uint8Array(2 * BLOCK_BYTES);
}

/** One POSIX ustar member. Keys are ASCII and fit its 100-byte name field. */
function member(key: string, bytes: Uint8Array, wallMs: number): Uint8Array[] {
  const header = new Uint8Array(BLOCK_BYTES);
  const write = (at: number, text: string): void => header.set(new TextEncoder().encode(text), at);
  const octal = (value: number, digits: number): string =>
    `${value.toString(8).padStart(digits, '0')}\0`;
  write(0, key);
  write(100, octal(0o600, 7) + octal(0, 7) + octal(0, 7));
  write(124, octal(bytes.length, 11) + octal(Math.floor(wallMs / 1000), 11));
  write(148, '        0');
  write(257, 'ustar\u000000');
  const checksum = header.reduce((sum, byte) => sum + byte, 0);
  write(148, octal(checksum, 6));
  return [header, bytes, new Uint8Array(-bytes.length & (BLOCK_BYTES - 1))];
}
