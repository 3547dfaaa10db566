/** Serves a backup as a tar file, one cursor-addressed result page per request. */
import type { ArchivePage } from '../node/backup-contract.ts';
import { encodeBase64 } from '../util/base64.ts';
import { QuorliteError } from '../util/error.ts';
import { join } from './bytes.ts';
import { storedBase } from './format/base.ts';
import { readChain } from './format/catalog.ts';
import { storedPieces } from './format/log.ts';
import { encodeObject, type HeadHeader } from './format/object.ts';
import { headKey } from './format/object-keys.ts';
import type { BackupStore } from './stores/contract.ts';

const MAX_DOWNLOADS = 4;
/** Small enough that a frame between nodes does not delay other frames. */
const PAGE_BYTES = 192 * 1024;
const IDLE_MS = 60_000;

const BLOCK_BYTES = 512;

interface Download {
  readonly pages: AsyncGenerator<Uint8Array, void>;
  /** The cursor of the next result page; null after the last. */
  cursor: string | null;
  /** Repeated for a client that has lost the response. */
  latest?: { readonly cursor: string; readonly page: Promise<ArchivePage> };
  /** Infinite during a read. */
  readAt: number;
}

/** A cursor always returns the same result page, so that none is skipped unnoticed. */
export class Downloads {
  readonly #all = new Set<Download>();

  /** Returns the first result page of the backup `name`, or the one at `cursor`. */
  async read(store: BackupStore, name: string, cursor: string | undefined): Promise<ArchivePage> {
    if (cursor === undefined) return this.#next(this.#begin(store, name));
    const download = this.#find(cursor);
    if (download === undefined) {
      const why = 'the download was idle for a minute, or the leader changed: restart the download';
      throw new QuorliteError('SNAPSHOT_TOO_OLD', why);
    }
    download.readAt = Math.max(download.readAt, performance.now());
    if (download.latest?.cursor !== cursor)
      download.latest = { cursor, page: this.#next(download) };
    return download.latest.page;
  }

  #begin(store: BackupStore, name: string): Download {
    for (const old of this.#all)
      if (old.cursor === null && this.#all.size >= MAX_DOWNLOADS) this.#all.delete(old);
    if (this.#all.size >= MAX_DOWNLOADS)
      throw new QuorliteError(
        'OVERLOADED',
        `${MAX_DOWNLOADS} backup downloads are already running`,
      );
    const pages = inPages(archiveOf(store, name));
    const download = { pages, cursor: crypto.randomUUID(), readAt: Infinity };
    this.#all.add(download);
    return download;
  }

  async #next(download: Download): Promise<ArchivePage> {
    download.readAt = Infinity;
    const { done, value } = await download.pages.next().catch((error) => {
      this.#all.delete(download);
      throw error;
    });
    download.readAt = performance.now();
    download.cursor = done ? null : crypto.randomUUID();
    return { base64: done ? '' : encodeBase64(value), cursor: download.cursor };
  }

  #find(cursor: string): Download | undefined {
    return [...this.#all].find((one) => one.cursor === cursor || one.latest?.cursor === cursor);
  }

  close(cursor: string): void {
    const download = this.#find(cursor);
    if (download !== undefined) this.#all.delete(download);
  }

  expire(): void {
    for (const download of this.#all) {
      if (performance.now() - download.readAt > IDLE_MS) this.#all.delete(download);
    }
  }
}

async function* inPages(chunks: AsyncIterable<Uint8Array>): Download['pages'] {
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
  if (chain === null) {
    throw new QuorliteError(
      'NOT_FOUND',
      `there is no backup ${JSON.stringify(name.slice(0, 64))}`,
      {
        hint: 'run quorlite backup list to see the backup names',
      },
    );
  }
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
