/** A JSON reader that hands the source text of each number to a callback. Not every runtime passes that text to a reviver of `JSON.parse`. */

/** Reads a string that `JSON.parse` has accepted. `toNumber` converts each number literal. */
export function readJson(text: string, toNumber: (source: string) => unknown): unknown {
  return new Reader(text, toNumber).value();
}

const CODE = { quote: 34, comma: 44, bracket: 91, backslash: 92, brace: 123 } as const;

/** Assumes valid JSON that is not nested deeper than the stack allows. */
class Reader {
  readonly #text: string;
  readonly #toNumber: (source: string) => unknown;
  #at = 0;

  constructor(text: string, toNumber: (source: string) => unknown) {
    this.#text = text;
    this.#toNumber = toNumber;
  }

  value(): unknown {
    switch (this.#peek()) {
      case CODE.quote:
        return this.#string();
      case CODE.bracket:
        return this.#array();
      case CODE.brace:
        return this.#object();
      case 0x74:
        return this.#word(4, true);
      case 0x66:
        return this.#word(5, false);
      case 0x6e:
        return this.#word(4, null);
      default:
        return this.#number();
    }
  }

  /** Skips white space and returns the next character code. */
  #peek(): number {
    for (;;) {
      const code = this.#text.charCodeAt(this.#at);
      if (code > 32) return code;
      this.#at++;
    }
  }

  #word<T>(length: number, value: T): T {
    this.#at += length;
    return value;
  }

  #string(): string {
    const text = this.#text;
    const start = this.#at;
    let end = start;
    let escapes = 0;
    do {
      end = text.indexOf('"', end + 1);
      for (escapes = 0; text.charCodeAt(end - 1 - escapes) === CODE.backslash; ) escapes++;
    } while (escapes % 2 === 1);
    this.#at = end + 1;
    const raw = text.slice(start + 1, end);
    return raw.includes('\\') ? (JSON.parse(text.slice(start, end + 1)) as string) : raw;
  }

  /** Consumes a comma or closing bracket, and returns whether another element follows. */
  #more(): boolean {
    const more = this.#peek() === CODE.comma;
    this.#at++;
    return more;
  }

  /**
   * Consumes the opening bracket, and the closing one if it follows. In ASCII their codes differ by
   * two.
   */
  #isEmpty(opening: number): boolean {
    this.#at++;
    if (this.#peek() !== opening + 2) return false;
    this.#at++;
    return true;
  }

  #array(): unknown[] {
    const array: unknown[] = [];
    if (this.#isEmpty(CODE.bracket)) return array;
    do array.push(this.value());
    while (this.#more());
    // `push` leaves space for sixteen more elements, which would triple the memory of short rows.
    return array.slice();
  }

  #object(): { [name: string]: unknown } {
    const object: { [name: string]: unknown } = {};
    if (this.#isEmpty(CODE.brace)) return object;
    do {
      this.#peek();
      const name = this.#string();
      this.#peek();
      this.#at++;
      const value = this.value();
      setField(object, name, value);
    } while (this.#more());
    return object;
  }

  #number(): unknown {
    const text = this.#text;
    const start = this.#at;
    while (isOfNumber(text.charCodeAt(this.#at))) this.#at++;
    return this.#toNumber(text.slice(start, this.#at));
  }
}

/** Sets a property as `JSON.parse` does, treating `__proto__` as an ordinary name. */
export function setField(object: { [name: string]: unknown }, name: string, value: unknown): void {
  if (name === '__proto__') {
    const field = { value, writable: true, enumerable: true, configurable: true };
    Object.defineProperty(object, name, field);
  } else {
    object[name] = value;
  }
}

/** Matches digits, signs, the decimal point, `e` and `E`. */
function isOfNumber(code: number): boolean {
  return (
    (code >= 48 && code <= 57) || code === 46 || code === 45 || code === 43 || (code | 32) === 101
  );
}
