/** Which encoding a CSV file has: that of its byte-order mark, else the one that is given, else UTF-8. None is guessed. */
import { countLineEnds } from '../../wire/decode-text.ts';
import { badRequest } from '../../wire/error.ts';
import { hexOf } from '../../wire/hex.ts';
import type { ImportFile } from '../contract.ts';
import { piecesOf } from '../source.ts';
import { wrongAt } from './records.ts';

const MARKS = { efbbbf: 'utf-8', fffe: 'utf-16le', feff: 'utf-16be' } as const;
/** How .xlsx and .ods, .xls, and .gz begin. */
const PACKED = /^(?:504b0304|d0cf11e0|1f8b)/;
const HINT = 'save it as UTF-8, or set `encoding`, for example to windows-1252 or utf-16le';

/** The text of a file in pieces, each with whether it is the last. Unlike SQL it may hold a NUL. Throws `BAD_REQUEST`. */
export async function* textPieces(
  file: ImportFile,
  given: string | undefined,
): AsyncGenerator<[text: string, last: boolean]> {
  const decoder = await decoderOf(file, given);
  let line = 1;
  let left = file.size;
  for await (const bytes of piecesOf(file)) {
    left -= bytes.length;
    let text: string;
    try {
      text = decoder.decode(bytes, { stream: true }) + (left === 0 ? decoder.decode() : '');
    } catch {
      const lenient = new TextDecoder(decoder.encoding).decode(bytes);
      // The first three may belong to a character that began before.
      line += countLineEnds(lenient, 0, lenient.indexOf('\ufffd', line > 1 ? 3 : 0));
      throw wrongAt(
        file.name,
        line,
        `the file is not valid ${decoder.encoding.toUpperCase()}`,
        HINT,
      );
    }
    if (line === 1 && /^[^\r\n]*\0/.test(text))
      throw wrongAt(file.name, 1, 'this is not a text file', HINT);
    line += countLineEnds(text);
    // DOS ends a text with Ctrl-Z.
    yield [left === 0 && text.endsWith('\x1a') ? text.slice(0, -1) : text, left === 0];
  }
}

async function decoderOf(file: ImportFile, given: string = 'utf-8'): Promise<TextDecoder> {
  const first = hexOf(await file.read(0, 4));
  if (PACKED.test(first)) {
    throw wrongAt(file.name, 1, 'this is a workbook or an archive', 'save it as CSV, or unpack it');
  }
  const marked = Object.entries(MARKS).find(([mark]) => first.startsWith(mark))?.[1];
  try {
    return new TextDecoder(marked ?? given, { fatal: true });
  } catch {
    throw badRequest(`this runtime does not support the encoding ${JSON.stringify(given)}`);
  }
}
