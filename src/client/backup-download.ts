/** Downloads a backup in chunks, and closes the node's cursor if the caller stops early. */
import { fromBase64 } from '@exodus/bytes/base64.js';
import type { ArchivePage, BackupRequest } from '../node/backup-contract.ts';
import type { QuorliteError } from '../util/error.ts';

/** A result page that takes this long fills the link by itself. */
const PAGE_MS = 4_000;

/**
 * Yields the chunks of the backup's tar file. It requests more result pages concurrently while each arrives well within
 * `timeoutMs`; without that, one at a time.
 */
export async function* download(
  send: (request: BackupRequest) => Promise<unknown>,
  name: string,
  timeoutMs: number = 0,
  now: () => number = () => 0,
): AsyncGenerator<Uint8Array, void> {
  const ahead: Promise<ArchivePage>[] = [];
  let targetMs = Math.min(PAGE_MS, timeoutMs / 3);
  let concurrency = 1;
  let cursor: string | undefined;
  let window: number | undefined;

  async function read(skip: number): Promise<ArchivePage> {
    const sentAt = now();
    const page = (await send({
      op: 'read',
      name,
      cursor: window ? `${cursor}.${skip}` : cursor,
    })) as ArchivePage;
    const step = now() - sentAt < targetMs ? 1 : -1;
    concurrency = Math.max(1, Math.min(concurrency + step, page.window ?? 1));
    return page;
  }

  /** The node may buffer less for a client than a whole window. */
  async function readAlone(error: QuorliteError): Promise<ArchivePage> {
    if (error.code !== 'OVERLOADED' || !window) throw error;
    targetMs = 0;
    concurrency = 1;
    await Promise.allSettled(ahead);
    return read(0);
  }

  try {
    do {
      while (ahead.length < concurrency) {
        ahead.push(read(ahead.length));
        // Errors are reported in the order of the result pages.
        ahead.at(-1)!.catch(() => {});
      }
      const page = await ahead.shift()!.catch(readAlone);
      cursor = page.cursor ?? undefined;
      window = page.window;
      const bytes = page.bytes ?? fromBase64(page.base64);
      if (bytes.length > 0) yield bytes;
    } while (cursor !== undefined);
  } finally {
    if (cursor !== undefined) await send({ op: 'close', cursor }).catch(() => {});
  }
}
