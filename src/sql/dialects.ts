/**
 * The rules that the SQL tokenizer can follow: SQLite's, and the frozen ones that decide the results of log entries.
 * Replicas of every release must agree on those results, so a frozen dialect must never change.
 */

/** The kind of a token. A `word` is a keyword or a bare name; a `name` is in quotes or brackets. */
export type TokenKind = 'word' | 'name' | 'string' | 'blob' | 'number' | 'parameter' | 'symbol';

/** A set of tokenizer rules. */
export interface Dialect {
  /** The kind of token that each ASCII character starts. All other characters start a word. */
  readonly kinds: readonly TokenKind[];
  /**
   * Whether blobs, operators, numbers and parameters follow SQLite's grammar. Otherwise a symbol is one character, and a
   * number or parameter is its first character and the word characters after it.
   */
  readonly isExact: boolean;
  /** Where all of Unicode's white space is skipped, including the vertical tab. */
  readonly unicodeSpace: 'nowhere' | 'between statements' | 'everywhere';
  /** A longer word is cut into several tokens. */
  readonly maxWordLength: number;
  /** The words that can precede TRIGGER in a statement that has a trigger body. */
  readonly beforeTrigger: ReadonlySet<string>;
}

function kindsWith(parameterPrefixes: string): TokenKind[] {
  return Array.from({ length: 128 }, (_, code) => {
    const char = String.fromCharCode(code);
    if (parameterPrefixes.includes(char)) return 'parameter';
    if (/\d/.test(char)) return 'number';
    if (/[\w$]/.test(char)) return 'word';
    if (char === "'") return 'string';
    return '"`['.includes(char) ? 'name' : 'symbol';
  });
}

/**
 * SQLite's rules (`sqlite3GetToken`). Two inputs that SQLite rejects count as blank: Unicode white space between
 * statements, and a comment opener as the last two characters of the text.
 */
export const SQLITE_DIALECT: Dialect = {
  kinds: kindsWith('?:@$#'),
  isExact: true,
  unicodeSpace: 'between statements',
  maxWordLength: Infinity,
  beforeTrigger: new Set(['EXPLAIN', 'QUERY', 'PLAN', 'CREATE', 'TEMP', 'TEMPORARY']),
};

/** Frozen: how the state machine reads the SQL of a log entry. */
export const APPLY_DIALECT: Dialect = {
  kinds: kindsWith(''),
  isExact: false,
  unicodeSpace: 'everywhere',
  maxWordLength: 65_536,
  beforeTrigger: new Set(['EXPLAIN', 'CREATE', 'TEMP', 'TEMPORARY']),
};

/** Frozen: a copy of SQLite's rules for access checks, from which a statement must not hide anything. */
export const ACCESS_DIALECT: Dialect = {
  kinds: /* @__PURE__ */ kindsWith('?:@$#'),
  isExact: true,
  unicodeSpace: 'between statements',
  maxWordLength: Infinity,
  beforeTrigger: /* @__PURE__ */ new Set(['CREATE']),
};

/** Frozen: how the engine host reads a statement before SQLite compiles it. */
export const ENGINE_DIALECT: Dialect = {
  ...APPLY_DIALECT,
  kinds: kindsWith('?:@$'),
  unicodeSpace: 'nowhere',
  maxWordLength: Infinity,
};
