/** Downloads a backup in chunks, and closes the node's cursor if the caller stops early. */
import type { ArchivePage, BackupRequest } from '../node/backup-contract.ts';
import { decodeBase64 } from '../util/base64.ts';

/** Yields the chunks of the backup's tar file. */
export async function* download(
  send: (request: BackupRequest) => Promise<unknown>,
  name: string,
): AsyncGenerator<Uint8Array, void> {
  let cursor: string | undefined;
  try {
    do {
      const page = (await send({ op: 'read', name, cursor })) as ArchivePage;
      cursor = page.cursor ?? undefined;
      if (page.base64 !== '') yield decodeBase64(page.base64)!;
    } while (cursor !== undefined);
  } finally {
    if (cursor !== undefined) await send({ op: 'close', cursor }).catch(() => {});
  }
}
