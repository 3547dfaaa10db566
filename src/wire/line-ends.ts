/** How scripts saved on Windows are read: the line ends that their first line has become line feeds. */

/** Makes line feeds of what ends the first line; text in other ends is a value's own, and stays. */
export class LineEnds {
  #kind: '\n' | '\r\n' | '\r' | null = null;
  /** A carriage return whose line feed may follow. */
  #held = '';

  /** Further text, `last` when none follows. */
  push(piece: string, last: boolean = false): string {
    let text = this.#held + piece;
    this.#held = '';
    if (this.#kind !== '\n' && text.endsWith('\r') && !last) {
      this.#held = '\r';
      text = text.slice(0, -1);
    }
    this.#kind ??= (/\r\n|\r|\n/.exec(text)?.[0] as '\n' | undefined) ?? null;
    return this.#kind === null || this.#kind === '\n' ? text : text.replaceAll(this.#kind, '\n');
  }
}
