/**
 * Backup downloads: serves a backup as a tar file, one cursor-addressed result page per request.
 */
import type { ArchivePage } from '../node/backup-contract.ts';
import { encodeBase64 } from '../wire/base64.ts';
import { QuorliteError } from '../wire/error.ts';
import { archiveOf } from './archive.ts';
import { join } from './bytes.ts';
import type { BackupStore } from './stores/contract.ts';

const MAX_DOWNLOADS = 4;
/** Small enough that a frame between nodes does not delay other frames. */
const PAGE_BYTES = 192 * 1024;
const IDLE_MS = 60_000;

interface Download {
  readonly pages: AsyncGenerator<Uint8Array, void>;
  readonly readAt: number;
}

/**
 * The downloads in progress. A cursor is single-use, so that no result page is skipped unnoticed.
 */
export class Downloads {
  readonly #waiting = new Map<string, Download>();
  #reading = 0;

  /** Returns the first result page of the backup `name`, or the one at `cursor`. */
  async read(store: BackupStore, name: string, cursor: string | undefined): Promise<ArchivePage> {
    const pages = cursor === undefined ? this.#begin(store, name) : this.#resume(cursor);
    this.#reading++;
    const { done, value } = await pages.next().finally(() => this.#reading--);
    if (done) return { base64: '', cursor: null };
    const next = crypto.randomUUID();
    this.#waiting.set(next, { pages, readAt: performance.now() });
    return { base64: encodeBase64(value), cursor: next };
  }

  #begin(store: BackupStore, name: string): Download['pages'] {
    if (this.#waiting.size + this.#reading < MAX_DOWNLOADS) return inPages(archiveOf(store, name));
    throw new QuorliteError('OVERLOADED', `${MAX_DOWNLOADS} backup downloads are already running`);
  }

  #resume(cursor: string): Download['pages'] {
    const download = this.#waiting.get(cursor);
    this.close(cursor);
    if (download !== undefined) return download.pages;
    const why = 'the download was idle for a minute, or the leader changed: restart the download';
    throw new QuorliteError('SNAPSHOT_TOO_OLD', why);
  }

  close(cursor: string): void {
    this.#waiting.delete(cursor);
  }

  expire(): void {
    for (const [cursor, { readAt }] of this.#waiting) {
      if (performance.now() - readAt > IDLE_MS) this.close(cursor);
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
