/**
 * A plain SQLite connection in its own instance, without the limits and rules of a replica's connections. The drop-in
 * drivers run an application's statements on it.
 */
import type { EngineHost, SqlValue } from '../engine.ts';
import { installExtensions } from '../functions/extensions.ts';
import { PAGE_SIZE, type PageStore } from '../page-store.ts';
import { SQLITE } from '../sqlite/codes.ts';
import type { Pointer } from '../sqlite/exports.ts';
import type { EngineModules, Instance } from '../sqlite/instance.ts';
import { type Authorized, LinkedInstance } from '../sqlite/linked-instance.ts';
import { SQLITE_PLACES } from '../sqlite/places.ts';
import { unitsOfBytes } from '../sqlite/text.ts';
import { DATABASE_NAME } from '../sqlite/vfs.ts';
import { SqliteFailure } from './errors.ts';
import { pointerTo } from './host-functions.ts';
import { LocalPages } from './pages.ts';
import { type AllExports, LocalStatement } from './statement.ts';

/** Returns `SQLITE_OK` (0), `SQLITE_DENY` (1) or `SQLITE_IGNORE` (2). */
export type Authorizer = (
  action: number,
  first: string | null,
  second: string | null,
  database: string | null,
  trigger: string | null,
) => number;

/** Options of `sqlite3_db_config`. */
export const CONFIG = {
  foreignKeys: 1002,
  stablePlans: 1007,
  defensive: 1010,
  writableSchema: 1011,
  doubleQuotedDml: 1013,
  doubleQuotedDdl: 1014,
  trustedSchema: 1017,
} as const;

const OPEN_READWRITE_CREATE = 6;
const TXN_WRITE = 2;
const DENY = 1;

export class LocalDatabase {
  readonly linked: LinkedInstance;
  readonly instance: Instance;
  /** The `sqlite3*`. */
  readonly db: Pointer;
  /** Unused by a memory database. */
  readonly pages: LocalPages;
  /** The lower-case names of the functions and virtual table modules that the application has defined. */
  readonly applicationNames: Set<string> = new Set();
  /** The driver's own authorizer. It runs after the application's. */
  authorizer: Authorizer | null = null;
  applicationAuthorizer: Authorizer | null = null;
  /** Counts the calls of `config` that set an option. */
  configChanges = 0;
  /** The number of `sqlite3_step` calls on the stack. It is positive inside a callback. */
  depth = 0;
  /** Frees the statements that the application has dropped. */
  readonly garbage: FinalizationRegistry<Pointer> = new FinalizationRegistry((pointer) => {
    if (!this.instance.dead) this.x.sqlite3_finalize(pointer);
  });
  #thrown: { readonly error: unknown } | null = null;
  #isInternal = false;
  readonly #internal = new Map<string, LocalStatement>();
  readonly #mainName: Pointer;
  readonly #authorizerPointer: number;

  /** Without `pages`, it opens a memory database. */
  constructor(modules: EngineModules, host: EngineHost, pages: LocalPages | null) {
    this.pages = pages ?? new LocalPages(true);
    this.linked = new LinkedInstance(modules, this.pages as unknown as PageStore, host, true);
    const instance = (this.instance = this.linked.instance);
    const { x } = this;
    // `sqlite3_deserialize` needs it.
    for (const vfs of this.linked.files.unregistered)
      if (instance.text(instance.i32[(vfs >> 2) + 4]!) === 'memdb') x.sqlite3_vfs_register(vfs, 0);
    const name = instance.allocateText(pages ? DATABASE_NAME : ':memory:').pointer;
    this.#mainName = instance.allocateText('main').pointer;
    const rc = x.sqlite3_open_v2(name, instance.scratch, OPEN_READWRITE_CREATE, 0);
    this.db = instance.i32[instance.scratch >> 2]!;
    this.check(rc);
    x.sqlite3_extended_result_codes(this.db, 1);
    this.#authorizerPointer = pointerTo(instance, 6, 'int', this.#authorize);
    this.setApplicationAuthorizer(null);
    // This build's default is 8192.
    this.rows(`PRAGMA page_size = ${PAGE_SIZE}`);
    if (pages === null) return;
    // The cluster's schema may use Quorlite's functions, and its writer has these settings.
    this.linked.register({ db: this.db } as Authorized);
    installExtensions(this.linked)(this.db);
    this.config(CONFIG.stablePlans, true);
    this.rows('PRAGMA journal_mode = MEMORY');
  }

  /** SQLite's C interface. After `close` or a crash, every function throws. */
  get x(): AllExports {
    return this.instance.x as AllExports;
  }

  readonly #authorize = (_data: number, action: number, ...names: Pointer[]): number => {
    if (this.#isInternal) return SQLITE.OK;
    const text = (at: number): string | null => this.instance.text(names[at]!);
    const args = [action, text(0), text(1), text(2), text(3)] as const;
    try {
      return this.applicationAuthorizer?.(...args) || (this.authorizer?.(...args) ?? SQLITE.OK);
    } catch (error) {
      this.fail(error);
      return DENY;
    }
  };

  /** Also makes SQLite authorize every compiled statement again. */
  setApplicationAuthorizer(authorizer: Authorizer | null): void {
    this.applicationAuthorizer = authorizer;
    this.x.sqlite3_set_authorizer(this.db, this.#authorizerPointer, 0);
  }

  /** Stores an exception of a callback, which must then report an error to SQLite. The statement throws the exception. */
  fail(error: unknown): void {
    this.#thrown ??= { error };
  }

  /** Whether a callback of the running statement has thrown. */
  get hasFailed(): boolean {
    return this.#thrown !== null;
  }

  /** What to throw after a call has returned `rc`. */
  errorOf(rc: number): unknown {
    const thrown = this.#thrown;
    this.#thrown = null;
    if (this.pages.failure !== null) return this.pages.failure;
    if (thrown !== null) return thrown.error;
    const { x, db, instance } = this;
    const extended = x.sqlite3_extended_errcode(db);
    if ((extended & 0xff) !== (rc & 0xff))
      return new SqliteFailure(rc, instance.text(x['sqlite3_errstr']!(rc))!);
    const offset = x.sqlite3_error_offset(db);
    return new SqliteFailure(extended, instance.text(x.sqlite3_errmsg(db))!, { offset });
  }

  check(rc: number): void {
    if (rc !== SQLITE.OK || this.pages.failure !== null) throw this.errorOf(rc);
  }

  /** Ends the instance after an exception has passed through it, such as a stack overflow. */
  crash(cause: unknown): SqliteFailure {
    const { message } = this.instance.crash(cause);
    return new SqliteFailure(SQLITE.IOERR, `${message}; open the database again`, { cause });
  }

  /** Compiles the first statement of `sql`. `length` is the number of characters that it takes. */
  compile(sql: string): { statement: LocalStatement | null; length: number } {
    const { x, instance } = this;
    const { pointer, bytes } = instance.allocateText(sql);
    const out = instance.allocate(8);
    let rc: number;
    try {
      rc = x.sqlite3_prepare_v3(this.db, pointer, bytes + 1, 0, out, out + 4);
    } catch (error) {
      throw this.crash(error);
    }
    const compiled = instance.i32[out >> 2]!;
    const used = instance.i32[(out >> 2) + 1]! - pointer;
    x.free(out);
    x.free(pointer);
    if (this.pages.failure !== null) x.sqlite3_finalize(compiled);
    this.check(rc);
    const length = bytes === sql.length ? used : unitsOfBytes(sql, 0, used);
    const statement = compiled === 0 ? null : new LocalStatement(this, compiled);
    return { statement, length };
  }

  /** Runs the driver's own SQL, which no authorizer sees. With `bigints`, every INTEGER is a `bigint`. */
  rows(sql: string, bigints: boolean = true): SqlValue[][] {
    const wasInternal = this.#isInternal;
    this.#isInternal = true;
    let statement: LocalStatement | null | undefined = this.#internal.get(sql);
    try {
      statement ??= this.compile(sql).statement;
      if (/^(BEGIN|COMMIT|ROLLBACK)$/.test(sql)) this.#internal.set(sql, statement!);
      const rows: SqlValue[][] = [];
      while (statement?.step()) rows.push(statement.row(bigints));
      return rows;
    } finally {
      this.#isInternal = wasInternal;
      if (!this.#internal.has(sql)) statement?.finalize();
    }
  }

  /** Makes the next statement read the schema from the pages. */
  reloadSchema(): void {
    const isWritable = this.config(CONFIG.writableSchema);
    this.rows('PRAGMA writable_schema = RESET');
    if (isWritable) this.config(CONFIG.writableSchema, true);
  }

  /** A copy of a database as a SQLite file. */
  serialize(schema: string): Uint8Array {
    const { x, instance } = this;
    const name = instance.allocateText(schema).pointer;
    const size = instance.allocate(8);
    const at: Pointer = x['sqlite3_serialize']!(this.db, name, size, 0);
    const bytes = Number(instance.int64(size));
    const copy = instance.u8.slice(at, at === 0 ? 0 : at + bytes);
    x.sqlite3_free(at);
    x.free(size);
    x.free(name);
    if (bytes < 0) throw new SqliteFailure(SQLITE.ERROR, `unknown database ${schema}`);
    this.check(copy.length < bytes ? SQLITE.NOMEM : SQLITE.OK);
    return copy;
  }

  /** Sets or reads a boolean option of `sqlite3_db_config`. */
  config(option: number, value?: boolean): boolean {
    const { scratch } = this.instance;
    if (value !== undefined) this.configChanges++;
    this.x.sqlite3__wasm_db_config_ip(this.db, option, Number(value ?? -1), scratch);
    return this.instance.i32[scratch >> 2] !== 0;
  }

  get isAutocommit(): boolean {
    return this.instance.dead || this.x.sqlite3_get_autocommit(this.db) !== 0;
  }

  /** Whether the open transaction has begun to write to the main database. */
  get isWriting(): boolean {
    return this.x['sqlite3_txn_state']!(this.db, this.#mainName) === TXN_WRITE;
  }

  /** Whether a COMMIT would fail on a deferred foreign key. */
  get hasViolatedKeys(): boolean {
    // `sqlite3_db_status` ignores a negative sum, which old violations can cause.
    return this.#counter('deferred') + this.#counter('deferredImmediate') !== 0;
  }

  get changes(): number {
    return this.#counter('changes');
  }

  get totalChanges(): number {
    return this.#counter('totalChanges');
  }

  /** A `bigint` only if it is not a safe integer. */
  get lastInsertRowid(): number | bigint {
    const rowid = this.#counter('lastInsertRowid');
    return Number.isSafeInteger(rowid) ? rowid : this.x.sqlite3_last_insert_rowid(this.db);
  }

  /** Restores the three counters, before statements run a second time. */
  setCounters(counters: { readonly [name in Counter]: number | bigint }): void {
    const view = new DataView(this.instance.u8.buffer);
    for (const name of ['lastInsertRowid', 'changes', 'totalChanges'] as const)
      view.setBigInt64(this.db + COUNTERS[name], BigInt(counters[name]), true);
  }

  #counter(name: keyof typeof COUNTERS): number {
    const words = this.instance.i32;
    const at = (this.db + COUNTERS[name]) >> 2;
    return words[at + 1]! * 2 ** 32 + (words[at]! >>> 0);
  }

  /** Frees the instance with all statements. */
  close(): void {
    this.instance.release();
  }
}

const COUNTERS = SQLITE_PLACES.probed.counters;
type Counter = 'lastInsertRowid' | 'changes' | 'totalChanges';
