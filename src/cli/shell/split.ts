/**
 * Where a statement that is typed or read ends: at which semicolon, by the state machine of SQLite's `sqlite3_complete`
 * (src/complete.c).
 */

/** What a token means to the end of a statement. */
export const Token = {
  semicolon: 0,
  space: 1,
  other: 2,
  explain: 3,
  create: 4,
  temp: 5,
  trigger: 6,
  end: 7,
} as const;

/** The state between statements. */
export const START = 1;

/** Next state by state and token; inside a trigger only `; END ;` ends the statement. */
export const NEXT_STATE: readonly (readonly number[])[] = [
  [1, 0, 2, 3, 4, 2, 2, 2],
  [1, 1, 2, 3, 4, 2, 2, 2],
  [1, 2, 2, 2, 2, 2, 2, 2],
  [1, 3, 3, 2, 4, 2, 2, 2],
  [1, 4, 2, 2, 2, 4, 5, 2],
  [6, 5, 5, 5, 5, 5, 5, 5],
  [6, 6, 5, 5, 5, 5, 5, 7],
  [1, 7, 5, 5, 5, 5, 5, 5],
];

const WORDS: ReadonlyMap<string, number> = new Map([
  ['explain', Token.explain],
  ['create', Token.create],
  ['temp', Token.temp],
  ['temporary', Token.temp],
  ['trigger', Token.trigger],
  ['end', Token.end],
]);

/** SQLite's white space (`\v` behind other space); a byte-order mark stands where files were put together. */
const SPACE = ' \t\n\v\f\r\ufeff';
const WORD = /[\w$\u0080-\ufefe\uff00-\uffff]+/y;

/** Complete statements, and what is left behind the last one. */
export interface SplitText {
  /** With their semicolons, trimmed; comments alone are none. */
  readonly statements: readonly string[];
  /** Not ended yet; empty when nothing but space and comments is left. */
  readonly rest: string;
}

/**
 * Splits text at the semicolons that end statements.
 *
 * @example
 * splitStatements("SELECT ';'; SELECT"); // { statements: ["SELECT ';';"], rest: 'SELECT' }
 */
export function splitStatements(text: string): SplitText {
  const statements: string[] = [];
  let state = START;
  let begin = 0;
  let at = 0;
  let openComment = false;
  while (at < text.length) {
    const found = tokenEnd(text, at);
    const end = found < 0 ? text.length : found;
    openComment = found < 0 && text.startsWith('/*', at);
    const token = kindOfToken(text, at, end);
    const before = state;
    state = NEXT_STATE[state]![token]!;
    at = end;
    if (token !== Token.semicolon || state !== START) continue;
    if (before !== START) statements.push(text.slice(begin, at).trim());
    begin = at;
  }
  // An open comment goes on in the next line, even where nothing else has begun.
  return { statements, rest: state !== START || openComment ? text.slice(begin).trim() : '' };
}

/** Whether SQLite takes a character for white space. */
export function isSpace(char: string): boolean {
  return SPACE.includes(char);
}

/** What the token from `at` to `end` means. */
export function kindOfToken(text: string, at: number, end: number): number {
  const char = text[at]!;
  if (char === ';') return Token.semicolon;
  if (isSpace(char) || text.startsWith('--', at) || text.startsWith('/*', at)) {
    return Token.space;
  }
  // Longer words are none of these.
  return end - at > 9 ? Token.other : (WORDS.get(text.slice(at, end).toLowerCase()) ?? Token.other);
}

/** The end of the token at `at`, which is not before `search`; -1 when it may go on behind the text. */
export function tokenEnd(text: string, at: number, search: number = 0): number {
  const char = text[at]!;
  switch (char) {
    case "'":
    case '"':
    case '`':
      return behind(text, char, Math.max(at + 1, search));
    case '[':
      return behind(text, ']', Math.max(at + 1, search));
    case '-':
    case '/': {
      if (at + 1 === text.length) return -1;
      if (char === '-') {
        return text[at + 1] === '-' ? behind(text, '\n', Math.max(at + 2, search)) : at + 1;
      }
      // The mark may be cut in two.
      return text[at + 1] === '*' ? behind(text, '*/', Math.max(at + 2, search - 1)) : at + 1;
    }
    default: {
      WORD.lastIndex = at;
      if (!WORD.test(text)) return at + 1;
      return WORD.lastIndex === text.length ? -1 : WORD.lastIndex;
    }
  }
}

function behind(text: string, mark: string, from: number): number {
  const found = text.indexOf(mark, from);
  return found < 0 ? -1 : found + mark.length;
}
