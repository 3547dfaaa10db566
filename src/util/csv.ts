/** CSV field quoting (RFC 4180) and protection against spreadsheet formula injection. */

export function quotedField(text: string): string {
  return `"${text.replaceAll('"', '""')}"`;
}

/** Quotes a string if needed. The empty string is quoted, because an empty field means NULL. */
export function csvField(text: string): string {
  return text === '' || /[",\r\n]/.test(text) ? quotedField(text) : text;
}

/**
 * Inserts an apostrophe wherever a formula could start. That includes after any separator, because
 * a spreadsheet that expects a different one splits there regardless of quotes. The escapes are
 * the full-width forms of the same four characters.
 */
export function withoutFormulas(text: string): string {
  return text.replace(
    /^(?=[\t\r])|(?<=^|[,;\t\r\n])(?=[ "\0\u00a0]*[=+\-@\uff1d\uff0b\uff0d\uff20])/g,
    "'",
  );
}
