/**
 * Adds parentheses to long chains of AND and OR. SQLite parses a chain as a tree with one level for each term, and a tree of 1,000
 * levels can overflow the runtime's stack (decision 0008). Both operators are associative, so the result has the same meaning.
 * This decides the results of log entries from feature level 8.
 */
import { ACCESS_DIALECT } from '../../src/sql/dialects.ts';
import { Tokens } from '../../src/sql/tokenizer.ts';

/** The terms in a group, and the groups in a larger one. */
const GROUP_SIZE = 10;

/** Tokens that cannot be inside an expression, unless parentheses or CASE enclose them. */
const SEPARATORS = new Set(
  ', ; WHEN THEN ELSE SELECT VALUES FROM JOIN ON WHERE GROUP HAVING ORDER LIMIT INSERT UPDATE SET RETURNING'.split(
    ' ',
  ),
);
/** After these, END is the name of a column. */
const BEFORE_OPERAND = /^(?:CASE|WHEN|THEN|ELSE|AND|OR|NOT|IS|BETWEEN|[-+*/%<>=!|&~.]+)$/;

/** The positions of the terms on either side of an operator. */
interface Link {
  readonly leftEnd: number;
  readonly rightStart: number;
}

/** The top level of the SQL, or the inside of parentheses or CASE. */
interface Scope {
  readonly closer: string;
  /** The operators of the current chains. */
  readonly AND: Link[];
  readonly OR: Link[];
  /** The number of BETWEEN whose AND has not been reached. */
  betweens: number;
}

export interface Grouping {
  /** A chain of at most this many terms is left alone. */
  readonly above: number;
  /** Whether a unary plus makes each group of AND a single term for the planner. */
  readonly isOpaque?: boolean;
}

export interface GroupedSql {
  readonly sql: string;
  /** The offset in the original that corresponds to one in `sql`. */
  originalOffset(at: number): number;
}

/** Returns null if no chain is long enough. */
export function groupChains(sql: string, { above, isOpaque }: Grouping): GroupedSql | null {
  const insertions: [at: number, text: string][] = [];
  forEachChain(sql, (operator, links) => {
    if (links.length < above) return;
    const opener = isOpaque && operator === 'AND' ? '+(' : '(';
    // The first and last term stay outside, because only a parser could find where they begin and end.
    const last = links.length - 1;
    for (let size = GROUP_SIZE; size < last; size *= GROUP_SIZE) {
      for (let first = 0; first + size / GROUP_SIZE < last; first += size) {
        const end = links[Math.min(first + size, last)]!.leftEnd;
        insertions.push([links[first]!.rightStart, opener], [end, ')']);
      }
    }
  });
  if (insertions.length === 0) return null;
  insertions.sort(([a], [b]) => a - b);
  const parts = insertions.map(([at, text], i) => sql.slice(insertions[i - 1]?.[0], at) + text);
  return {
    sql: parts.join('') + sql.slice(insertions.at(-1)![0]),
    originalOffset(at) {
      for (const [position, text] of insertions) {
        if (at <= position) break;
        at = Math.max(position, at - text.length);
      }
      return at;
    },
  };
}

/** A keyword that this mistakes for a name, or the reverse, can only cause a syntax error in the grouped SQL. */
function forEachChain(
  sql: string,
  visit: (operator: 'AND' | 'OR', links: readonly Link[]) => void,
): void {
  const open = (closer: string): Scope => ({ closer, AND: [], OR: [], betweens: 0 });
  const enclosing: Scope[] = [];
  let scope = open('');
  function finish(...operators: ('AND' | 'OR')[]): void {
    for (const operator of operators) visit(operator, scope[operator].splice(0));
  }
  let previous = '';
  let leftEnd = 0;
  for (const tokens = new Tokens(sql, 0, ACCESS_DIALECT); tokens.token !== '';) {
    const end = tokens.at + tokens.token.length;
    // SQLite folds only ASCII letters.
    const word = tokens.next().replace(/^[a-z]+$/i, (letters) => letters.toUpperCase());
    if (word === '(' || word === 'CASE') {
      enclosing.push(scope);
      scope = open(word === '(' ? ')' : 'END');
    } else if (word === scope.closer && (word === ')' || !BEFORE_OPERAND.test(previous))) {
      finish('AND', 'OR');
      scope = enclosing.pop()!;
    } else if (word === 'BETWEEN') {
      scope.betweens++;
    } else if (word === 'AND' && scope.betweens > 0) {
      scope.betweens--;
    } else if (word === 'AND' || word === 'OR') {
      if (word === 'OR') finish('AND');
      scope[word].push({ leftEnd, rightStart: tokens.at });
    } else if (SEPARATORS.has(word) && !(word === 'FROM' && previous === 'DISTINCT')) {
      finish('AND', 'OR');
    }
    previous = word;
    leftEnd = end;
  }
  finish('AND', 'OR');
}
