/** Script sources for the shell: files, standard input and the argument of `-c`. */
import { createReadStream, fstatSync, openSync, read, readlinkSync } from 'node:fs';
import { relative } from 'node:path';
import { promisify } from 'node:util';
import { whyUnreadable } from '../../../runtime/servers/text-file.ts';
import { TextDecoding } from '../../../util/decode-text.ts';
import { QuorliteError } from '../../../util/error.ts';
import { LineEnds } from '../../../util/line-ends.ts';
import { isPermitted } from '../../../util/permissions.ts';
import { UsageError } from '../usage.ts';

export interface Script {
  /** The name in messages; null for a command-line argument. */
  readonly name: string | null;
  /** Whether it is a regular file, which is expected to contain statements. */
  readonly isFile: boolean;
  readonly text: AsyncIterable<string> | Iterable<string>;
}

const PIECE_BYTES = 65_536;
const readAt = promisify(read);

export const STANDARD_INPUT = 'standard input';

export function scriptOfText(text: string): Script {
  return { name: null, isFile: false, text: [new LineEnds().push(text, true)] };
}

/**
 * Opens a file, or standard input if `file` is null. `label` prefixes the message if it is
 * unreadable.
 * A file is first decoded in full, so that an encoding error cannot leave a script half applied. A
 * pipe is decoded as it arrives.
 */
export async function openScript(
  file: string | null,
  label: string | null = file,
  piped?: AsyncIterable<Uint8Array>,
): Promise<Script> {
  const name = file ?? nameOfInput();
  try {
    const fd = file === null ? 0 : openSync(file, 'r');
    if (!fstatSync(fd).isFile() && !fstatSync(fd).isDirectory()) {
      const stream = file === null ? (piped ?? process.stdin) : createReadStream(file, { fd });
      return { name, isFile: false, text: textOf(stream, name) };
    }
    for await (const _ of textOf(bytesOf(fd), name)) {
      // Decoding throws on invalid text.
    }
    return { name, isFile: true, text: textOf(bytesOf(fd), name) };
  } catch (error) {
    if (error instanceof QuorliteError) throw error;
    throw new UsageError(`${label ?? name}: ${whyUnreadable(error, name)}`);
  }
}

async function* textOf(bytes: AsyncIterable<unknown>, name: string): AsyncGenerator<string> {
  const decoding = new TextDecoding(name);
  const ends = new LineEnds();
  for await (const piece of bytes) yield ends.push(decoding.push(piece as Uint8Array));
  yield ends.push(decoding.push(new Uint8Array(0), true), true);
}

/** Reads a file from its start, regardless of the descriptor's position. */
async function* bytesOf(fd: number): AsyncGenerator<Uint8Array> {
  const buffer = new Uint8Array(PIECE_BYTES);
  for (let at = 0; ;) {
    const { bytesRead } = await readAt(fd, buffer, 0, buffer.length, at);
    if (bytesRead === 0) return;
    at += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/** Returns the path of a `< FILE` redirection, if the system exposes it. */
export function nameOfInput(): string {
  try {
    if (!fstatSync(0).isFile() || !isPermitted('read')) return STANDARD_INPUT;
    const path = readlinkSync('/proc/self/fd/0');
    const near = relative(process.cwd(), path);
    return near.startsWith('..') ? path : near;
  } catch {
    return STANDARD_INPUT;
  }
}
