/** Reading the text files that people write: configurations, secrets, scripts, migrations. */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { decodeText } from '../../wire/decode-text.ts';
import { type ErrorCode, QuorliteError } from '../../wire/error.ts';

/** The text of a file. Throws `code`, with a sentence on what is wrong with the file and what to do. */
export function readTextFile(path: string, code: ErrorCode): string {
  let bytes: Uint8Array;
  try {
    bytes = readFileSync(path);
  } catch (cause) {
    throw new QuorliteError(code, `${path}: ${whyUnreadable(cause, path)}`, { cause });
  }
  return decodeText(bytes, path, code);
}

/** Why a file or folder could not be read, as a part of a sentence. */
export function whyUnreadable(
  error: unknown,
  path: string,
  kind: 'file' | 'folder' = 'file',
): string {
  const { code, message } = error as NodeJS.ErrnoException;
  const noun = kind === 'folder' ? 'directory' : kind;
  switch (code) {
    case 'ENOENT':
      // Where a relative path was looked for is what a person in the wrong folder needs to know.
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
