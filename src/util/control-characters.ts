/** Makes text safe to show in a terminal. */

/** C0 except tab and line ends, DEL, C1, and the embeddings, overrides and isolates that reorder text. */
const CONTROLS = /(?![\t\n]|\r\n)[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;

/** Writes control characters as `\u001b`. JSON stays valid and keeps its value. */
export function escapeControls(text: string): string {
  return text.replace(CONTROLS, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** Like `escapeControls`, for text that must stay on one line. */
export function oneLine(text: string): string {
  return escapeControls(text.replaceAll('\n', '↵').replaceAll('\t', ' '));
}
