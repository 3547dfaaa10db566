/** Converts the failures of OPFS, which differ between browsers, to `FileError`. */
import { FileError, type FileErrorKind } from '../../../platform/files.ts';

const KINDS: Readonly<Record<string, FileErrorKind>> = {
  NotFoundError: 'not-found',
  QuotaExceededError: 'no-space',
  NoModificationAllowedError: 'locked',
  InvalidStateError: 'closed',
};

/** Opens a file exclusively. Safari reports one that is open elsewhere as an `InvalidStateError`. */
export async function openAccess(
  file: FileSystemFileHandle,
  path: string,
): Promise<FileSystemSyncAccessHandle> {
  try {
    return await file.createSyncAccessHandle();
  } catch (cause) {
    const error = fileError(path, cause);
    throw error.kind === 'closed' ? new FileError('locked', error.message, cause) : error;
  }
}

/** Writes all bytes or throws. On a full disk, Chrome returns an error code as the count, and Firefox a short count. */
export function writeAll(
  access: FileSystemSyncAccessHandle,
  bytes: Uint8Array,
  at: number,
  path: string,
): void {
  for (let written = 0; written < bytes.length;) {
    const count = access.write(bytes.subarray(written), { at: at + written });
    if (!(count > 0 && count <= bytes.length - written))
      throw new FileError('no-space', `${path}: the disk is full (a write returned ${count})`);
    written += count;
  }
}

export function fileError(path: string, error: unknown): FileError {
  if (error instanceof FileError) return error;
  const [name, message] =
    error instanceof Error ? [error.name, error.message] : ['', String(error)];
  return new FileError(KINDS[name] ?? 'io', `${path}: ${message}`, error);
}
