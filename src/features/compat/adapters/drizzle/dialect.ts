/**
 * A faster SQL compiler for Drizzle. Drizzle's own copies its options and tests a dozen classes for
 * every chunk.
 */
import {
  Column,
  getTableColumns,
  is,
  Name,
  Param,
  Placeholder,
  type QueryWithTypings,
  SQL,
  type SQLChunk,
  StringChunk,
  Table,
} from 'drizzle-orm';
import * as core from 'drizzle-orm/sqlite-core';
import {
  type SelectedFieldsOrdered,
  SQLiteColumn,
  type SQLiteInsertConfig,
  type SQLiteSelectConfig,
  type SQLiteTable,
  type SQLiteUpdateConfig,
} from 'drizzle-orm/sqlite-core';
import { npmVersion } from 'drizzle-orm/version';
import { requireDrizzle } from './version.ts';

requireDrizzle('quorlite/drizzle', npmVersion);

/** Members of drizzle's dialect that its types leave out. */
interface Clauses {
  readonly casing: { getColumnCasing(column: Column): string };
  buildSelection(fields: SelectedFieldsOrdered, options: { isSingleTable: boolean }): SQL;
  buildOrderBy(orderBy: SQLiteSelectConfig['orderBy']): SQL | undefined;
  buildLimit(limit: SQLiteSelectConfig['limit']): SQL | undefined;
}

/** The parts of an INSERT that depend only on the table. */
interface InsertTemplate {
  /** The SQL between the table name and the first row. */
  readonly head: StringChunk;
  readonly columns: readonly (readonly [key: string, Column])[];
}

/** A column that an UPDATE can set, with the SQL before its value. */
interface Assignment {
  readonly key: string;
  readonly column: Column;
  readonly head: StringChunk;
}

const IS_ALIAS = Symbol.for('drizzle:IsAlias');
const WHERE = new StringChunk(' where ');
const OFFSET = new StringChunk(' offset ');
const INSERT = new StringChunk('insert into ');
const UPDATE = new StringChunk('update ');
const SET = new StringChunk(' set ');
const RETURNING = new StringChunk(' returning ');
const COMMA = new StringChunk(', ');
const NULL = new StringChunk('null');

/**
 * Produces the same SQL and parameters as the base class, to which it delegates uncommon chunks.
 */
export class Dialect extends core.SQLiteAsyncDialect {
  readonly #names = new WeakMap<Column | Table, string>();
  /** The SQL of each column in a single-table SELECT. */
  readonly #selected = new WeakMap<Column, string>();
  readonly #inserted = new WeakMap<Table, InsertTemplate>();
  readonly #assignments = new WeakMap<Table, readonly Assignment[]>();

  override buildSelectQuery(config: SQLiteSelectConfig): SQL {
    const selection = isSimpleSelect(config) ? this.#selectionOf(config) : '';
    if (selection === '') return super.buildSelectQuery(config);
    const { table, where, orderBy, limit, offset } = config;
    const clauses = this as unknown as Clauses;
    const pieces: SQLChunk[] = [new StringChunk(`select ${selection} from `), table];
    if (where) pieces.push(WHERE, where);
    if (orderBy) pieces.push(clauses.buildOrderBy(orderBy));
    pieces.push(clauses.buildLimit(limit));
    if (offset) pieces.push(OFFSET, offset as SQLChunk);
    return statementOn(table as Table, pieces);
  }

  override buildInsertQuery(config: SQLiteInsertConfig): SQL {
    const { table, values, withList, onConflict, returning } = config;
    if (!Array.isArray(values) || withList?.length) return super.buildInsertQuery(config);
    const { head, columns } = this.#inserted.get(table) ?? this.#insertInto(table);
    const pieces: SQLChunk[] = [INSERT, table, head];
    for (const row of values) {
      if (pieces.at(-1) !== head) pieces.push(COMMA);
      pieces.push(columns.map(([key, column]) => givenOrDefault(row[key], column)));
    }
    if (onConflict) pieces.push(...onConflict);
    if (returning) pieces.push(RETURNING, this.#returned(returning));
    return statementOn(table, pieces);
  }

  override buildUpdateQuery(config: SQLiteUpdateConfig): SQL {
    if (!isSimpleUpdate(config)) return super.buildUpdateQuery(config);
    const { table, set, where, returning } = config;
    const pieces: SQLChunk[] = [UPDATE, table, SET];
    for (const { key, column, head } of this.#assignments.get(table) ?? this.#update(table)) {
      if (set[key] === undefined && column.onUpdateFn === undefined) continue;
      if (pieces.at(-1) !== SET) pieces.push(COMMA);
      pieces.push(head, (set[key] as SQLChunk) ?? chunkOf(column.onUpdateFn!(), column));
    }
    if (where) pieces.push(WHERE, where);
    if (returning) pieces.push(RETURNING, this.#returned(returning));
    return statementOn(table, pieces);
  }

  override sqlToQuery(query: SQL, source?: 'indexes'): QueryWithTypings {
    if (source !== undefined) return super.sqlToQuery(query, source);
    const params: unknown[] = [];
    return { sql: this.#sqlOf(query, params), params };
  }

  /** Returns '' unless only columns of that table are selected. */
  #selectionOf({ table, fields }: SQLiteSelectConfig): string {
    let selection = '';
    for (const field of Object.values(fields)) {
      if (!(field instanceof SQLiteColumn) || field.table !== table) return '';
      selection = this.#withColumn(selection, field);
    }
    return selection;
  }

  #select(field: SQLiteColumn): string {
    const { sql } = super.sqlToQuery(this.#selection([{ path: [], field }]));
    this.#selected.set(field, sql);
    return sql;
  }

  #returned(fields: SelectedFieldsOrdered): SQLChunk {
    let selection = '';
    for (const { field } of fields) {
      if (!(field instanceof SQLiteColumn)) return this.#selection(fields);
      selection = this.#withColumn(selection, field);
    }
    return new StringChunk(selection);
  }

  #withColumn(selection: string, field: SQLiteColumn): string {
    const text = this.#selected.get(field) ?? this.#select(field);
    return selection === '' ? text : `${selection}, ${text}`;
  }

  #selection(fields: SelectedFieldsOrdered): SQL {
    return (this as unknown as Clauses).buildSelection(fields, { isSingleTable: true });
  }

  #insertInto(table: SQLiteInsertConfig['table']): InsertTemplate {
    const { sql } = super.sqlToQuery(super.buildInsertQuery({ table, values: [] }));
    const head = new StringChunk(sql.slice(INSERT.value[0]!.length + this.#nameOf(table).length));
    const columns = Object.entries(getTableColumns(table)).filter(
      ([, column]) =>
        !(column as unknown as { shouldDisableInsert(): boolean }).shouldDisableInsert(),
    );
    this.#inserted.set(table, { head, columns });
    return { head, columns };
  }

  #update(table: SQLiteTable): readonly Assignment[] {
    const { casing } = this as unknown as Clauses;
    const assignments = Object.entries(getTableColumns(table)).map(([key, column]) => {
      const head = new StringChunk(`${this.escapeName(casing.getColumnCasing(column))} = `);
      return { key, column, head };
    });
    this.#assignments.set(table, assignments);
    return assignments;
  }

  #sqlOf(piece: SQLChunk, params: unknown[]): string {
    if (piece === undefined) return '';
    if (piece instanceof StringChunk)
      return piece.value.length === 1 ? piece.value[0]! : piece.value.join('');
    if (
      piece instanceof SQL &&
      !(piece as unknown as { shouldInlineParams: boolean }).shouldInlineParams
    ) {
      let text = '';
      for (const inner of piece.queryChunks) text += this.#sqlOf(inner, params);
      return text;
    }
    if (piece instanceof Name) return this.escapeName(piece.value);
    if (Array.isArray(piece))
      return `(${piece.map((inner) => this.#sqlOf(inner, params)).join(', ')})`;
    if (piece instanceof Column || piece instanceof Table) return this.#nameOf(piece);
    if (typeof piece !== 'object' && typeof piece !== 'function') return bound(piece, params);
    if (piece instanceof Param && !is(piece.value, Placeholder)) {
      const value = piece.value === null ? null : piece.encoder.mapToDriverValue(piece.value);
      return is(value, SQL) ? this.#sqlOf(value, params) : bound(value, params);
    }
    const built = super.sqlToQuery(new SQL([piece]));
    for (const value of built.params) params.push(value);
    return built.sql;
  }

  #nameOf(piece: Column | Table): string {
    const known = this.#names.get(piece);
    if (known !== undefined) return known;
    const { sql } = super.sqlToQuery(new SQL([piece]));
    this.#names.set(piece, sql);
    return sql;
  }
}

/** A SELECT from a table under its own name, with no other clauses than WHERE, ORDER BY, LIMIT and OFFSET. */
function isSimpleSelect(config: SQLiteSelectConfig): boolean {
  const { table, fieldsFlat, withList, distinct, joins, groupBy, having, setOperators } = config;
  if (!(table instanceof Table) || Reflect.get(table, IS_ALIAS)) return false;
  const hasMore = distinct || having || withList?.length || joins?.length || groupBy?.length;
  return !hasMore && !fieldsFlat && setOperators.length === 0;
}

/**
 * An UPDATE with no other clauses than WHERE and RETURNING. It sets no column that has `$onUpdate`, because Drizzle's
 * versions differ in whether they still call that function.
 */
function isSimpleUpdate(config: SQLiteUpdateConfig): boolean {
  const { table, set, withList, from, joins, orderBy, limit } = config;
  if (withList?.length || from || joins.length > 0 || orderBy || limit !== undefined) return false;
  const columns = getTableColumns(table);
  return Object.keys(set).every((key) => columns[key]?.onUpdateFn === undefined);
}

/** The constructor of `SQL` searches its chunks for tables, which costs more than compiling them. */
function statementOn(table: Table, pieces: SQLChunk[]): SQL {
  const statement: { queryChunks: SQLChunk[] } = new SQL([table]);
  statement.queryChunks = pieces;
  return statement as SQL;
}

function givenOrDefault(given: Param | SQL | undefined, column: Column): SQLChunk {
  if (given !== undefined && !(is(given, Param) && given.value === undefined)) return given;
  const make = column.defaultFn ?? column.onUpdateFn;
  if (make === undefined && (column.default ?? null) === null) return NULL;
  return chunkOf(column.default ?? make!.call(column), column);
}

function chunkOf(value: unknown, column: Column): SQLChunk {
  return is(value, SQL) ? value : new Param(value, column);
}

function bound(value: unknown, params: unknown[]): string {
  params.push(value);
  return '?';
}
