/** Decodes CSV and JSON files: by their byte-order mark, else in the given encoding, else as UTF-8 or Windows-1252. */

import { getBOMEncoding } from '@exodus/bytes/encoding-browser.js';
import type { ImportFile } from '../../../../client/import-contract.ts';
import { TextDecoding } from '../../../../util/decode-text.ts';
import { QuorliteError } from '../../../../util/error.ts';
import { piecesOf } from '../source.ts';

const HINT = 'save it as UTF-8, or set `encoding`, for example to windows-1252 or utf-16le';
/**
 * Patterns that appear when another encoding is decoded as Windows-1252. A statistical detector
 * would misread short files and damaged UTF-8 (decision 0001).
 */
const NOT_WESTERN = new RegExp(
  [
    // Unassigned bytes
    /[\x80-\x9f]/,
    // UTF-8
    /[ÂÃ][\xa0-\xbf\u0100-\uffff]|â€|â‚¬/,
    // Cyrillic, Greek and East Asian scripts
    /[\xa1-\uffff]{4}/,
    // Letters of Mac, DOS and Central European code pages
    /[a-z][ŠŒŽŸ]|[A-Z][ŠŒŽŸ][a-z]|[A-Za-z][‚ƒ„†‡ˆ‰¹³¿¡¯¸¶±][a-z]/,
  ]
    .map(({ source }) => source)
    .join('|'),
);

/**
 * Reads a file that declares no encoding. Returns Windows-1252, and adds a note, if the file is not UTF-8 and looks like
 * Western European text. Throws `BAD_REQUEST` if it is neither.
 */
export async function detectEncoding(
  file: ImportFile,
  notes: string[],
): Promise<string | undefined> {
  if (getBOMEncoding(await file.read(0, 3)) !== null) return undefined;
  try {
    for await (const _ of textPieces(file, 'utf-8'));
    return undefined;
  } catch (error) {
    if (!(error instanceof QuorliteError) || error.code !== 'BAD_REQUEST') throw error;
    let example: string | undefined;
    for await (const [text] of textPieces(file, 'windows-1252')) {
      if (NOT_WESTERN.test(text)) throw error;
      example ??= /[A-Za-z]{0,20}[\xa0-\uffff]\p{L}{0,20}/u.exec(text)?.[0];
    }
    notes.push(
      `the file is not UTF-8, and is read as Windows-1252; if ${JSON.stringify(example)} is wrong, set \`encoding\``,
    );
    return 'windows-1252';
  }
}

/** Yields decoded chunks, which unlike SQL may contain NUL. Throws `BAD_REQUEST`. */
export async function* textPieces(
  file: ImportFile,
  encoding: string | undefined,
): AsyncGenerator<[text: string, last: boolean]> {
  const decoding = new TextDecoding(file.name, { encoding, allowsNul: true, hint: HINT });
  let left = file.size;
  for await (const bytes of piecesOf(file)) {
    left -= bytes.length;
    yield [decoding.push(bytes, left === 0), left === 0];
  }
}
