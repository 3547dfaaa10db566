/**
 * Error hints for SQL or configuration that was pasted with curly quotes, unusual spaces or
 * full-width letters. Word processors, web pages and input methods substitute these for ASCII.
 */

const PLAIN: { readonly [char: string]: string } = {
  '\u00a0': 'a plain space',
  '\u2007': 'a plain space',
  '\u202f': 'a plain space',
  '\u3000': 'a plain space',
  '\u200b': 'nothing',
  '\u2013': '-',
  '\u2014': '-',
  '\u2212': '-',
  '\u2018': "'",
  '\u2019': "'",
  '\u201a': "'",
  '\u201c': '"',
  '\u201d': '"',
  '\u201e': '"',
  '\u00ab': '"',
  '\u00bb': '"',
};

/**
 * Returns a hint about the first lookalike character in `text`, or undefined if there is none.
 *
 * @example
 * lookalikeIn('“a”'); // 'replace U+201C (“) with "'
 */
export function lookalikeIn(text: string): string | undefined {
  for (const char of text) {
    const code = char.codePointAt(0)!;
    // Full-width forms are ASCII at a fixed offset.
    const wide = code > 0xff00 && code < 0xff5f ? String.fromCharCode(code - 0xfee0) : undefined;
    const plain = PLAIN[char] ?? wide;
    if (plain === undefined) continue;
    const name = `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
    if (plain === 'nothing') return `remove the invisible character ${name}`;
    return `replace ${plain === 'a plain space' ? name : `${name} (${char})`} with ${plain}`;
  }
  return undefined;
}

/** Like `lookalikeIn`, for the word at an error's offset. */
export function lookalikeAt(sql: string, offset: number | undefined): string | undefined {
  if (offset === undefined || offset < 0) return undefined;
  return lookalikeIn(/^[^ \t\r\n'"(),;]*/.exec(sql.slice(offset, offset + 200))![0]);
}
