/**
 * A backup store in a local directory. Each object is written to a temporary file, synced and
 * renamed. Only the owner can read it.
 */

import { randomBytes } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import type { Dirent } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type { BackupStore, Bytes } from '../../backup/stores/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { plainBytes } from '../buffers.ts';
import { DIRECTORY_SYNC_MODE, isDiskFailure, renameEntryAsync } from './directory-entries.ts';
import { inTurn } from './directory-queue.ts';
import { createdDirectories, inheritOwnerAsync } from './file-owner.ts';
import { syncHandle } from './sync-threads.ts';
import { link, open, readdir, rmdir, unlink } from './unhooked-fs.ts';

/** The directory is created with the first object. */
export class FolderStore implements BackupStore {
  readonly label: string;
  readonly canBeUnmounted = true;
  readonly #signal: AbortSignal | undefined;

  constructor(path: string, signal?: AbortSignal) {
    this.label = resolve(path);
    this.#signal = signal;
    // Each waiting operation listens.
    if (signal) setMaxListeners(0, signal);
  }

  async put(key: string, bytes: Bytes): Promise<void> {
    await this.#write(key, bytes, renameEntryAsync);
  }

  create(key: string, bytes: Bytes): Promise<boolean> {
    return this.#write(key, bytes, async (temporary, path) => {
      try {
        await link(temporary, path);
      } catch {
        if ((await readObject(path, 1)) !== null) return false;
        // The file system has no hard links.
        await renameEntryAsync(temporary, path);
      }
      return true;
    });
  }

  #write<T>(key: string, bytes: Bytes, name: (from: string, to: string) => Promise<T>): Promise<T> {
    return this.#at(key, 'writing', async (path) => {
      const made = await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      for (const created of createdDirectories(made, dirname(path)))
        await inheritOwnerAsync(created);
      const temporary = `${path}.${randomBytes(4).toString('hex')}.tmp`;
      try {
        const file = await open(temporary, 'wx', 0o600);
        try {
          await inheritOwnerAsync(temporary);
          await file.writeFile(bytes);
          await syncHandle(file);
        } finally {
          await file.close();
        }
        const result = await name(temporary, path);
        await syncFolders(dirname(path), dirname(made ?? path));
        return result;
      } finally {
        await removeFile(temporary);
      }
    });
  }

  get(key: string, maxBytes?: number): Promise<Bytes | null> {
    return this.#at(key, 'reading', (path) => readObject(path, maxBytes));
  }

  async *list(folder: string, after: string = ''): AsyncGenerator<string> {
    for (const entry of await this.#entries(folder)) {
      const key = `${folder}/${entry.name}`;
      if (key <= after && !after.startsWith(`${key}/`)) continue;
      if (entry.isDirectory()) yield* this.list(key, after);
      else yield key;
    }
  }

  async folders(): Promise<string[]> {
    return (await this.#entries('.'))
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => name);
  }

  #entries(folder: string): Promise<Dirent[]> {
    return this.#at(folder, 'listing', async (path) => {
      const entries = await readdir(path, { withFileTypes: true }).catch(unlessMissing);
      return (entries ?? []).sort((a, b) => (a.name < b.name ? -1 : 1));
    });
  }

  delete(key: string): Promise<void> {
    return this.#at(key, 'deleting', async (path) => {
      await removeFile(path);
      try {
        for (let at = dirname(path); at !== this.label; at = dirname(at)) await rmdir(at);
      } catch {
        // Stops at the first directory that is not empty.
      }
    });
  }

  async #at<T>(key: string, doing: string, work: (path: string) => Promise<T>): Promise<T> {
    this.#signal?.throwIfAborted();
    try {
      if (key.split(/[\\/]/).includes('..'))
        throw new Error('the path is outside the backup directory');
      return await inTurn(this.label, this.#signal, () => work(join(this.label, key)));
    } catch (cause) {
      if (cause === this.#signal?.reason) throw cause;
      const message = `${this.label}: ${doing} ${key} failed: ${(cause as Error).message}`;
      const hint = this.label.endsWith('.tar')
        ? 'unpack the download with tar -xf, and pass the resulting directory'
        : undefined;
      throw new QuorliteError('STORAGE_FAILED', message, { cause, hint });
    }
  }
}

async function readObject(path: string, maxBytes?: number): Promise<Bytes | null> {
  const file = await open(path).catch(unlessMissing);
  if (file === null) return null;
  try {
    if (maxBytes === undefined) return plainBytes(await file.readFile());
    const { buffer, bytesRead } = await file.read(new Uint8Array(maxBytes), 0, maxBytes, 0);
    return buffer.subarray(0, bytesRead);
  } finally {
    await file.close();
  }
}

/** Syncs `folder` and its ancestors up to `top`. */
async function syncFolders(folder: string, top: string): Promise<void> {
  try {
    const handle = await open(folder, DIRECTORY_SYNC_MODE);
    await syncHandle(handle).finally(() => handle.close());
  } catch (error) {
    // Some file systems cannot sync directories, and an ancestor may be inaccessible.
    if (isDiskFailure(error)) throw error;
  }
  if (folder.length > top.length) await syncFolders(dirname(folder), top);
}

function unlessMissing(error: NodeJS.ErrnoException): null {
  if (error.code === 'ENOENT') return null;
  throw error;
}

/** `rm` would make further calls of `node:fs`, which the drop-in drivers intercept. */
async function removeFile(path: string): Promise<void> {
  try {
    await unlink(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}
