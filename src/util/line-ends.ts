/** Normalises the line ends of scripts to LF. */

/**
 * Converts the kind of line end that the first line has. Other kinds are assumed to be part of
 * values, and are preserved.
 */
export class LineEnds {
  #kind: '\n' | '\r\n' | '\r' | null = null;
  /** A carriage return whose line feed may follow. */
  #carriageReturn = '';

  /** Converts the next chunk. Set `last` for the final one. */
  push(piece: string, last: boolean = false): string {
    let text = this.#carriageReturn + piece;
    this.#carriageReturn = '';
    if (this.#kind !== '\n' && text.endsWith('\r') && !last) {
      this.#carriageReturn = '\r';
      text = text.slice(0, -1);
    }
    this.#kind ??= (/\r\n|\r|\n/.exec(text)?.[0] as '\n' | undefined) ?? null;
    return this.#kind === null || this.#kind === '\n' ? text : text.replaceAll(this.#kind, '\n');
  }
}
