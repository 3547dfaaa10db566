/**
 * Parses the CREATE INDEX statement of a vector index. SQLite has accepted the statement before.
 *
 * A function does not see the type of its argument's column. The engine therefore adds it as the
 * last option, as in `libsql_vector_idx(embedding, 'column=F32_BLOB(384)')`.
 */
import { foldCase } from './names.ts';
import { kindAt, type Token, tokensOf, unquoted } from './tokenizer.ts';

export const INDEX_FUNCTION = 'libsql_vector_idx';
export const COLUMN_OPTION = 'column=';

export interface VectorIndexSql {
  readonly table: string;
  /** The SQL of the terms before the vector, without ASC or DESC. */
  readonly leading: readonly string[];
  /** The SQL of the call of `libsql_vector_idx`. */
  readonly call: string;
  readonly column: string;
  /** Without the column option. */
  readonly options: readonly string[];
  /** The offsets of the column option, from its comma, or of the place for it. */
  readonly columnOption: readonly [from: number, to: number];
  /** The condition of a partial index. */
  readonly where: string | null;
  readonly isUnique: boolean;
  /** False unless the call is the whole last term, and its arguments are a column and strings. */
  readonly isWellFormed: boolean;
}

/** Returns null unless the first statement of `sql` creates an index with a term that starts with `libsql_vector_idx(`. */
export function parseVectorIndex(sql: string): VectorIndexSql | null {
  if (!/libsql_vector_idx/i.test(sql)) return null;
  const tokens = [...tokensOf(sql)];
  const isUnique = tokens[1]?.word === 'UNIQUE';
  if (tokens[0]?.word !== 'CREATE' || tokens[isUnique ? 2 : 1]?.word !== 'INDEX') return null;
  const text = (span: readonly Token[]): string => sql.slice(span[0]?.from, span.at(-1)?.to ?? 0);
  const name = (token: Token): string => unquoted(text([token]));
  const open = tokens.findIndex(({ word }) => word === '(');
  const close = tokens.findIndex(({ word, depth }) => word === ')' && depth === 0);
  const terms = split(tokens.slice(open + 1, close), 1).map((term) =>
    /^(?:ASC|DESC)$/.test(term.at(-1)?.word ?? '') && term.length > 1 ? term.slice(0, -1) : term,
  );
  const call = terms.find(
    (term) => term[1]?.word === '(' && foldCase(name(term[0]!)) === INDEX_FUNCTION,
  );
  if (call === undefined) return null;
  const args = split(call.slice(2, -1), 2);
  const [column, ...options] = args.map((arg) => (arg.length === 1 ? name(arg[0]!) : ''));
  const hasColumnOption = options.at(-1)?.startsWith(COLUMN_OPTION) === true;
  const end = call.at(-1)!.from;
  return {
    table: name(tokens[open - 1]!),
    leading: terms.slice(0, -1).map(text),
    call: text(call),
    column: column!,
    options: hasColumnOption ? options.slice(0, -1) : options,
    columnOption: [hasColumnOption ? call.at(-3)!.from : end, end],
    where: close + 2 < tokens.length ? text(tokens.slice(close + 2)) : null,
    isUnique,
    isWellFormed:
      call === terms.at(-1) &&
      args.every(
        (arg, i) =>
          arg.length === 1 &&
          arg[0]!.depth === 2 &&
          (i === 0 ? /word|name/ : /string/).test(kindAt(sql, arg[0]!.from)),
      ),
  };
}

/** The statement as libSQL accepts it. Any other statement is returned unchanged. */
export function withoutColumnOption(sql: string): string {
  const [from, to] = parseVectorIndex(sql)?.columnOption ?? [0, 0];
  return sql.slice(0, from) + sql.slice(to);
}

/** Splits at the commas that are inside `depth` parentheses. */
function split(tokens: readonly Token[], depth: number): Token[][] {
  const parts: Token[][] = [[]];
  for (const token of tokens) {
    if (token.word === ',' && token.depth === depth) parts.push([]);
    else parts.at(-1)!.push(token);
  }
  return parts;
}
