/**
 * Compiles UPDATE and DELETE with `ORDER BY … LIMIT`. The engine's parser lacks these clauses, and all nodes must keep running
 * the same engine, so the statement is rewritten as SQLite itself would: `WHERE rowid IN (SELECT rowid … ORDER BY … LIMIT …)`.
 * Only a statement that SQLite has rejected gets here. The rewrite decides the results of log entries from feature level 3.
 */
import { hasD1Marker, withD1Marker } from '../../src/sql/d1-marker.ts';
import { foldCase, quotedName, quotedText } from '../../src/sql/names.ts';
import { endOfToken, kindAt, skipBlank, Tokens } from '../../src/sql/tokenizer.ts';
import * as Since from '../../src/wire/since.ts';
import { SqlError } from '../engine.ts';
import { SQLITE } from './codes.ts';
import type { Compiled, Compiler } from './compiler.ts';
import { EQUAL_ROWS, plainError } from './errors.ts';
import type { CompiledStatement, Rewritten } from './statement.ts';
import { TableCollector } from './tables.ts';

const SYNTAX_ERROR = /syntax error|^incomplete input$/;
const FIRST_WORD = /^(?:explain|with|update|delete)$/i;
const VERB = /^(?:select|values|insert|create|update|delete)$/i;
/** In the order of the grammar. All are reserved words. */
const CLAUSES = ['set', 'from', 'where', 'returning', 'order', 'limit'] as const;
/** The parameters that SQLite accepts and numbers by their position. */
const UNNUMBERED = /^(?:\?$|[:@$]:*[^:]|#\D)/;
const PARAMETERS_MAX = 32_766;
const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];
/** The common table expression that holds the selected rows of a target without a key. */
const SELECTED = '"rows within the limit"';
/** The built-in functions whose result can differ between two calls in one statement. */
export const RANDOM_FUNCTIONS: readonly string[] = ['random', 'randomblob', 'uuid4', 'uuid7'];

/** The location of a statement in a script. */
export interface Source {
  readonly sql: string;
  readonly from: number;
  /** A longer statement is not rewritten. */
  readonly maxLength: number;
}

interface SchemaReader {
  readonly hasTemp: boolean;
  rowsOf(sql: string): readonly (readonly unknown[])[];
}

/** A part of the source, from the start of a token to the end of one. */
interface Span {
  readonly from: number;
  readonly to: number;
}

/** Clauses include their keywords. */
interface LimitedWrite extends Partial<Record<(typeof CLAUSES)[number], Span>> {
  readonly verb: string;
  readonly verbAt: number;
  /** Everything before the first clause. It ends with the table. */
  readonly head: Span;
  /** The offset of the table's name, or of its database. */
  readonly target: number;
  /** Whether the FROM clause of an UPDATE has several terms. */
  readonly joins: boolean;
  /** The offset after the statement, including its semicolon. */
  readonly next: number;
  readonly names: Rewritten['names'];
  /** The number of each parameter that has none in the text, by its offset. */
  readonly numbers: ReadonlyMap<number, number>;
}

/** The table or view that a statement changes. */
interface Target {
  /** Its name with its database, so that no common table expression hides it. */
  readonly table: string;
  /** Its alias or name. */
  readonly alias: string;
  /** The offset of INDEXED BY or NOT INDEXED, or else the end of the head. */
  readonly indexed: number;
  /** The columns that identify a row. If there are none, all columns. */
  readonly columns: readonly string[];
  readonly hasKey: boolean;
}

/** Throws `rejection`, the error of compiling the statement as it is, unless it is such an UPDATE or DELETE. */
export function compileLimitedWrite(
  connection: Compiler,
  source: Source,
  rejection: unknown,
): Compiled {
  const write = isSyntaxError(rejection) ? parse(source) : null;
  if (write === null) throw rejection;
  const { sql: given, from } = source;
  // The statement without the two clauses shows SQLite's errors and column names for the caller's text.
  const unlimited = given.slice(from, (write.order ?? write.limit)!.from);
  const plain = compile(connection, unlimited, null, (error) =>
    isSyntaxError(error) ? rejection : at(error, error.offset < 0 ? -1 : from + error.offset),
  );
  const columns = plain.columnNames();
  plain.finalize();
  if (write.limit === undefined)
    throw plainError(SQLITE.ERROR, `ORDER BY without LIMIT on ${write.verb.toUpperCase()}`);
  const text = new RewrittenText(given, write.numbers);
  const checksCount = connection.featureLevel >= Since.limitedViews;
  const checksJoin = connection.featureLevel >= Since.limitedJoins;
  const target = targetOf(connection, given, write);
  text.add(...rewrite(write, target, checksCount));
  const checks = { checksCount, checksJoin };
  const rewritten = { sql: text.sql, given, from, names: write.names, columns, ...checks };
  const statement = compile(connection, text.sql, rewritten, (error) =>
    // The only parenthesis that can be unexpected closes the subquery after an incomplete clause.
    error.message.startsWith('near ")"') && text.offsetOf(error.offset) < 0
      ? plainError(SQLITE.ERROR, 'incomplete input')
      : at(error, text.offsetOf(error.offset)),
  );
  const join = checksJoin ? joinOf(given, write, target) : null;
  if (join !== null) refuseRandomJoin(connection, statement, join);
  return { statement, next: write.next };
}

/** Finalizes `statement` if it throws. The authorizer also reports the functions of views and common table expressions. */
function refuseRandomJoin(connection: Compiler, statement: CompiledStatement, join: string): void {
  const collector = new TableCollector(false);
  const functions = new Set<string>();
  collector.functions = functions;
  try {
    connection.collectTables(join, statement.rights, collector);
    const name = RANDOM_FUNCTIONS.find((one) => functions.has(one));
    if (name !== undefined) throw plainError(SQLITE.ERROR, repeatedCallMessage(name));
  } catch (error) {
    statement.finalize();
    throw error;
  }
}

export function repeatedCallMessage(name: string): string {
  return `UPDATE with FROM and LIMIT would evaluate the non-deterministic function ${name}() twice, so the statement was not applied: call it in SET or ORDER BY, or move the LIMIT into a subquery`;
}

interface RewrittenWrite extends Pick<LimitedWrite, 'next' | 'names'> {
  readonly sql: string;
  /** See `joinOf`. The caller must refuse the statement if this query calls a non-deterministic function. */
  readonly join: string | null;
}

/** Only rewrites the statement, for a connection that compiles it itself. Null if it is no such UPDATE or DELETE. */
export function rewriteLimitedWrite(connection: SchemaReader, sql: string): RewrittenWrite | null {
  const write = parse({ sql, from: 0, maxLength: Infinity });
  if (write?.limit === undefined) return null;
  const text = new RewrittenText(sql, write.numbers);
  const target = targetOf(connection, sql, write);
  text.add(...rewrite(write, target, true));
  return { sql: text.sql, next: write.next, names: write.names, join: joinOf(sql, write, target) };
}

function isSyntaxError(error: unknown): boolean {
  return error instanceof SqlError && error.kind === 'sql' && SYNTAX_ERROR.test(error.message);
}

function at({ kind, code, codeName, message }: SqlError, offset: number): SqlError {
  return new SqlError(kind, code, codeName, message, { offset });
}

function compile(
  connection: Compiler,
  sql: string,
  rewritten: Rewritten | null,
  toCallersError: (error: SqlError) => unknown,
): NonNullable<Compiled['statement']> {
  try {
    return connection.compileText(sql, false, rewritten)!;
  } catch (error) {
    throw error instanceof SqlError && error.kind !== 'crash' ? toCallersError(error) : error;
  }
}

/** Finds the clauses outside parentheses. Null unless it is an UPDATE or DELETE with ORDER BY or LIMIT. */
function parse({ sql, from: start, maxLength }: Source): LimitedWrite | null {
  const parameters = new Parameters();
  const spans: { [name: string]: { from: number; to: number } } = {};
  let from = skipBlank(sql, start, true);
  if (!FIRST_WORD.test(sql.slice(from, endOfToken(sql, from)))) return null;
  const head = { from, to: from };
  let span = head;
  let [verb, before, verbAt, depth, clause, joins] = ['', '', 0, 0, -1, false];
  for (; from < sql.length && sql[from] !== ';'; from = skipBlank(sql, span.to)) {
    const to = endOfToken(sql, from);
    if (to - head.from > maxLength) return null;
    const token = sql.slice(from, to);
    if (kindAt(sql, from) === 'parameter') parameters.add(token, from);
    else if (token === '(') depth++;
    else if (token === ')' && --depth < 0) return null;
    const word = depth === 0 ? foldCase(token) : '';
    const index = (CLAUSES as readonly string[]).indexOf(word);
    if (verb === '') {
      if (VERB.test(word)) [verb, verbAt] = [word, from];
    } else if (index > clause && before !== 'distinct' && before !== 'delete') {
      clause = index;
      span = spans[word] = { from, to };
    } else if (span === spans['from'] && (word === ',' || word === 'join')) joins = true;
    span.to = to;
    before = word;
  }
  if ((verb !== 'update' && verb !== 'delete') || !(spans['order'] ?? spans['limit'])) return null;
  const tokens = new Tokens(sql, verbAt + verb.length);
  if (!tokens.take('FROM') && tokens.take('OR')) tokens.next();
  const { names, numbers } = parameters;
  const next = Math.min(from + 1, sql.length);
  return { ...spans, verb, verbAt, head, target: tokens.at, joins, next, names, numbers };
}

/** Numbers parameters as SQLite does, because the rewrite reorders and repeats them. */
class Parameters {
  readonly names: (string | undefined)[] = [];
  readonly numbers = new Map<number, number>();
  readonly #byName = new Map<string, number>();

  add(token: string, offset: number): void {
    const { names } = this;
    if (UNNUMBERED.test(token)) {
      const name = token === '?' ? undefined : token;
      const number = this.#byName.get(token) ?? names.push(name);
      if (name !== undefined) this.#byName.set(name, number);
      this.numbers.set(offset, number);
      return;
    }
    const number = Number(token.slice(1));
    if (token[0] === '?' && number >= 1 && number <= PARAMETERS_MAX) names[number - 1] ??= token;
  }
}

/** Reads the schema. The statement has compiled without its limit, so the table exists. */
function targetOf(connection: SchemaReader, sql: string, { target, head }: LimitedWrite): Target {
  const tokens = new Tokens(sql, target);
  const first = tokens.name();
  const isQualified = tokens.take('.');
  const name = isQualified ? tokens.name() : first;
  const alias = quotedName(tokens.take('AS') ? tokens.name() : name);
  const typeIn = (database: string) =>
    connection.rowsOf(
      `SELECT type FROM ${database}.sqlite_schema WHERE name = ${quotedText(name)} COLLATE NOCASE AND type <> 'trigger' AND type <> 'index'`,
    )[0]?.[0];
  const isTemp = isQualified ? foldCase(first) === 'temp' : connection.hasTemp && typeIn('temp');
  const database = isTemp ? 'temp' : 'main';
  const namesIn = (pragma: string, column: number): string[] =>
    connection
      .rowsOf(`PRAGMA ${database}.${pragma}(${quotedText(name)})`)
      .map((row) => row[column] as string);
  const all = namesIn('table_xinfo', 1);
  const rowid = ROWID_NAMES.filter((one) => !all.some((column) => foldCase(column) === one));
  // A table WITHOUT ROWID is its own index.
  const primary = namesIn('index_info', 2);
  const key = typeIn(database) === 'view' ? [] : primary.length > 0 ? primary : rowid.slice(0, 1);
  return {
    table: `${database}.${quotedName(name)}`,
    alias,
    indexed: Math.min(tokens.at, head.to),
    columns: (key.length > 0 ? key : all).map(quotedName),
    hasKey: key.length > 0,
  };
}

type Piece = string | Span | undefined;

/** The FROM clause that has the target and the tables that an UPDATE joins to it. */
function sourceOf({ head, from, joins }: LimitedWrite, { table, alias, indexed }: Target): Piece[] {
  const source: Piece[] = [`FROM ${table} AS ${alias}`, { from: indexed, to: head.to }];
  if (from === undefined) return source;
  const terms = withoutKeyword(from, 'FROM');
  // SQLite drops the alias of a single table in parentheses.
  return [...source, ',', ...(joins ? ['(', terms, ')'] : [terms])];
}

/** A query of the clauses that the rewrite of `UPDATE … FROM` evaluates twice. Null for a statement without FROM. */
function joinOf(sql: string, write: LimitedWrite, target: Target): string | null {
  const { head, verbAt, from, where, numbers } = write;
  if (from === undefined) return null;
  const text = new RewrittenText(sql, numbers);
  text.add({ from: head.from, to: verbAt }, 'SELECT 1', ...sourceOf(write, target), where);
  return hasD1Marker(sql, head.from) ? withD1Marker(text.sql) : text.sql;
}

function rewrite(write: LimitedWrite, target: Target, checksCount: boolean): Piece[] {
  const { head, set, from, where, returning, order, limit } = write;
  const { alias, indexed, hasKey } = target;
  const keyOf = (prefix: string): string =>
    target.columns
      // NULL equals nothing, and a column's collation or affinity could make different values equal.
      .map((one) => (hasKey ? prefix + one : `typeof(${prefix}${one}), ifnull(${prefix}${one}, 0)`))
      .join(', ');
  const source = sourceOf(write, target);
  const start: Piece[] = [{ from: head.from, to: indexed }, set, from, 'WHERE'];
  /** `candidates` is the outer statement up to its condition, as the end of a SELECT. */
  function isSelected(key: string, select: Piece[], candidates: Piece[]): Piece[] {
    if (hasKey || !checksCount) return [`(${key}) IN (SELECT ${key}`, ...select, ')'];
    return [`(${key}) IN (`, ...withCountCheck([`SELECT ${key}`, ...select], key, candidates), ')'];
  }
  if (from === undefined) {
    const rows = [...source, where, order, limit];
    // A number in ORDER BY refers to a view's own columns.
    const select = hasKey ? rows : ['FROM (SELECT *', ...rows, ')'];
    return [...start, ...isSelected(keyOf(''), select, [source[0], 'WHERE']), returning];
  }
  const key = keyOf(`${alias}.`);
  const select = [...source, where, hasKey ? `GROUP BY ${key}` : '', order, limit];
  const joined = where === undefined ? [] : ['(', withoutKeyword(where, 'WHERE'), ') AND'];
  const candidates = [...source, 'WHERE', ...joined];
  return [...start, ...joined, ...isSelected(key, select, candidates), returning];
}

/**
 * Without a key, the values of a selected row match all rows that equal it. This query returns `keys`, or fails if they
 * match another number of rows. SQLite runs it before it changes a row.
 */
function withCountCheck(keys: Piece[], key: string, candidates: Piece[]): Piece[] {
  const all = `SELECT * FROM ${SELECTED}`;
  return [
    `WITH ${SELECTED} AS MATERIALIZED (`,
    ...keys,
    `) ${all} WHERE CASE (SELECT count(*) FROM ${SELECTED}) WHEN (SELECT count(*)`,
    ...candidates,
    `(${key}) IN (${all})) THEN 1 ELSE json_extract(0, '${EQUAL_ROWS}') END`,
  ];
}

function withoutKeyword({ from, to }: Span, keyword: string): Span {
  return { from: from + keyword.length, to };
}

/** SQL made of new text and of parts of the source, whose parameters get their numbers. */
class RewrittenText {
  sql = '';
  readonly #source: string;
  readonly #numbers: ReadonlyMap<number, number>;
  /** For each copied part, its offset in `sql` and its place in the source. */
  readonly #copies: (readonly [at: number, from: number, to: number])[] = [];

  constructor(source: string, numbers: ReadonlyMap<number, number>) {
    this.#source = source;
    this.#numbers = numbers;
  }

  add(...pieces: readonly Piece[]): void {
    for (const piece of pieces) {
      if (typeof piece === 'object') this.#addSpan(piece);
      else this.sql += piece ?? '';
      this.sql += ' ';
    }
  }

  #addSpan({ from, to }: Span): void {
    let copied = from;
    for (const [offset, number] of this.#numbers) {
      if (offset < from || offset >= to) continue;
      this.#copy(copied, offset);
      this.sql += `?${number} `;
      copied = endOfToken(this.#source, offset);
    }
    this.#copy(copied, to);
  }

  #copy(from: number, to: number): void {
    this.#copies.push([this.sql.length, from, to]);
    this.sql += this.#source.slice(from, to);
  }

  /** The offset in the source for an offset in `sql`, or -1 for new text. */
  offsetOf(offset: number): number {
    const [start = 0, from = 0, to = 0] = this.#copies.findLast(([one]) => one <= offset) ?? [];
    return from + offset - start < to && offset >= 0 ? from + offset - start : -1;
  }
}
