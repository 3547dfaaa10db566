/**
 * Where scripts of the shell come from: files, standard input, the text of `-c`; files are read through before their
 * first statement runs.
 */
import { createReadStream, fstatSync, openSync, read, readlinkSync } from 'node:fs';
import { relative } from 'node:path';
import { promisify } from 'node:util';
import { whyUnreadable } from '../../runtime/servers/text-file.ts';
import { TextDecoding } from '../../wire/decode-text.ts';
import { QuorliteError } from '../../wire/error.ts';
import { LineEnds } from '../../wire/line-ends.ts';
import { UsageError } from '../usage.ts';

/** A script to run. */
export interface Script {
  /** How messages call it; null when it is a text of the command line. */
  readonly name: string | null;
  /** Whether somebody saved it, and so meant it to hold something. */
  readonly isFile: boolean;
  readonly text: AsyncIterable<string> | Iterable<string>;
}

const PIECE_BYTES = 65_536;
const readAt = promisify(read);

/** What standard input is called when it is no file. */
export const STANDARD_INPUT = 'standard input';

/** A text of the command line. */
export function scriptOfText(text: string): Script {
  return { name: null, isFile: false, text: [new LineEnds().push(text, true)] };
}

/**
 * The script in a file, or in standard input for null; `asked` is how a message begins about one that cannot be read.
 * A file that is no text anywhere is refused as a whole: half a script would be worse than none. What comes from a pipe
 * is decoded as it comes.
 */
export async function openScript(
  file: string | null,
  asked: string | null = file,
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
      // Reading alone finds what is no text.
    }
    return { name, isFile: true, text: textOf(bytesOf(fd), name) };
  } catch (error) {
    if (error instanceof QuorliteError) throw error;
    throw new UsageError(`${asked ?? name}: ${whyUnreadable(error, name)}`);
  }
}

/** The text of bytes in pieces. */
async function* textOf(bytes: AsyncIterable<unknown>, name: string): AsyncGenerator<string> {
  const decoding = new TextDecoding(name);
  const ends = new LineEnds();
  for await (const piece of bytes) yield ends.push(decoding.push(piece as Uint8Array));
  yield ends.push(decoding.push(new Uint8Array(0), true), true);
}

/** A file from its beginning, however often. */
async function* bytesOf(fd: number): AsyncGenerator<Uint8Array> {
  const buffer = new Uint8Array(PIECE_BYTES);
  for (let at = 0; ; ) {
    const { bytesRead } = await readAt(fd, buffer, 0, buffer.length, at);
    if (bytesRead === 0) return;
    at += bytesRead;
    yield buffer.subarray(0, bytesRead);
  }
}

/** The file that `< FILE` named, where the system tells. */
export function nameOfInput(): string {
  try {
    if (!fstatSync(0).isFile()) return STANDARD_INPUT;
    const path = readlinkSync('/proc/self/fd/0');
    const near = relative(process.cwd(), path);
    return near.startsWith('..') ? path : near;
  } catch {
    return STANDARD_INPUT;
  }
}
