/**
 * The hint after SQL or settings were pasted with curly quotes, odd spaces or full-width letters. Word processors, web
 * pages and input methods put such characters where a plain one is meant.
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
 * What to do about the first such character of a text that was not understood; undefined when it has none.
 *
 * @example
 * lookalikeIn('“a”'); // 'replace U+201C (“) with "'
 */
export function lookalikeIn(text: string): string | undefined {
  for (const char of text) {
    const code = char.codePointAt(0)!;
    // The full-width forms are ASCII, moved.
    const wide = code > 0xff00 && code < 0xff5f ? String.fromCharCode(code - 0xfee0) : undefined;
    const plain = PLAIN[char] ?? wide;
    if (plain === undefined) continue;
    const name = `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
    if (plain === 'nothing') return `remove the invisible character ${name}`;
    return `replace ${plain === 'a plain space' ? name : `${name} (${char})`} with ${plain}`;
  }
  return undefined;
}

/** The same for the word of an SQL text at which an error points. */
export function lookalikeAt(sql: string, offset: number | undefined): string | undefined {
  if (offset === undefined || offset < 0) return undefined;
  return lookalikeIn(/^[^ \t\r\n'"(),;]*/.exec(sql.slice(offset, offset + 200))![0]);
}
