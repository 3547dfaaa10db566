/** Goes through the words and names of a statement, for what an import has to know of it. */
import { endOfToken, skipBlank } from '../sql-text.ts';

/** A place in a text of SQL. */
export class Tokens {
  readonly #sql: string;
  /** Where the current token begins. */
  at = 0;
  /** As it stands there; '' at the end. */
  token = '';

  constructor(sql: string, from: number = 0) {
    this.#sql = sql;
    this.#goTo(from);
  }

  /** Passes the current token, and gives it. */
  next(): string {
    const { token } = this;
    this.#goTo(this.at + token.length);
    return token;
  }

  /** Passes these keywords or signs if all of them follow. */
  take(...words: string[]): boolean {
    const { at } = this;
    for (const word of words) {
      if (this.token.length !== word.length || this.token.toUpperCase() !== word) {
        if (this.at !== at) this.#goTo(at);
        return false;
      }
      this.next();
    }
    return true;
  }

  /** Passes a name, and gives it without its quotes. */
  name(): string {
    const token = this.next();
    const quote = token.charAt(0);
    if (quote === '[') return token.slice(1, -1);
    return /['"`]/.test(quote) ? token.slice(1, -1).replaceAll(quote + quote, quote) : token;
  }

  /** Goes on behind the next `word`; false when there is none. */
  pass(word: string): boolean {
    for (; this.token !== ''; this.next()) if (this.take(word)) return true;
    return false;
  }

  #goTo(from: number): void {
    const sql = this.#sql;
    this.at = skipBlank(sql, from);
    this.token = this.at < sql.length ? sql.slice(this.at, endOfToken(sql, this.at)) : '';
  }
}
