/**
 * The limits on references between generated columns (decision 0008). They decide the results of log entries, so the way
 * in which this file reads SQL is frozen. It only gets SQL that SQLite has parsed.
 */
import { ACCESS_DIALECT } from '../../src/sql/dialects.ts';
import { foldCase } from '../../src/sql/names.ts';
import { Tokens, unquoted } from '../../src/sql/tokenizer.ts';
import { GENERATED_COLUMNS_MAX, GENERATED_DEPTH_MAX, GENERATED_EXPANSION_MAX } from '../limits.ts';
import { refusedError } from './errors.ts';

/** The case-folded tokens of each generated column's expression, with its parentheses, by the column's name. */
type Expressions = Map<string, string[]>;

/**
 * Throws if the schema statement `sql` would make a table exceed the limits. `readAltered` returns the stored SQL of the
 * table that it alters. `checkDepth` throws if an expression is deeper than `depth`.
 */
export function checkGeneratedColumns(
  sql: string,
  readAltered: () => string,
  checkDepth: (expression: string, depth: number) => void,
): void {
  const expressions = expressionsAfter(foldedTokens(sql), readAltered);
  const sources = new Map(
    [...expressions.keys()].map((name) => [name, sourcesOf(name, expressions)]),
  );
  const { chain, expansion } = measure(expressions, sources);
  if (chain > GENERATED_COLUMNS_MAX)
    throw refusedError(
      `a chain of more than ${GENERATED_COLUMNS_MAX} generated columns is not allowed: compute some from ordinary columns`,
    );
  // Earlier feature levels accept any expansion in a smaller table.
  if (expressions.size > GENERATED_COLUMNS_MAX && expansion > GENERATED_EXPANSION_MAX)
    throw refusedError(
      `references between generated columns expand to more than ${GENERATED_EXPANSION_MAX} tokens: compute some from ordinary columns`,
    );
  const depth = Math.floor((GENERATED_COLUMNS_MAX * GENERATED_DEPTH_MAX) / chain);
  const referenced = new Set([...sources.values()].flat());
  for (const [name, tokens] of expressions) {
    const isInChain = referenced.has(name) || sources.get(name)!.length > 0;
    if (isInChain && tokens.length > depth) checkDepth(tokens.join(' '), depth);
  }
}

function foldedTokens(sql: string): string[] {
  const all: string[] = [];
  for (const tokens = new Tokens(sql, 0, ACCESS_DIALECT); tokens.token !== '';) {
    const token = tokens.next();
    if (token !== ';') all.push(foldCase(token));
  }
  return all;
}

/** Those of the table after the statement. Empty if the statement cannot add a reference. */
function expressionsAfter(tokens: string[], readAltered: () => string): Expressions {
  const verb = tokens[tokens.indexOf('table') - 1];
  if (verb === undefined || verb === 'virtual') return new Map();
  if (verb !== 'alter') return tableExpressions(tokens);
  const stored = (): Expressions => tableExpressions(foldedTokens(readAltered()));
  const [oldName, keyword, newName] = tokens.slice(-3).map(unquoted);
  // Such a name turns the literals in other columns into references.
  if (keyword === 'to' && (newName === 'true' || newName === 'false') && !tokens.includes('add'))
    return renamed(stored(), oldName!, newName);
  const afterAdd = tokens.indexOf('add') + 1;
  const added = columnExpressions(
    tokens.slice(tokens[afterAdd] === 'column' ? afterAdd + 1 : afterAdd),
  );
  return added.size === 0 ? added : new Map([...stored(), ...added]);
}

function renamed(expressions: Expressions, from: string, to: string): Expressions {
  const rename = (token: string, at: number, tokens: string[]): string =>
    columnAt(tokens, at) === from ? to : token;
  return new Map(
    [...expressions].map(([name, tokens]) => [name === from ? to : name, tokens.map(rename)]),
  );
}

function tableExpressions(tokens: string[]): Expressions {
  const open = tokens.indexOf('(');
  const isFromSelect = tokens.slice(0, open).includes('as');
  return columnExpressions(isFromSelect ? [] : tokens.slice(open + 1));
}

/** Reads a list of column definitions. */
function columnExpressions(tokens: string[]): Expressions {
  const expressions: Expressions = new Map();
  let nameAt = 0;
  let open = 0;
  let depth = 0;
  for (const [at, token] of tokens.entries()) {
    if (depth === 0 && token === ',') nameAt = at + 1;
    if (token === '(' && depth++ === 0) open = at;
    if (token === ')' && --depth === 0 && tokens[open - 1] === 'as')
      expressions.set(unquoted(tokens[nameAt]!), tokens.slice(open, at + 1));
  }
  return expressions;
}

/** The name of the column that a token may refer to. Keywords count, because many are also valid names. */
function columnAt(tokens: string[], at: number): string | null {
  const token = tokens[at]!;
  const isLiteral = /^['\d]/.test(token);
  return isLiteral || tokens[at + 1] === '(' ? null : unquoted(token);
}

/** The other generated columns that a column uses, once for each reference. */
function sourcesOf(name: string, expressions: Expressions): string[] {
  return expressions.get(name)!.flatMap((_, at, tokens) => {
    const source = columnAt(tokens, at);
    return source !== null && source !== name && expressions.has(source) ? [source] : [];
  });
}

/** The columns in the longest chain, and the tokens that inlining adds to all expressions. */
function measure(
  expressions: Expressions,
  sources: Map<string, string[]>,
): { chain: number; expansion: number } {
  const sizes = new Map<string, number>();
  let chain = 0;
  let expansion = 0;
  for (; chain <= GENERATED_COLUMNS_MAX; chain++) {
    const ready = [...sources].filter(
      ([name, used]) => !sizes.has(name) && used.every((source) => sizes.has(source)),
    );
    if (ready.length === 0) break;
    for (const [name, used] of ready) {
      const inlined = used.reduce((sum, source) => sum + sizes.get(source)!, 0);
      sizes.set(name, expressions.get(name)!.length + inlined);
      expansion += inlined;
    }
  }
  // SQLite detects a loop only after it has followed it, so all remaining columns count.
  return { chain: chain + sources.size - sizes.size, expansion };
}
