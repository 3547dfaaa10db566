/**
 * Finds the primary and UNIQUE keys that a statement or its triggers compute from stored rows or the clock. The cluster
 * may give such a key to another row, so a device refuses the write.
 *
 * Only the SQL and the schema decide, never the data. A key is *given* if it plainly comes from the write's own values,
 * or is a copy of another key. Every other key is computed, so unfamiliar SQL errs on the safe side.
 */
import { type Token, tokensOf } from '../../../../sql/tokenizer.ts';
import type { Statement } from '../../../../wire/operation.ts';
import type { Ref } from '../../../../wire/value.ts';
import type { Access } from '../access.ts';
import {
  calls,
  type Insert,
  nameOf,
  parameterNumbers,
  readsColumn,
  resultColumns,
} from '../insert-syntax.ts';
import type { Schema } from '../schema.ts';
import { type Assignment, assignmentsOf, targetOf } from '../update-syntax.ts';
import { isRowidCopy } from './hidden-rowids.ts';

/** Matches tokens that are joined by spaces. */
const CLOCK =
  /(^| )(CURRENT_(TIME|DATE|TIMESTAMP)( |$)|(UNIXEPOCH|JULIANDAY|DATE|TIME|DATETIME) \( \)|STRFTIME \( '[^']*' \))/;
const TIME_FUNCTION = /^(UNIXEPOCH|JULIANDAY|DATE|TIME|DATETIME|STRFTIME|TIMEDIFF)$/;
const CONNECTION_STATE = /^(LAST_INSERT_ROWID|CHANGES|TOTAL_CHANGES)$/;

export interface KeyColumn {
  readonly table: string;
  readonly column: string;
}

/** An `Access` belongs to one SQL string and one schema. */
const known = new WeakMap<Access, readonly KeyColumn[]>();

/** `earlier` are the statements to which its parameters can refer. */
export function computedKeys(
  schema: Schema,
  statement: Statement,
  earlier?: readonly Statement[],
): readonly KeyColumn[] {
  const access = schema.access(statement.sql);
  if (earlier === undefined && known.has(access)) return known.get(access)!;
  const outer = new KeySources(schema, statement.sql);
  if (earlier !== undefined) outer.distrustRefs(statement, earlier);
  const steps = schema
    .stepsFiredBy(statement.sql)
    .map(({ sql, table }) => new KeySources(schema, sql, { table, outer }));
  const keys = [outer, ...steps].flatMap((one) => one.computed());
  if (earlier === undefined) known.set(access, keys);
  return keys;
}

/** For a statement of a trigger: the trigger's table, and the application's statement. */
interface Cause {
  readonly table: string;
  readonly outer: KeySources;
}

/** Where one statement takes the values of its columns from. */
class KeySources {
  readonly #schema: Schema;
  readonly #sql: string;
  readonly #cause: Cause | undefined;
  readonly #tokens: readonly Token[];
  readonly #table: string;
  readonly #insert: Insert | null;
  readonly #assignments: readonly Assignment[];
  /** Parameters whose values an earlier statement computes. */
  readonly #computedRefs = new Set<Token['from']>();

  constructor(schema: Schema, sql: string, cause?: Cause) {
    this.#schema = schema;
    this.#sql = sql;
    this.#cause = cause;
    this.#insert = schema.insert(sql);
    this.#tokens = this.#insert?.tokens ?? [...tokensOf(sql)];
    this.#table = targetOf(sql, this.#tokens);
    this.#assignments = assignmentsOf(sql, this.#tokens);
  }

  /** A foreign key is always a copy of its parent's key. */
  computed(): KeyColumn[] {
    const table = this.#table;
    if (table === '') return [];
    const { keys, references, rtreeId } = this.#schema.table(table);
    const rtreeIds = rtreeId === undefined || this.#copiesRowid(rtreeId) ? [] : [rtreeId];
    return [...new Set(keys.flat()), ...rtreeIds]
      .filter((column) => !references.some(({ from }) => from === column))
      .filter((column) => !this.#inserts(column) || !this.#assigns(column))
      .map((column) => ({ table, column }));
  }

  /** An R-Tree may index the rows of another table by their rowids, as FTS5 does. */
  #copiesRowid(column: string): boolean {
    const values = (this.#insert && this.#schema.expressions(this.#insert, column)) ?? [];
    return values.length > 0 && values.every(isRowidCopy);
  }

  distrustRefs({ params, many }: Statement, earlier: readonly Statement[]): void {
    for (const [token, number] of parameterNumbers(this.#sql, this.#tokens)) {
      const name = this.#sql.slice(token.from, token.to);
      for (const values of (many ?? [params]) as readonly (Record<string, unknown> | undefined)[]) {
        const value = Array.isArray(values)
          ? values[number - 1]
          : (values?.[name] ?? values?.[name.slice(1)]);
        const ref = (value as Ref | null | undefined)?.$ref;
        const source = ref && earlier[ref.statement];
        if (source && !new KeySources(this.#schema, source.sql).#returnsGiven(ref.column))
          this.#computedRefs.add(token.from);
      }
    }
  }

  /** Whether a column of its result is a key, or a constant. */
  #returnsGiven(column: string | number): boolean {
    const tokens = this.#tokens;
    const isConstant = !this.#namesTable(tokens) && parameterNumbers(this.#sql, tokens).size === 0;
    if (isConstant) return !this.#varies(tokens);
    const keyword = this.#table === '' ? 'SELECT' : 'RETURNING';
    const start = tokens.findIndex(({ word, depth }) => depth === 0 && word === keyword);
    const results = resultColumns(tokens, start + 1);
    const wanted = `${column}`.toLowerCase();
    const result =
      typeof column === 'number'
        ? (results[column] ?? [])
        : results.find((one) => this.#name(one.at(-1)) === wanted);
    const name = result ? this.#bareName(result) : wanted;
    return this.#table === '' ? this.#selectsKey(name) : this.#isKey(this.#table, name);
  }

  /** Whether the INSERT, if it is one, gives the column. */
  #inserts(column: string): boolean {
    const insert = this.#insert;
    if (insert === null) return true;
    const { rtreeId, id = rtreeId, defaults, rowidNames } = this.#schema.table(this.#table);
    const listed = column === id && insert.columns?.find((name) => rowidNames.includes(name));
    const values = this.#schema.expressions(insert, listed || column);
    if (values?.length === 0)
      return column !== id && !usesClock([...tokensOf(defaults.get(column) ?? '')]);
    const source = this.#rowSource;
    if (values === null) {
      if (this.#varies(source)) return false;
      return !this.#namesTable(source) || (insert.hasStar && this.#selectsKey(column));
    }
    return values.every((value) => {
      if (this.#varies(value) || (column === id && value[0]?.word === 'NULL')) return false;
      const own = withoutRowValues(value);
      if (!readsColumn(own) && !calls(own, /^(COUNT|SUM|TOTAL)$/)) return true;
      if (value[0]!.depth > 0) return !this.#readsRows(value);
      if (!this.#namesTable(source)) return !this.#varies(source);
      return this.#selectsKey(this.#bareName(value));
    });
  }

  /** Whether each assignment to the column, if there is any, gives it. */
  #assigns(column: string): boolean {
    const { id, columns, rowidNames } = this.#schema.table(this.#table);
    const names = column === id ? rowidNames : [column];
    const from = this.#insert ? [] : this.#clause('FROM', /^(WHERE|RETURNING)$/);
    return this.#assignments.every(({ columns: assigned, value }) => {
      if (!assigned.some((name) => names.includes(name))) return true;
      if (this.#varies(value) || this.#readsRows(value)) return false;
      const own = withoutRowValues(this.#withoutFallback(value, column));
      const isFromGiven = !this.#readsRows(from, true) && !this.#varies(from);
      if (!isFromGiven && readsColumn(own)) return false;
      return own.every((token, at) => {
        const isColumn = isName(token) && own[at + 1]?.word !== '(';
        const name = this.#name(token);
        if (!isColumn || ![...columns, ...rowidNames].includes(name)) return true;
        const qualifier = own[at - 1]?.word === '.' ? this.#name(own[at - 2]) : '';
        return qualifier === 'excluded' && this.#inserts(name);
      });
    });
  }

  /** `coalesce(?, key)` sets a key or keeps it. */
  #withoutFallback(value: readonly Token[], column: string): readonly Token[] {
    if (this.#bareName(value) === column && value[0]!.word !== 'EXCLUDED') return [];
    const [comma, last, end] = value.slice(-3);
    const isOneCall = value.slice(2, -1).every(({ depth }) => depth > value[0]!.depth);
    const keeps = comma?.word === ',' && this.#name(last) === column && end?.word === ')';
    return keeps && isOneCall && /^(COALESCE|IFNULL)$/.test(value[0]!.word)
      ? value.slice(0, -3)
      : value;
  }

  /** Whether it uses a value that can differ in the cluster although no table is read. */
  #varies(tokens: readonly Token[]): boolean {
    if (usesClock(tokens) || calls(tokens, CONNECTION_STATE)) return true;
    return tokens.some(
      (token, at) =>
        this.#computedRefs.has(token.from) ||
        (isRowPrefix(tokens, at) && !this.#isGivenByCause(token, this.#name(tokens[at + 2]))),
    );
  }

  /** A trigger may copy a key of its row, or a value that the application's statement gives. */
  #isGivenByCause(row: Token, column: string): boolean {
    if (this.#cause === undefined) return false;
    const { table, outer } = this.#cause;
    if (this.#isKey(table, column)) return true;
    const isSet =
      outer.#insert !== null || outer.#assignments.some(({ columns }) => columns.includes(column));
    const isColumn = this.#schema.table(table).columns.includes(column);
    if (row.word !== 'NEW' || outer.#table !== table || !isSet || !isColumn) return false;
    return outer.#inserts(column) && outer.#assigns(column);
  }

  /** The tokens that can produce the values of its rows, which excludes the condition of a simple SELECT. */
  get #rowSource(): readonly Token[] {
    const start = this.#insert?.sourceAt ?? 0;
    const rest = this.#tokens.filter(({ from }) => from >= start);
    const outer = rest.filter(({ depth }) => depth === 0);
    const isCompound = outer.some(({ word }) => word === 'UNION');
    const last = isCompound ? /^(CONFLICT|RETURNING)$/ : /^(WHERE|CONFLICT|RETURNING)$/;
    const end = outer.find(({ word }) => last.test(word))?.from ?? Infinity;
    return [...(start > 0 ? this.#commonTables : []), ...rest.filter(({ from }) => from < end)];
  }

  get #commonTables(): readonly Token[] {
    return this.#clause('WITH', /^(INSERT|REPLACE|UPDATE)$/);
  }

  /** The tokens from a keyword of the statement itself, up to the next keyword that matches `next`. */
  #clause(keyword: string, next: RegExp): readonly Token[] {
    const start = this.#tokens.findIndex(({ word, depth }) => depth === 0 && word === keyword);
    const rest = start < 0 ? [] : this.#tokens.slice(start);
    const end = rest.findIndex(({ word, depth }) => depth === 0 && next.test(word));
    return end < 0 ? rest : rest.slice(0, end);
  }

  /** Whether a subquery among the tokens, or else a FROM clause, can read stored rows. */
  #readsRows(tokens: readonly Token[], isClause: boolean = false): boolean {
    if (!isClause && !tokens.some(({ word }) => word === 'SELECT')) return false;
    const common = this.#commonTables;
    return this.#namesTable([...tokens, ...common]) || this.#varies(common);
  }

  #namesTable(tokens: readonly Token[]): boolean {
    return tokens.some((token, at) => {
      const mayBeTable = isName(token) || /^(FROM|JOIN)$/.test(tokens[at - 1]?.word ?? '');
      const isColumn = tokens[at - 1]?.word === '.' && this.#name(tokens[at - 2]) !== 'main';
      const name = this.#name(token);
      const type = name.startsWith('sqlite_') ? 'table' : this.#schema.typeOf(name);
      return mayBeTable && !isColumn && type !== undefined && type !== 'trigger';
    });
  }

  /** Whether `name` can only be a key of a table. In a subquery or a view, it could be an alias. */
  #selectsKey(name: string): boolean {
    const source = this.#rowSource;
    if (source.filter(({ word }) => /^(SELECT|VALUES)$/.test(word)).length > 1) return false;
    const schema = this.#schema;
    const tables = source.map((token) => this.#name(token)).filter((one) => schema.typeOf(one));
    const having = tables.filter((table) => schema.table(table).columns.includes(name));
    return having.length > 0 && having.every((table) => this.#isKey(table, name));
  }

  #isKey(table: string, column: string): boolean {
    const { keys, references } = this.#schema.table(table);
    return keys.flat().includes(column) || references.some(({ from }) => from === column);
  }

  /** The column if the expression is only that, with or without an alias; otherwise ''. */
  #bareName(expression: readonly Token[]): string {
    const start = expression[0]?.word === 'DISTINCT' ? 1 : 0;
    const tokens = expression.slice(start, expression.at(-2)?.word === 'AS' ? -2 : undefined);
    const isBare = tokens.length === 1 || (tokens.length === 3 && tokens[1]!.word === '.');
    return isBare && isName(tokens.at(-1)!) ? this.#name(tokens.at(-1)) : '';
  }

  #name(token: Token | undefined): string {
    return nameOf(this.#sql, token);
  }
}

function isName({ word }: Token): boolean {
  return /^(?!X')[A-Z_"`[\u0080-\uffff]/.test(word);
}

function usesClock(tokens: readonly Token[]): boolean {
  const text = tokens.map(({ word }) => word).join(' ');
  const namesNow = /'NOW'|\( '(SUBSEC|SUBSECOND)'/.test(text);
  return CLOCK.test(text) || (namesNow && calls(tokens, TIME_FUNCTION));
}

function isRowPrefix(tokens: readonly Token[], at: number): boolean {
  return /^(NEW|OLD)$/.test(tokens[at]?.word ?? '') && tokens[at + 1]?.word === '.';
}

/** Removes each `NEW.column` and `OLD.column`. */
function withoutRowValues(tokens: readonly Token[]): readonly Token[] {
  return tokens.filter((_, at) => ![0, 1, 2].some((back) => isRowPrefix(tokens, at - back)));
}
