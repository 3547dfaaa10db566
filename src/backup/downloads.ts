/** How many downloads of backups a node serves at a time, in pages of which size, and when it forgets one that nobody reads. */
import type { ArchivePage } from '../node/backup-contract.ts';
import { encodeBase64 } from '../wire/base64.ts';
import { QuorliteError } from '../wire/error.ts';
import { archiveOf } from './archive.ts';
import { join } from './bytes.ts';
import type { BackupStore } from './stores/contract.ts';

const MAX_DOWNLOADS = 4;
/** Small enough for a frame between nodes to hold up no other. */
const PAGE_BYTES = 192 * 1024;
const IDLE_MS = 60_000;

interface Download {
  readonly pages: AsyncGenerator<Uint8Array, void>;
  readonly readAt: number;
}

/** The downloads that are under way. A cursor is good for one page, so that none is skipped unnoticed. */
export class Downloads {
  readonly #waiting = new Map<string, Download>();
  #reading = 0;

  /** The first page of the backup `name`, or the one at `cursor`. */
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
  let room = PAGE_BYTES;
  for await (let chunk of chunks) {
    while (chunk.length >= room) {
      yield join([...page, chunk.subarray(0, room)]);
      chunk = chunk.subarray(room);
      page = [];
      room = PAGE_BYTES;
    }
    page.push(chunk);
    room -= chunk.length;
  }
  yield join(page);
}
