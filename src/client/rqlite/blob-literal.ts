/** Which texts rqlite takes for bytes when they are parameters. */

/** Whether it reads like `x'01ff'`. */
export function isBlobLiteral(text: string): boolean {
  return text.length % 2 === 1 && /^x'[0-9a-f]*'$/i.test(text);
}
