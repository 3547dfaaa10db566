/** Refuses the writes that would be wrong if they ran on the device first and in the cluster later. */
import type { ReadableState } from '../state-machine/contract.ts';
import { QuorliteError } from '../wire/error.ts';
import {
  type DecodedStatement,
  decodeOperation,
  isQueueable,
  statementsIn,
} from '../wire/operation.ts';
import { foldCase } from '../wire/sql-names.ts';
import { splitStatements } from '../wire/sql-statements.ts';
import { type Token, tokensOf, unquoted } from '../wire/sql-tokenizer.ts';
import { needsConnection } from './protocol.ts';
import { readAll } from './replica-reads.ts';

const VERBS = new Set(['INSERT', 'REPLACE', 'UPDATE', 'DELETE', 'SELECT', 'VALUES', 'WITH']);
/** The cache is emptied when its statements exceed this length. */
const CACHED_CHARS = 1024 * 1024;

/** A primary key is the rowid exactly if it has no index. */
const COLUMNS = `SELECT name, pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk')
  FROM pragma_table_xinfo(?1) WHERE NOT hidden`;

/** The parameters that supply the integer primary keys of an INSERT. */
interface IdParams {
  readonly table: string;
  readonly column: string;
  readonly params: readonly { readonly number: number; readonly name: string }[];
}

export class Refusals {
  readonly #state: ReadableState;
  readonly #cache = new Map<string, IdParams | null>();
  #chars = 0;
  #schema = 0;

  constructor(state: ReadableState) {
    this.#state = state;
  }

  /** Throws `NOT_SUPPORTED`, or `BAD_REQUEST` for a malformed operation. */
  check(bytes: Uint8Array): void {
    const operation = decodeOperation(bytes);
    if (!isQueueable(bytes)) {
      if (operation.op === 'batch') throw needsConnection('a batch that is not atomic');
      throw needsConnection('a transaction with a guard, a lock or a module operation');
    }
    const schema = this.#state.tableChangedAt('');
    if (schema !== this.#schema || this.#chars > CACHED_CHARS) {
      this.#cache.clear();
      this.#chars = 0;
      this.#schema = schema;
    }
    if (operation.op !== 'batch') {
      for (const statement of statementsIn(operation)) this.#checkParams(statement);
      return;
    }
    const { statements, rest } = splitStatements(operation.sql);
    for (const sql of [...statements, rest]) this.#checkSql(sql);
  }

  #checkParams({ sql, params, many }: DecodedStatement): void {
    let ids = this.#cache.get(sql);
    if (ids === undefined) {
      ids = this.#checkSql(sql);
      this.#cache.set(sql, ids);
      this.#chars += sql.length;
    }
    if (ids === null) return;
    for (const list of many ?? [params]) {
      const values = (list ?? []) as { readonly [key: string]: unknown };
      for (const { number, name } of ids.params) {
        const value = Array.isArray(values)
          ? values[number - 1]
          : (values[name] ?? values[name.slice(1)]);
        if ((value ?? null) === null) throw generatedId(ids);
      }
    }
  }

  /** Returns null unless the statement inserts into a table with an integer primary key. */
  #checkSql(sql: string): IdParams | null {
    const [first] = tokensOf(sql);
    if (first === undefined) return null;
    if (!VERBS.has(first.word)) {
      // Anything else is a syntax error, or is refused everywhere.
      if (!/^(CREATE|ALTER|DROP|PRAGMA|ANALYZE|REINDEX|VACUUM|EXPLAIN)$/.test(first.word))
        return null;
      throw needsConnection(first.word);
    }
    return /\binto\b/i.test(sql) ? this.#checkInsert(sql, [...tokensOf(sql)]) : null;
  }

  #checkInsert(sql: string, tokens: readonly Token[]): IdParams | null {
    const textOf = (token?: Token): string => (token ? sql.slice(token.from, token.to) : '');
    const nameOf = (token?: Token): string => foldCase(unquoted(textOf(token)));
    let at = tokens.findIndex(({ word }) => word === 'INTO') + 1;
    if (at === 0) return null;
    const take = (word: string): boolean => tokens[at]?.word === word && ++at > 0;
    /** Reads the items in the parentheses at the current position, if there are any. */
    function items(): Token[][] | null {
      if (!take('(')) return null;
      const found: Token[][] = [[]];
      for (; (tokens[at]?.depth ?? 0) > 0; at++) {
        if (tokens[at]!.word === ',' && tokens[at]!.depth === 1) found.push([]);
        else found.at(-1)!.push(tokens[at]!);
      }
      at++;
      return found;
    }

    if (tokens[at + 1]?.word === '.') at += 2;
    const table = nameOf(tokens[at++]);
    const columns = readAll(this.#state, COLUMNS, [table]);
    const names = columns.map(([name]) => foldCase(String(name)));
    const column = names[columns.findIndex(([, isId]) => isId === 1)];
    if (column === undefined) return null;
    const aliases = [column, ...['rowid', '_rowid_', 'oid'].filter((one) => !names.includes(one))];
    if (take('AS')) at++;
    const listed = items()?.map(([token]) => nameOf(token)) ?? names;
    const place = listed.findIndex((name) => aliases.includes(name));
    if (place < 0 || take('DEFAULT')) throw generatedId({ table, column });

    const rows: Token[][][] = [];
    if (take('VALUES')) {
      do rows.push(items() ?? []);
      while (take(','));
    } else if (take('SELECT')) rows.push(resultColumns(tokens, at));
    const numbers = parameterNumbers(tokens, textOf);
    const params = rows.flatMap((row) => {
      const [value, next] = row[place] ?? [];
      if (value === undefined || (next !== undefined && next.word !== 'AS')) return [];
      if (value.word === 'NULL') throw generatedId({ table, column });
      const number = numbers.get(value);
      return number === undefined ? [] : [{ number, name: textOf(value) }];
    });
    return { table, column, params };
  }
}

/** The result columns of the SELECT whose list begins at `from`, up to the first `*`. */
function resultColumns(tokens: readonly Token[], from: number): Token[][] {
  const columns: Token[][] = [[]];
  for (const token of tokens.slice(from)) {
    const word = token.depth === 0 ? token.word : '';
    if (/^(FROM|WHERE|UNION|RETURNING)$/.test(word)) break;
    if (word === '*' && (columns.at(-1)!.at(-1)?.word ?? '.') === '.') break;
    if (word === ',') columns.push([]);
    else columns.at(-1)!.push(token);
  }
  return columns;
}

/** Numbers the parameters as SQLite does. */
function parameterNumbers(
  tokens: readonly Token[],
  textOf: (token: Token) => string,
): Map<Token, number> {
  const numbers = new Map<Token, number>();
  const named = new Map<string, number>();
  let largest = 0;
  for (const token of tokens) {
    if (!'?:@$'.includes(token.word[0]!)) continue;
    const text = textOf(token);
    const number = (text[0] === '?' ? Number(text.slice(1)) : named.get(text)) || largest + 1;
    named.set(text, number);
    numbers.set(token, number);
    largest = Math.max(largest, number);
  }
  return numbers;
}

function generatedId({ table, column }: Omit<IdParams, 'params'>): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `an offline write cannot generate the integer id ${table}.${column}, because the cluster would choose another one`,
    {
      hint: 'pass a unique id, or use a TEXT key such as uuid7(); node.online can generate ids while connected',
    },
  );
}
