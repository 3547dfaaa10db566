/** Reads user-written text files: configurations, secrets, scripts and migrations. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { decodeText } from '../../util/decode-text.ts';
import { type ErrorCode, QuorliteError } from '../../util/error.ts';
import { blockingCall } from './blocking-calls.ts';

/** Throws an error with `code` that explains the problem. */
export function readTextFile(path: string, code: ErrorCode): string {
  let bytes: Uint8Array;
  try {
    bytes = blockingCall(() => readFileSync(path));
  } catch (cause) {
    throw new QuorliteError(code, `${path}: ${whyUnreadable(cause, path)}`, { cause });
  }
  return decodeText(bytes, path, code);
}

/** Describes a read error, as a sentence fragment. */
export function whyUnreadable(
  error: unknown,
  path: string,
  kind: 'file' | 'folder' = 'file',
): string {
  const { code, message } = error as NodeJS.ErrnoException;
  const noun = kind === 'folder' ? 'directory' : kind;
  switch (code) {
    case 'ENOENT':
      // For a relative path, the working directory is the likely mistake.
      return resolve(path) === path
        ? `there is no such ${noun}`
        : `there is no such ${noun} in ${process.cwd()}`;
    case 'EISDIR':
      return 'this is a directory, not a file';
    case 'ENOTDIR':
      return 'this path, or a part of it, is a file, not a directory';
    case 'EACCES':
    case 'EPERM':
      return 'this user has no permission to read it';
    default:
      return message ?? String(error);
  }
}
