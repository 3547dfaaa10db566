/** How keys and downloads are written: never over a file, readable by their owner alone, and not left behind in part. */
import { open, rm, writeFile } from 'node:fs/promises';
import { QuorliteError } from '../../wire/error.ts';

/** Writes and syncs a file; resolves to its size. Throws `CONFLICT`, `STORAGE_FAILED`, or what `content` throws. */
export async function writeNewFile(
  path: string,
  content: string | AsyncIterable<Uint8Array>,
): Promise<number> {
  const file = await open(path, 'wx', 0o600).catch((error) => refuse(path, error));
  try {
    await writeFile(file, content);
    await file.sync();
    return (await file.stat()).size;
  } catch (error) {
    await rm(path, { force: true });
    return refuse(path, error as Error);
  } finally {
    await file.close();
  }
}

function refuse(path: string, cause: NodeJS.ErrnoException): never {
  if (cause instanceof QuorliteError) throw cause;
  if (cause.code !== 'EEXIST') {
    throw new QuorliteError('STORAGE_FAILED', `${path} was not written: ${cause.message}`, {
      cause,
    });
  }
  throw new QuorliteError('CONFLICT', `${path} already exists and was not changed`, {
    retryable: false,
    hint: 'choose another file name',
  });
}
