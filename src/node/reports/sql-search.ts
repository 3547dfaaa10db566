/** Finds a string in SQL, however the SQL is quoted, cased or spaced. */

/** Quotes, white space and the qualifier `main.`. An unbounded repetition would overflow the stack. */
const SPELLING = /(?:[\s"'`[\]]+|\bmain["`\]]?\.){1,100}/gi;
/** Also comments and all other qualifiers, which ORMs add to column names. */
const DECORATION = /(?:[\s"'`[\]]+|--.*|\/\*[\s\S]*?(?:\*\/|$)|\b[a-z_]\w*["`\]]?\.){1,100}/gi;
const WORD_CHARACTER = /[\w\u0080-\uffff]/;

export class SqlSearch {
  readonly #pattern: RegExp | null;

  constructor(wanted: string) {
    const literal = without(SPELLING, wanted).replace(/[\\^$.*+?()[\]{}|]/g, '\\$&');
    this.#pattern = literal === '' ? null : new RegExp(literal, 'i');
  }

  /** The offset of a match in `sql`, or -1. */
  find(sql: string): number {
    if (this.#pattern === null) return 0;
    for (const ignored of [SPELLING, DECORATION]) {
      const at = without(ignored, sql).search(this.#pattern);
      if (at >= 0) return originalOffset(ignored, sql, at);
    }
    return -1;
  }
}

function without(ignored: RegExp, sql: string): string {
  return sql.replace(ignored, (gap, at: number) => separator(sql, at, gap));
}

/** Words stay apart, so that `UPDATE user SET` does not contain `UPDATE users`. */
function separator(sql: string, at: number, gap: string): string {
  const isWord = (offset: number): boolean => WORD_CHARACTER.test(sql.charAt(offset));
  return isWord(at - 1) && isWord(at + gap.length) ? ' ' : '';
}

function originalOffset(ignored: RegExp, sql: string, found: number): number {
  let at = found;
  for (const { index, 0: gap } of sql.matchAll(ignored)) {
    if (index > at) break;
    at += gap.length - separator(sql, index, gap).length;
  }
  return at;
}
