/** Lets the host choose the rowids that a writer generates, through the hook that `../meter/instrument.ts` adds. */
import { SqlError, type Writer } from '../engine.ts';
import type { RowidExports } from '../meter/instrument.ts';
import { trustedRights } from './authorizer.ts';
import { SQLITE } from './codes.ts';
import { readError } from './errors.ts';
import type { Pointer } from './exports.ts';
import type { WriterConnection } from './writer.ts';

/** Byte offsets in a `VdbeCursor`. */
const CURSOR = {
  database: 1,
  deferredMoveto: 3,
  cacheStatus: 24,
  seekResult: 28,
  root: 48,
} as const;
const TRUSTED = /* @__PURE__ */ trustedRights('');

/** Returns a positive rowid that the table with this root page does not have, or 0n to let SQLite choose. */
export type ChooseRowid = (root: number) => bigint;

export class RowidHook {
  /** False for a build of SQLite without the hook. */
  readonly isSupported: boolean;
  readonly #writer: WriterConnection;
  readonly #statements = new Map<string, Pointer>();
  #function: number | undefined;
  #choose: ChooseRowid | null = null;
  #failure: SqlError | null = null;

  constructor(writer: Writer) {
    this.#writer = writer as WriterConnection;
    this.isSupported = 'setRowidHook' in this.#writer.instance.x;
  }

  /** Until `remove`, `choose` is called for each new row of the main database that has no rowid. */
  install(choose: ChooseRowid): void {
    const { instance, linked } = this.#writer;
    this.#function ??= linked.functions.push((cursor, out) => this.#onRow(cursor, out)) - 1;
    this.#choose = choose;
    this.#failure = null;
    this.#exports.setRowidHook(instance.callback('newRowid'), this.#function);
  }

  /** Returns the first error that `choose` has thrown. SQLite has chosen that rowid, so the statement must be undone. */
  remove(): SqlError | null {
    this.#choose = null;
    if (!this.#writer.instance.dead) this.#exports.setRowidHook(0, 0);
    return this.#failure;
  }

  get #exports(): RowidExports {
    return this.#writer.instance.x as unknown as RowidExports;
  }

  #onRow(cursor: Pointer, register: Pointer): void {
    const { instance } = this.#writer;
    let rowid = 0n;
    try {
      if (instance.u8[cursor + CURSOR.database] === 0)
        rowid = this.#choose!(instance.i32[(cursor + CURSOR.root) >> 2]! >>> 0);
    } catch (error) {
      if (!(error instanceof SqlError) || error.kind === 'crash') throw error;
      this.#failure ??= error;
    }
    const { u8, i32 } = instance;
    i32[register >> 2] = Number(BigInt.asIntN(32, rowid));
    i32[(register >> 2) + 1] = Number(rowid >> 32n);
    if (rowid === 0n) return;
    // The cursor is not at the new row's place, so the insert must seek.
    u8[cursor + CURSOR.deferredMoveto] = 0;
    i32[(cursor + CURSOR.cacheStatus) >> 2] = 0;
    i32[(cursor + CURSOR.seekResult) >> 2] = 0;
  }

  /** Whether a query compiles. Between statements, this counts towards no budget. */
  compiles(sql: string): boolean {
    try {
      return this.#unlimited(() => this.#prepare(sql)) !== 0;
    } catch (error) {
      if (error instanceof SqlError && error.code === SQLITE.ERROR) return false;
      throw error;
    }
  }

  /**
   * The integer in the first row of a query, or 0n without a row. Unlike a `Statement`, it may run inside another
   * statement, whose rights and step budget it leaves as they are.
   */
  integerOf(sql: string, ...params: bigint[]): bigint {
    return this.#unlimited(() => {
      const statement = this.#prepare(sql);
      const { x } = this.#writer.instance;
      for (const [at, value] of params.entries()) x.sqlite3_bind_int64(statement, at + 1, value);
      const rc = x.sqlite3_step(statement);
      const value = rc === SQLITE.ROW ? x.sqlite3_column_int64(statement, 0) : 0n;
      const error = rc === SQLITE.ROW || rc === SQLITE.DONE ? null : this.#errorOf(rc, sql);
      this.#writer.instance.x.sqlite3_reset(statement);
      if (error !== null) throw error;
      return value;
    });
  }

  /** Finalizes the cached queries. */
  clear(): void {
    for (const statement of this.#statements.values())
      this.#writer.instance.x.sqlite3_finalize(statement);
    this.#statements.clear();
  }

  #prepare(sql: string): Pointer {
    let statement = this.#statements.get(sql);
    if (statement !== undefined) return statement;
    const { instance, db } = this.#writer;
    const { pointer } = instance.allocateText(sql);
    const rc = instance.x.sqlite3_prepare_v3(db, pointer, -1, 0, instance.scratch, 0);
    statement = instance.i32[instance.scratch >> 2]!;
    instance.x.free(pointer);
    if (rc !== SQLITE.OK) throw this.#errorOf(rc, sql);
    this.#statements.set(sql, statement);
    return statement;
  }

  #errorOf(rc: number, sql: string): SqlError {
    const { instance, db } = this.#writer;
    return readError(instance, db, rc, { refusal: null, interrupt: 'steps', sql, from: 0 });
  }

  #unlimited<T>(run: () => T): T {
    const writer = this.#writer;
    const { rights } = writer;
    writer.rights = TRUSTED;
    try {
      return writer.instance.withoutLimits(run);
    } catch (error) {
      throw error instanceof SqlError ? error : writer.instance.crash(error);
    } finally {
      writer.rights = rights;
    }
  }
}
