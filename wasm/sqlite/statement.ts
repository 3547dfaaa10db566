/** Binds values to a compiled statement, steps it and reads its rows. */

import { assert } from '../../src/util/assert.ts';
import { INT64_MAX, INT64_MIN } from '../../src/wire/value.ts';
import type { Real, SqlValue, Statement } from '../engine.ts';
import type { StatementRights } from './authorizer.ts';
import { SQLITE, TRANSIENT } from './codes.ts';
import { plainError, readError } from './errors.ts';
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';
import type { StatementTables } from './tables.ts';
import { decodeText, encodeText } from './text.ts';

const CELL_BYTES = 16;
/** Up to this many bytes, copying one by one is faster than a view and a call. */
const SHORT_TEXT_BYTES = 64;
const TYPE_INTEGER = 1;
const TYPE_REAL = 2;
const TYPE_TEXT = 3;
const TYPE_BLOB = 4;
export const TYPE_BIG_INTEGER = 6;

/** SQL that is compiled in place of the caller's. The statement reports the caller's text and names. */
export interface Rewritten {
  readonly sql: string;
  readonly given: string;
  /** Offset in `given` where the statement begins. */
  readonly from: number;
  /** The name of parameter i + 1, if it has one. */
  readonly names: readonly (string | undefined)[];
  /** The names of the result columns, if the rewrite may change them. */
  readonly columns?: readonly string[];
  /** For a write with LIMIT: whether the feature level made it check the number of rows that it matches. */
  readonly checksCount?: boolean;
  /** For a write with LIMIT: whether the feature level refuses random functions in its join. */
  readonly checksJoin?: boolean;
}

/** A statement's location in its SQL string. */
export interface StatementText {
  readonly sql: string;
  /** Offset in `sql` where the statement begins; not 0 only in scripts. */
  readonly from: number;
  /** Offset after the statement, including its semicolon. */
  readonly end: number;
  readonly rewritten: Rewritten | null;
  /** Whether it compiles only with the parentheses of `long-chains.ts`. */
  readonly isTooDeep?: boolean | undefined;
}

/** The connection, as its statements use it. */
export interface StatementOwner {
  readonly instance: Instance;
  readonly db: Pointer;
  readonly schemaGeneration: number;
  readonly interruptKind: 'steps' | 'timeout';
  rights: StatementRights;
  refusal: string | null;
  /** Called before the first step of a statement that may change the schema. */
  beforeSchemaChange?(statement: CompiledStatement): void;
  /** Called after a statement failed and was reset. */
  afterError?(): void;
  step(statement: Pointer, first: boolean): number;
  collectTables(sql: string, rights: StatementRights): StatementTables;
  /** Accepts double-quoted strings while `run` runs. */
  withQuotedStrings<T>(run: () => T): T;
}

export class CompiledStatement implements Statement {
  readonly sql: string;
  readonly from: number;
  readonly readonly: boolean;
  readonly explain: boolean;
  readonly parameterCount: number;
  readonly rights: StatementRights;
  /** Bytes of heap that compiling took at its peak. */
  readonly compileBytes: number;
  /** The connection's schema generation when it was compiled. */
  readonly generation: number;
  /** `Connection.isWatched` when it was cached. */
  isWatched = false;
  isD1 = false;
  stepsWithQuotedStrings = false;
  /** Keeps it out of the cache. */
  isSingleUse = false;
  columnCount: number;
  /** Between its first step and reset. */
  running = false;
  wholeReals: number[] | undefined;
  readonly #connection: StatementOwner;
  readonly #instance: Instance;
  readonly text: StatementText;
  #pointer: Pointer;
  #retired = false;
  #tables: StatementTables | null = null;

  constructor(
    connection: StatementOwner,
    pointer: Pointer,
    text: StatementText,
    rights: StatementRights,
    compileBytes: number,
  ) {
    const { instance } = connection;
    const { x } = instance;
    this.sql = text.rewritten?.given ?? text.sql;
    this.from = text.rewritten?.from ?? text.from;
    this.text = text;
    this.rights = rights;
    this.compileBytes = compileBytes;
    this.generation = connection.schemaGeneration;
    this.#connection = connection;
    this.#instance = instance;
    this.#pointer = pointer;
    this.readonly = x.sqlite3_stmt_readonly(pointer) !== 0;
    this.explain = x.sqlite3_stmt_isexplain(pointer) !== 0;
    this.parameterCount = x.sqlite3_bind_parameter_count(pointer);
    this.columnCount = x.sqlite3_column_count(pointer);
  }

  /** 0 once it is finalized. */
  get pointer(): Pointer {
    return this.#pointer;
  }

  parameterName(index: number): string | null {
    const { rewritten } = this.text;
    if (rewritten !== null) return rewritten.names[index - 1] ?? null;
    return this.#instance.text(this.#instance.x.sqlite3_bind_parameter_name(this.#pointer, index));
  }

  /** Caches the tables that were collected during compilation. */
  touches(tables: StatementTables): void {
    this.#tables = tables;
  }

  tables(): StatementTables {
    const generation = this.#connection.schemaGeneration;
    if (this.#tables === null || this.#tables.generation !== generation) {
      const { sql, from, end } = this.text;
      this.#tables = this.#connection.collectTables(sql.slice(from, end), this.rights);
    }
    return this.#tables;
  }

  columnNames(): string[] {
    const given = this.text.rewritten?.columns;
    if (given !== undefined) return [...given];
    const names: string[] = [];
    for (let i = 0; i < this.columnCount; i++) {
      names.push(this.#instance.text(this.#instance.x.sqlite3_column_name(this.#pointer, i)) ?? '');
    }
    return names;
  }

  columnTypes(): (string | null)[] {
    const types: (string | null)[] = [];
    for (let i = 0; i < this.columnCount; i++) {
      types.push(this.#instance.text(this.#instance.x.sqlite3_column_decltype(this.#pointer, i)));
    }
    return types;
  }

  bindNull(index: number): void {
    this.#check(this.#instance.x.sqlite3_bind_null(this.#pointer, index));
  }

  bindInteger(index: number, value: number): void {
    const rc =
      (value | 0) === value
        ? this.#instance.x.sqlite3_bind_int(this.#pointer, index, value)
        : this.#instance.t.bindInteger(this.#pointer, index, value);
    if (rc !== SQLITE.OK) this.#check(rc);
  }

  bindBigint(index: number, value: bigint): void {
    if (value < INT64_MIN || value > INT64_MAX) {
      throw plainError(SQLITE.MISMATCH, `the integer ${value} does not fit into 64 bits`);
    }
    this.#check(this.#instance.x.sqlite3_bind_int64(this.#pointer, index, value));
  }

  bindReal(index: number, value: number): void {
    if (Number.isNaN(value)) throw plainError(SQLITE.MISMATCH, 'NaN is not a value in SQL');
    const rc = this.#instance.x.sqlite3_bind_double(this.#pointer, index, value);
    if (rc !== SQLITE.OK) this.#check(rc);
  }

  bindText(index: number, value: string): void {
    const instance = this.#instance;
    if (value.length * 3 <= instance.scratchBytes) {
      const bytes = encodeText(instance.u8, instance.scratch, value);
      this.#bindBytes(index, instance.scratch, bytes, true);
      return;
    }
    const { pointer, bytes } = instance.allocateText(value);
    this.#bindBytes(index, pointer, bytes, true);
  }

  bindTextBytes(
    index: number,
    bytes: Uint8Array,
    start: number = 0,
    end: number = bytes.length,
  ): void {
    const length = end - start;
    if (length > SHORT_TEXT_BYTES) {
      this.#bindCopy(index, bytes.subarray(start, end), true);
      return;
    }
    const { u8, scratch } = this.#instance;
    for (let i = 0; i < length; i++) u8[scratch + i] = bytes[start + i]!;
    this.#bindBytes(index, scratch, length, true);
  }

  bindBlob(index: number, value: Uint8Array): void {
    if (value.length > 0) this.#bindCopy(index, value, false);
    else this.#check(this.#instance.x.sqlite3_bind_zeroblob(this.#pointer, index, 0));
  }

  #bindCopy(index: number, value: Uint8Array, text: boolean): void {
    const instance = this.#instance;
    const inScratch = value.length <= instance.scratchBytes;
    const pointer = inScratch ? instance.scratch : instance.allocate(value.length);
    instance.u8.set(value, pointer);
    this.#bindBytes(index, pointer, value.length, text);
  }

  /** Binds bytes from the scratch space, or from an allocation that it then frees. */
  #bindBytes(index: number, pointer: Pointer, bytes: number, text: boolean): void {
    const { x, scratch } = this.#instance;
    const rc = text
      ? x.sqlite3_bind_text(this.#pointer, index, pointer, bytes, TRANSIENT)
      : x.sqlite3_bind_blob(this.#pointer, index, pointer, bytes, TRANSIENT);
    if (pointer !== scratch) x.free(pointer);
    if (rc !== SQLITE.OK) this.#check(rc);
  }

  bind(index: number, value: SqlValue | Real): void {
    if (typeof value === 'string') this.bindText(index, value);
    else if (typeof value === 'number') {
      if ((value | 0) === value && !Object.is(value, -0)) this.bindInteger(index, value);
      else if (Number.isSafeInteger(value) && value !== 0) this.bindInteger(index, value);
      else this.bindReal(index, value);
    } else if (value === null) this.bindNull(index);
    else if (typeof value === 'bigint') this.bindBigint(index, value);
    else if (value instanceof Uint8Array) this.bindBlob(index, value);
    else {
      assert(typeof value?.$real === 'number', () => `a ${typeof value} is not a value in SQL`);
      this.bindReal(index, value.$real);
    }
  }

  clearBindings(): void {
    if (!this.#instance.dead) this.#instance.x.sqlite3_clear_bindings(this.#pointer);
  }

  step(): boolean {
    if (!this.stepsWithQuotedStrings || this.running) return this.#step();
    return this.#connection.withQuotedStrings(this.#step.bind(this));
  }

  #step(): boolean {
    const first = !this.running;
    if (first) {
      assert(this.#pointer !== 0, 'a finalized statement was used');
      const connection = this.#connection;
      connection.rights = this.rights;
      connection.refusal = null;
      if (this.rights.schema) connection.beforeSchemaChange?.(this);
      this.running = true;
    }
    const rc = this.#connection.step(this.#pointer, first);
    if (rc === SQLITE.ROW) {
      if (first) this.columnCount = this.#instance.x.sqlite3_data_count(this.#pointer);
      return true;
    }
    if (rc === SQLITE.DONE) {
      this.reset();
      return false;
    }
    throw this.#failed(rc);
  }

  #failed(rc: number): Error {
    const connection = this.#connection;
    const error = readError(this.#instance, connection.db, rc, {
      checksCount: this.text.rewritten?.checksCount,
      refusal: connection.refusal,
      interrupt: connection.interruptKind,
      sql: this.sql,
      from: this.from,
    });
    if (error.kind !== 'crash') this.reset();
    connection.afterError?.();
    return error;
  }

  row(): SqlValue[] {
    const instance = this.#instance;
    this.wholeReals = undefined;
    const count = this.columnCount;
    const needed = count * CELL_BYTES;
    const cells = needed <= instance.scratchBytes ? instance.scratch : instance.allocate(needed);
    try {
      instance.t.row(this.#pointer, count, cells);
    } catch (error) {
      throw instance.crash(error);
    }
    const values = new Array<SqlValue>(count);
    for (let i = 0; i < count; i++) values[i] = this.#value(cells + i * CELL_BYTES, i);
    if (cells !== instance.scratch) instance.x.free(cells);
    return values;
  }

  column(index: number): SqlValue {
    this.wholeReals = undefined;
    return this.#value(this.cell(index), index);
  }

  isReal(index: number): boolean {
    return this.#instance.i32[this.cell(index) >> 2] === TYPE_REAL;
  }

  /** Describes a column of the current row in the scratch space. */
  cell(index: number): Pointer {
    const instance = this.#instance;
    try {
      instance.t.cell(this.#pointer, index, instance.scratch);
    } catch (error) {
      throw instance.crash(error);
    }
    return instance.scratch;
  }

  #value(cell: Pointer, column: number): SqlValue {
    const instance = this.#instance;
    const words = instance.i32;
    const at = cell >> 2;
    switch (words[at]) {
      case TYPE_INTEGER:
        return instance.f64[(cell >> 3) + 1]!;
      case TYPE_REAL: {
        const value = instance.f64[(cell >> 3) + 1]!;
        if (Number.isSafeInteger(value)) (this.wholeReals ??= []).push(column);
        return value;
      }
      case TYPE_TEXT:
        if (words[at + 2] === 0) throw this.#failed(SQLITE.NOMEM);
        return decodeText(instance.u8, words[at + 2]!, words[at + 1]!);
      case TYPE_BLOB: {
        const start = words[at + 2]!;
        return instance.u8.slice(start, start + words[at + 1]!);
      }
      case TYPE_BIG_INTEGER:
        return instance.int64(cell + 8);
      default:
        return null;
    }
  }

  rowBytes(): number {
    return this.#instance.t.rowBytes(this.#pointer, this.columnCount);
  }

  reset(): void {
    if (!this.running) return;
    this.running = false;
    try {
      if (!this.#instance.dead) this.#instance.x.sqlite3_reset(this.#pointer);
    } catch (error) {
      throw this.#instance.crash(error);
    }
    if (this.#retired) this.finalize();
  }

  finalize(): void {
    if (this.#pointer === 0) return;
    const pointer = this.#pointer;
    this.#pointer = 0;
    this.running = false;
    try {
      if (!this.#instance.dead) this.#instance.x.sqlite3_finalize(pointer);
    } catch (error) {
      throw this.#instance.crash(error);
    }
  }

  /** Called on eviction from the cache. Finalizes the statement now, or when it is reset. */
  retire(): void {
    this.#retired = true;
    if (!this.running) this.finalize();
  }

  #check(rc: number): void {
    if (rc === SQLITE.OK) return;
    if (rc === SQLITE.TOOBIG) throw plainError(rc, 'string or blob too big');
    throw readError(this.#instance, this.#connection.db, rc, {
      refusal: null,
      interrupt: this.#connection.interruptKind,
      sql: this.sql,
      from: this.from,
    });
  }
}
