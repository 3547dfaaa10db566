/** File helpers: complete reads and writes, atomic replacement, and conversion of disk errors. */
import { FileError, type FileFolder, type FileHandle } from '../platform/files.ts';
import { type Outcome, QuorliteError } from '../util/error.ts';
import { entriesOf, type SyncSteps } from './syncs.ts';

/**
 * Writes all of `bytes`, continuing after short writes. Throws `FileError` if a write makes no
 * progress.
 */
export function writeFully(handle: FileHandle, bytes: Uint8Array, position: number): void {
  let written = handle.write(bytes, position);
  while (written < bytes.length) {
    const more = handle.write(bytes.subarray(written), position + written);
    if (more <= 0) throw new FileError('io', `a write stopped after ${written} bytes`);
    written += more;
  }
}

/** Reads up to `out.length` bytes, continuing after short reads. Returns the number read. */
export function readFully(handle: FileHandle, out: Uint8Array, position: number): number {
  let read = 0;
  while (read < out.length) {
    const more = handle.read(read === 0 ? out : out.subarray(read), position + read);
    if (more <= 0) break;
    read += more;
  }
  return read;
}

/** The whole content of a file of at most `limit` bytes; null when it is longer or fails authentication. */
export function readWhole(folder: FileFolder, name: string, limit: number): Uint8Array | null {
  const handle = folder.open(name, { create: false });
  try {
    const size = handle.size();
    if (size > limit) return null;
    const bytes = new Uint8Array(size);
    return bytes.subarray(0, readFully(handle, bytes, 0));
  } catch (error) {
    if (error instanceof CorruptFile) return null;
    throw error;
  } finally {
    handle.close();
  }
}

/**
 * Replaces a small file atomically and durably: temp → sync → rename → folder sync (rule S1). After a crash the file
 * holds the old bytes or the new ones.
 */
export function replaceFile(folder: FileFolder, name: string, bytes: Uint8Array): void {
  if (folder.overwrite?.(name, bytes)) return;
  for (const target of replaceInSteps(folder, name, bytes)) target.sync();
}

export function* replaceInSteps(folder: FileFolder, name: string, bytes: Uint8Array): SyncSteps {
  const temp = `${name}.tmp`;
  yield* writeSynced(folder, temp, bytes);
  folder.rename(temp, name);
  yield entriesOf(folder);
}

export function* writeSynced(folder: FileFolder, name: string, bytes: Uint8Array): SyncSteps {
  const handle = folder.open(name, { create: true });
  try {
    handle.truncate(0);
    writeFully(handle, bytes, 0);
    yield handle;
  } finally {
    handle.close();
  }
}

export function storageFailed(label: string, error: FileError, outcome: Outcome): QuorliteError {
  return new QuorliteError('STORAGE_FAILED', `${label}: ${error.message}`, {
    outcome,
    hint: remedyFor(error),
    cause: error,
  });
}

function remedyFor({ kind, message }: FileError): string {
  if (kind === 'no-space')
    return 'free space on this disk, then start the node again; no acknowledged write is lost';
  const remedy = message.includes('EACCES')
    ? "make the node's user the owner of the data directory (chown -R)"
    : 'check the disk and its file system';
  return `${remedy}, then start the node again`;
}

/** Runs `work`, and converts its `FileError` to `STORAGE_FAILED`. */
export function guardFiles<T>(label: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    if (error instanceof FileError) throw storageFailed(label, error, 'unknown');
    throw error;
  }
}

/** Runs `work`, and returns null if it throws a `FileError`. */
export function unlessFileError<T>(work: () => T): T | null {
  try {
    return work();
  } catch (error) {
    if (error instanceof FileError) return null;
    throw error;
  }
}

/** Removes a file if it exists. A failure only wastes space and is ignored. */
export function discardFile(folder: FileFolder, name: string): void {
  unlessFileError(() => folder.exists(name) && folder.remove(name));
}

/** Runs `commit` unless `error` is set. Converts an error from either into the one to report. */
export function settle(label: string, error: unknown, commit: () => void): QuorliteError | null {
  try {
    if (error !== null) throw error;
    commit();
    return null;
  } catch (failure) {
    if (failure instanceof QuorliteError) return failure;
    if (failure instanceof FileError) return storageFailed(label, failure, 'unknown');
    throw failure;
  }
}

/** `CORRUPT` with the position of the damage. */
export class CorruptFile extends QuorliteError {
  readonly #position: { readonly file: string; readonly offset: number };

  constructor(file: string, offset: number, what: string) {
    super('CORRUPT', `${file} at offset ${offset}: ${what}`, { outcome: 'unknown' });
    this.#position = { file, offset };
  }

  /** Not a field, because fields are sent to clients. */
  get position(): { readonly file: string; readonly offset: number } {
    return this.#position;
  }

  /** The browser's `encryption.js` has its own copy of this class. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof QuorliteError && value.code === 'CORRUPT' && 'position' in value;
  }
}

export function corruptFile(file: string, offset: number, what: string): QuorliteError {
  return new CorruptFile(file, offset, what);
}

/** Rethrows anything but a `FileError`, because that indicates a bug. */
export function fileErrorOf(error: unknown): FileError {
  if (error instanceof FileError) return error;
  throw error;
}
