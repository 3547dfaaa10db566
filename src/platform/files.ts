/**
 * The file layer under the log and checkpoints: one flat directory with synchronous access, which
 * Node.js, Deno, Bun and OPFS all provide. Tests inject faults here. In the virtual runtime, a
 * crash may preserve, lose, tear or reorder unsynced writes.
 *
 * Every method may throw `FileError`. After a failed `sync` the file's state is unknown, and the
 * node stops (rule D3).
 */

export type FileErrorKind = 'not-found' | 'no-space' | 'io' | 'locked' | 'closed';

/** A failed file operation. Its `cause` is the operating system's error. */
export class FileError extends Error {
  override readonly name = 'FileError';
  readonly kind: FileErrorKind;
  constructor(kind: FileErrorKind, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.kind = kind;
  }

  /** The browser's `encryption.js` has its own copy of this class. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof Error && value.name === 'FileError';
  }
}

/** Whether `error` is a `FileError`, or was caused by one. */
export function isFileFailure(error: unknown): boolean {
  return error instanceof FileError || (error instanceof Error && isFileFailure(error.cause));
}

/** Whether a file could not be opened for lack of descriptors. That says nothing about the disk, and usually passes. */
export function isDescriptorShortage(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { code, cause } = error as Error & { readonly code?: unknown };
  return code === 'EMFILE' || code === 'ENFILE' || isDescriptorShortage(cause);
}

export interface FileHandle {
  size(): number;
  /** Reads up to `out.length` bytes at `position`. Returns the number of bytes read. */
  read(out: Uint8Array, position: number): number;
  /** Returns the number of bytes written. A short write does not throw. */
  write(bytes: Uint8Array, position: number): number;
  truncate(size: number): void;
  /** Blocks until the data and the size are durable. */
  sync(): void;
  /**
   * Like `sync`, but on another thread if the runtime has one. Calls `done` exactly once,
   * asynchronously.
   */
  syncAsync(done: (error: FileError | null) => void): void;
  close(): void;
}

/** A directory that belongs to one node. */
export interface FileFolder {
  /** A name for messages, such as the path. */
  readonly label: string;
  open(name: string, options: { create: boolean }): FileHandle;
  list(): string[];
  exists(name: string): boolean;
  rename(from: string, to: string): void;
  remove(name: string): void;
  /** Replaces a file's bytes atomically and durably, without a temporary file. Returns false if it cannot, and changes nothing then. */
  overwrite?(name: string, bytes: Uint8Array): boolean;
  /** Free space in bytes. Null or absent if unknown. */
  freeBytes?(): number | null;
  /** Makes creations, renames and removals durable. */
  syncFolder(): void;
  /** Like `syncFolder`, but on another thread. Absent if the runtime has none. */
  readonly syncFolderAsync?: FileHandle['syncAsync'] | undefined;
  /**
   * Locks the directory for this process. Throws `FileError('locked')` if another process holds the
   * lock.
   */
  lock(): void;
  unlock(): void;
}
