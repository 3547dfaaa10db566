/** Table-valued functions: read-only eponymous virtual tables whose methods are in JavaScript. */
import { assert, must } from '../../src/util/assert.ts';
import { SQLITE } from './codes.ts';
import { SqlFailure } from './errors.ts';
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';

/** A table or view of the same name hides it. Its methods may throw `SqlFailure`. */
export interface TableFunction {
  readonly name: string;
  /** A CREATE TABLE statement. The HIDDEN columns are the arguments. */
  readonly schema: string;
  /** Whether views and triggers may use it. */
  readonly isInnocuous: boolean;
  /** SQLite's `xBestIndex`. Returns null if no plan can use these constraints. */
  plan(query: TableQuery): TablePlan | null;
  /** `db` is the connection. */
  open(db: Pointer): TableCursor;
}

/** Column -1 is the rowid. */
export interface TableQuery {
  readonly constraints: readonly { column: number; op: number; isUsable: boolean }[];
  readonly orderBy: readonly { column: number; isDescending: boolean }[];
}

/** The operators of constraints, `SQLITE_INDEX_CONSTRAINT_*`. */
export const CONSTRAINT = { EQ: 2, GT: 4, LE: 8, LT: 16, GE: 32, LIMIT: 73, OFFSET: 74 } as const;

export interface TablePlan {
  /** Passed to `filter`. */
  readonly number: number;
  /** The constraints, by index, whose values `filter` receives. SQLite checks them again unless `omit` is set. */
  readonly args: readonly { constraint: number; omit: boolean }[];
  /** Whether the rows come in the order of `orderBy`. */
  readonly isOrdered: boolean;
  readonly cost: number;
  readonly rows: number;
}

export interface TableCursor {
  /** Starts a scan. `values` are `sqlite3_value` pointers. Returns whether there is a row. */
  filter(plan: number, values: readonly Pointer[]): boolean;
  /** Returns whether there is another row. */
  next(): boolean;
  /** Sets the result of `context` with `sqlite3_result_*`. */
  column(context: Pointer, column: number): void;
  rowid(): bigint;
  close?(): void;
}

/** The pointers of `sqlite3_module` from its byte 4. Without `xCreate`, a table is eponymous only. */
const MODULE_METHODS: readonly string[] = [
  '',
  'tableConnect',
  'tablePlan',
  'tableDisconnect',
  '',
  'tableOpen',
  'tableClose',
  'tableFilter',
  'tableNext',
  'tableEof',
  'tableColumn',
  'tableRowid',
];
const MODULE_BYTES = 100;

/** The first argument of the `table` callback; `trampolines.wat` has the same list. */
const METHOD = {
  connect: 0,
  plan: 1,
  disconnect: 2,
  open: 3,
  close: 4,
  filter: 5,
  next: 6,
  column: 7,
  rowid: 8,
} as const;

/** Word offsets in `sqlite3_vtab` and `sqlite3_vtab_cursor`, each followed by our own words. */
const TABLE = { message: 2, number: 3, db: 4, words: 5 } as const;
const CURSOR = { table: 0, isAtEnd: 1, words: 2 } as const;
/** Word offsets in `sqlite3_index_info`. */
const INFO = {
  constraints: 0,
  orderBy: 2,
  usage: 4,
  number: 5,
  isOrdered: 8,
  cost: 10,
  rows: 12,
} as const;

const VTAB_INNOCUOUS = 2;
const VTAB_DIRECTONLY = 3;
const NO_PLAN = 19;

/** The table-valued functions of one instance. */
export class TableFunctions {
  readonly #instance: Instance;
  readonly #tables: readonly TableFunction[];
  readonly #module: Pointer;
  readonly #cursors = new Map<Pointer, TableCursor>();

  constructor(instance: Instance, tables: readonly TableFunction[]) {
    this.#instance = instance;
    this.#tables = tables;
    this.#module = instance.allocate(MODULE_BYTES);
    instance.u8.fill(0, this.#module, this.#module + MODULE_BYTES);
    MODULE_METHODS.forEach((name, i) => {
      instance.i32[(this.#module >> 2) + 1 + i] = instance.callback(name);
    });
  }

  has(name: string): boolean {
    return this.#tables.some((table) => table.name === name);
  }

  register(db: Pointer): void {
    const instance = this.#instance;
    this.#tables.forEach(({ name }, number) => {
      const { pointer } = instance.allocateText(name);
      const rc = instance.x.sqlite3_create_module(db, pointer, this.#module, number);
      instance.x.free(pointer);
      assert(rc === SQLITE.OK, () => `registering ${name} gave ${rc}`);
    });
  }

  /** Runs a method for its trampoline. `self` is the connection, the table or the cursor. */
  call(method: number, self: Pointer, a: number, b: number, c: number): number {
    const instance = this.#instance;
    if (method === METHOD.connect) return this.#connect(self, a, b);
    try {
      if (method === METHOD.plan) return this.#plan(self, a);
      if (method === METHOD.open) return this.#open(self, a);
      if (method === METHOD.disconnect) instance.x.sqlite3_free(self);
      else this.#callCursor(method, self, a, b, c);
      return SQLITE.OK;
    } catch (error) {
      if (!(error instanceof SqlFailure)) throw error;
      this.#report(method > METHOD.open ? this.#word(self, CURSOR.table) : self, error.message);
      return error.code;
    }
  }

  #callCursor(method: number, self: Pointer, a: number, b: number, c: number): void {
    const instance = this.#instance;
    const cursor = must(this.#cursors.get(self));
    if (method === METHOD.column) {
      cursor.column(a, b);
    } else if (method === METHOD.next) {
      this.#setWord(self, CURSOR.isAtEnd, cursor.next() ? 0 : 1);
    } else if (method === METHOD.filter) {
      const values = Array.from({ length: b }, (_, i) => this.#word(c, i));
      this.#setWord(self, CURSOR.isAtEnd, cursor.filter(a, values) ? 0 : 1);
    } else if (method === METHOD.rowid) {
      const rowid = cursor.rowid();
      new DataView(instance.u8.buffer).setBigInt64(a, rowid, true);
    } else {
      this.#cursors.delete(self);
      instance.x.sqlite3_free(self);
      cursor.close?.();
    }
  }

  #connect(db: Pointer, number: number, out: Pointer): number {
    const instance = this.#instance;
    const { schema, isInnocuous } = must(this.#tables[number]);
    const { pointer } = instance.allocateText(schema);
    const rc = instance.x.sqlite3_declare_vtab(db, pointer);
    instance.x.free(pointer);
    if (rc !== SQLITE.OK) return rc;
    instance.x.sqlite3__wasm_vtab_config(db, isInnocuous ? VTAB_INNOCUOUS : VTAB_DIRECTONLY, 0);
    const table = this.#allocate(TABLE.words);
    if (table === 0) return SQLITE.NOMEM;
    this.#setWord(table, TABLE.number, number);
    this.#setWord(table, TABLE.db, db);
    this.#setWord(out, 0, table);
    return SQLITE.OK;
  }

  #plan(table: Pointer, info: Pointer): number {
    const instance = this.#instance;
    const addresses = (count: number, bytes: number): Pointer[] =>
      Array.from(
        { length: this.#word(info, count) },
        (_, i) => this.#word(info, count + 1) + i * bytes,
      );
    const plan = this.#definition(table).plan({
      constraints: addresses(INFO.constraints, 12).map((at) => ({
        column: this.#word(at, 0),
        op: instance.u8[at + 4]!,
        isUsable: instance.u8[at + 5] !== 0,
      })),
      orderBy: addresses(INFO.orderBy, 8).map((at) => ({
        column: this.#word(at, 0),
        isDescending: instance.u8[at + 4] !== 0,
      })),
    });
    if (plan === null) return NO_PLAN;
    plan.args.forEach(({ constraint, omit }, i) => {
      const usage = this.#word(info, INFO.usage) + 8 * constraint;
      this.#setWord(usage, 0, i + 1);
      instance.u8[usage + 4] = omit ? 1 : 0;
    });
    this.#setWord(info, INFO.number, plan.number);
    this.#setWord(info, INFO.isOrdered, plan.isOrdered ? 1 : 0);
    const view = new DataView(instance.u8.buffer);
    view.setFloat64(info + 4 * INFO.cost, plan.cost, true);
    view.setBigInt64(info + 4 * INFO.rows, BigInt(Math.ceil(plan.rows)), true);
    return SQLITE.OK;
  }

  #open(table: Pointer, out: Pointer): number {
    const cursor = this.#definition(table).open(this.#word(table, TABLE.db));
    const pointer = this.#allocate(CURSOR.words);
    if (pointer === 0) {
      cursor.close?.();
      return SQLITE.NOMEM;
    }
    this.#cursors.set(pointer, cursor);
    this.#setWord(out, 0, pointer);
    return SQLITE.OK;
  }

  /** Sets the table's error message, which SQLite frees. */
  #report(table: Pointer, message: string): void {
    const instance = this.#instance;
    const { pointer, bytes } = instance.allocateText(message);
    const copy = instance.x.sqlite3_malloc(bytes + 1);
    if (copy !== 0) instance.u8.copyWithin(copy, pointer, pointer + bytes + 1);
    instance.x.free(pointer);
    instance.x.sqlite3_free(this.#word(table, TABLE.message));
    this.#setWord(table, TABLE.message, copy);
  }

  #definition(table: Pointer): TableFunction {
    return must(this.#tables[this.#word(table, TABLE.number)]);
  }

  /** Zeroed words on SQLite's counted heap, or 0 at its limit. */
  #allocate(words: number): Pointer {
    const pointer = this.#instance.x.sqlite3_malloc(4 * words);
    if (pointer !== 0) this.#instance.u8.fill(0, pointer, pointer + 4 * words);
    return pointer;
  }

  #word(struct: Pointer, index: number): number {
    return this.#instance.i32[(struct >> 2) + index]!;
  }

  #setWord(struct: Pointer, index: number, value: number): void {
    this.#instance.i32[(struct >> 2) + index] = value;
  }
}
