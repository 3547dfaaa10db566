/** Downloads a backup page by page, and tells the node when the reader gives up. */
import type { ArchivePage, BackupRequest } from '../node/backup-contract.ts';
import { decodeBase64 } from '../wire/base64.ts';

/** The chunks of its tar file. */
export async function* download(
  ask: (request: BackupRequest) => Promise<unknown>,
  name: string,
): AsyncGenerator<Uint8Array, void> {
  let cursor: string | undefined;
  try {
    do {
      const page = (await ask({ op: 'read', name, cursor })) as ArchivePage;
      cursor = page.cursor ?? undefined;
      if (page.base64 !== '') yield decodeBase64(page.base64)!;
    } while (cursor !== undefined);
  } finally {
    if (cursor !== undefined) await ask({ op: 'close', cursor }).catch(() => {});
  }
}
