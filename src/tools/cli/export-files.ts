/**
 * Writes an export to disk or standard output. Files are written under a temporary name, synced and
 * renamed, so the final name is always complete. Only the owner can read them.
 */

import { randomBytes } from 'node:crypto';
import { lstatSync, readdirSync } from 'node:fs';
import { type FileHandle, mkdir, open } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import {
  DIRECTORY_SYNC_MODE,
  removeEntry,
  renameEntryAsync,
} from '../../runtime/servers/directory-entries.ts';
import { syncHandle } from '../../runtime/servers/sync-threads.ts';
import { amendError, QuorliteError } from '../../util/error.ts';
import { FILE_MARK } from '../../wire/export-format.ts';
import type { Output } from './output.ts';
import { removeOnSignal } from './stop-request.ts';
import { UsageError } from './usage.ts';

type Chunks = AsyncIterable<Uint8Array>;

export interface Destination {
  readonly path: string;
  readonly folder?: boolean | undefined;
  /** Whether an existing file may be replaced. A directory never is. */
  readonly replace: boolean;
}

/** Writes an export to standard output. */
export async function printExport(chunks: Chunks, output: Output): Promise<void> {
  for await (const chunk of chunks) await output.write(chunk);
}

/** Writes an export atomically and prints a summary. */
export async function saveExport(chunks: Chunks, to: Destination, output: Output): Promise<void> {
  const path = resolve(to.path);
  const partial = `${path}.${randomBytes(4).toString('hex')}.partial`;
  const files = new Files();
  checkFree(to);
  const stopListening = removeOnSignal(partial);
  try {
    await (to.folder ? writeFolder : writeFile)(chunks, partial, files);
    checkFree(to);
    await renameEntryAsync(partial, path);
    await syncFolder(dirname(path));
  } catch (error) {
    await files.end().catch(() => {});
    removeEntry(partial);
    throw notWritten(to.path, error);
  } finally {
    stopListening();
  }
  const { count, bytes } = files;
  const size = `${to.folder ? `${count} files, ` : ''}${bytes.toLocaleString('en')} bytes`;
  output.result({ path, files: count, bytes }, () => output.line(`wrote ${to.path}: ${size}`));
}

function checkFree({ path, folder, replace }: Destination): void {
  const stat = (name: string) => lstatSync(resolve(name), { throwIfNoEntry: false });
  const journal = [`${path}-wal`, `${path}-journal`].find((name) => !folder && stat(name));
  if (journal !== undefined) {
    const hint = 'choose another name, or close the program that has this database open';
    throw new UsageError(`SQLite would apply ${journal} to the new file`, hint);
  }
  const found = stat(path);
  if (found === undefined) return;
  if (folder) {
    if (found.isDirectory() && readdirSync(path).length === 0) return;
    throw new UsageError(
      `${path} already exists and is not an empty directory`,
      'choose another name',
    );
  }
  if (!found.isFile()) {
    const hint = 'end a directory name with /, or use - for standard output';
    throw new UsageError(`${path} already exists and is not a regular file`, hint);
  }
  if (!replace) throw new UsageError(`${path} already exists`, 'add --force to overwrite it');
}

async function writeFile(chunks: Chunks, path: string, files: Files): Promise<void> {
  await files.begin(path);
  for await (const chunk of chunks) await files.write(chunk);
  await files.end();
}

async function writeFolder(chunks: Chunks, path: string, files: Files): Promise<void> {
  await mkdir(path, { mode: 0o700 });
  /** The file name being read between two marks; null inside a file's content. */
  let name: Uint8Array[] | null = null;
  for await (const chunk of chunks) {
    for (let at = 0; at < chunk.length;) {
      const mark = chunk.indexOf(FILE_MARK, at);
      const piece = chunk.subarray(at, mark < 0 ? undefined : mark);
      at += piece.length + 1;
      if (name === null) await files.write(piece);
      else name.push(piece);
      if (mark < 0) break;
      if (name !== null) await files.begin(join(path, basename(Buffer.concat(name).toString())));
      name = name === null ? [] : null;
    }
  }
  await files.end();
  await syncFolder(path);
}

class Files {
  count = 0;
  bytes = 0;
  #open: FileHandle | null = null;

  async begin(path: string): Promise<void> {
    await this.end();
    this.#open = await open(path, 'wx', 0o600);
    this.count++;
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      at += (await this.#open!.write(bytes, at, bytes.length - at)).bytesWritten;
    }
    this.bytes += bytes.length;
  }

  async end(): Promise<void> {
    const file = this.#open;
    this.#open = null;
    if (file) await syncHandle(file).finally(() => file.close());
  }
}

/** Best effort: Windows cannot sync a directory. */
async function syncFolder(path: string): Promise<void> {
  await open(path, DIRECTORY_SYNC_MODE)
    .then((folder) => syncHandle(folder).finally(() => folder.close()))
    .catch(() => {});
}

function notWritten(path: string, error: unknown): unknown {
  if (error instanceof UsageError) return error;
  const message = `${path} was not written: ${(error as Error).message}`;
  const outcome = 'not-applied';
  if (error instanceof QuorliteError) return amendError(error, { message, outcome });
  const hint = 'check that its directory exists, is writable and has free space';
  return new QuorliteError('STORAGE_FAILED', message, { outcome, hint, cause: error });
}
