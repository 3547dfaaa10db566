/** Files on a disk as inputs of an import, and where a stream is put aside: in the system's temporary folder, for its owner alone. */
import { type FileHandle, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ImportFile } from '../../import/contract.ts';
import { QuorliteError } from '../../wire/error.ts';

/** Who reads on where the last read ended gets so much at once. */
const AHEAD_BYTES = 512 * 1024;

/** A file that somebody has to close. */
export interface OpenFile extends ImportFile {
  close(): Promise<void>;
}

/** A pipe is put aside. Throws what the system says. */
export async function openFile(path: string, name: string = path): Promise<OpenFile> {
  const handle = await open(path, 'r');
  const stat = await handle.stat();
  if (stat.isFile()) return fileOf(handle, name, stat.size);
  return spool(handle.createReadStream(), name);
}

/** The file has no name, so nothing is left when the process dies. Throws `STORAGE_FAILED`, and what `chunks` throws. */
export async function spool(chunks: AsyncIterable<Uint8Array>, name: string): Promise<OpenFile> {
  function noRoom(cause: NodeJS.ErrnoException): never {
    throw new QuorliteError(
      'STORAGE_FAILED',
      `${name} cannot be written to ${tmpdir()}: ${cause.code}`,
      {
        hint: 'set TMPDIR to a directory with enough free space, or pass a file to quorlite import; nothing was imported',
        cause,
      },
    );
  }
  const path = join(tmpdir(), `quorlite-import-${crypto.randomUUID()}`);
  const handle = await open(path, 'wx+', 0o600).catch(noRoom);
  try {
    await rm(path).catch(noRoom);
    let size = 0;
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length; ) {
        at += (await handle.write(chunk, at, chunk.length - at, size + at).catch(noRoom))
          .bytesWritten;
      }
      size += chunk.length;
    }
    return fileOf(handle, name, size);
  } catch (error) {
    await handle.close();
    throw error;
  }
}

function fileOf(handle: FileHandle, name: string, size: number): OpenFile {
  let held = new Uint8Array(0);
  let heldAt = 0;
  return {
    name,
    size,
    async read(offset, length) {
      const end = heldAt + held.length;
      if (offset < heldAt || offset + length > end) {
        const bytes = new Uint8Array(offset === end ? Math.max(length, AHEAD_BYTES) : length);
        held = bytes.subarray(0, (await handle.read(bytes, 0, bytes.length, offset)).bytesRead);
        heldAt = offset;
      }
      return held.subarray(offset - heldAt, offset - heldAt + length);
    },
    close: () => handle.close(),
  };
}
