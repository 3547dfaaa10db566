/** File inputs for imports. Streams are spooled to a private temporary file. */
import { type FileHandle, open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ImportFile } from '../../client/import-contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { temporaryDirectory } from './system.ts';

/** Read-ahead for sequential reads. */
const READ_AHEAD_BYTES = 512 * 1024;

export interface OpenFile extends ImportFile {
  close(): Promise<void>;
}

/** A pipe is spooled. Throws system errors unchanged. */
export async function openFile(path: string, name: string = path): Promise<OpenFile> {
  const handle = await open(path, 'r');
  const stat = await handle.stat();
  if (stat.isFile()) return fileOf(handle, name, stat.size);
  return spool(handle.createReadStream(), name);
}

/**
 * The file is unlinked immediately, so a crash leaves nothing behind. Throws `STORAGE_FAILED`, or
 * the error of `chunks`.
 */
export async function spool(chunks: AsyncIterable<Uint8Array>, name: string): Promise<OpenFile> {
  function spoolFailed(cause: NodeJS.ErrnoException): never {
    throw new QuorliteError(
      'STORAGE_FAILED',
      `${name} cannot be written to ${temporaryDirectory()}: ${cause.code}`,
      {
        hint: 'set TMPDIR to a directory with enough free space, or pass a file to quorlite import; nothing was imported',
        cause,
      },
    );
  }
  const path = join(temporaryDirectory(), `quorlite-import-${crypto.randomUUID()}`);
  const handle = await open(path, 'wx+', 0o600).catch(spoolFailed);
  try {
    await rm(path).catch(spoolFailed);
    let size = 0;
    for await (const chunk of chunks) {
      for (let at = 0; at < chunk.length; ) {
        at += (await handle.write(chunk, at, chunk.length - at, size + at).catch(spoolFailed))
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
  let buffer = new Uint8Array(0);
  let bufferOffset = 0;
  return {
    name,
    size,
    async read(offset, length) {
      const end = bufferOffset + buffer.length;
      if (offset < bufferOffset || offset + length > end) {
        const bytes = new Uint8Array(offset === end ? Math.max(length, READ_AHEAD_BYTES) : length);
        buffer = bytes.subarray(0, (await handle.read(bytes, 0, bytes.length, offset)).bytesRead);
        bufferOffset = offset;
      }
      return buffer.subarray(offset - bufferOffset, offset - bufferOffset + length);
    },
    close: () => handle.close(),
  };
}
