/** How a text stands in CSV (RFC 4180): when it is quoted, and how it is kept from becoming a spreadsheet's formula. */

/** A text in quotes. */
export function quotedField(text: string): string {
  return `"${text.replaceAll('"', '""')}"`;
}

/** A text, quoted where it has to be. An empty one is: nothing at all is NULL. */
export function csvField(text: string): string {
  return text === '' || /[",\r\n]/.test(text) ? quotedField(text) : text;
}

/**
 * Puts an apostrophe wherever a formula could begin. That is behind a separator, too: a spreadsheet that expects
 * another one than the file has cuts there, whatever the quotes say.
 */
export function withoutFormulas(text: string): string {
  return text.replace(/^(?=[\t\r])|(?<=^|[,;\t\r\n])(?=[ "\0\u00a0]*[=+\-@＝＋－＠])/g, "'");
}
