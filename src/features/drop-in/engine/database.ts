/**
 * A plain SQLite connection, without the limits and rules of a replica's connections. The drop-in drivers run an
 * application's statements on it. It has an instance to itself, unless it shares a memory database.
 */
import type { SqlValue } from '../../../../wasm/engine.ts';
import { installExtensions } from '../../../../wasm/functions/extensions.ts';
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { ACTION } from '../../../../wasm/sqlite/authorizer.ts';
import { SQLITE } from '../../../../wasm/sqlite/codes.ts';
import type { Pointer } from '../../../../wasm/sqlite/exports.ts';
import type { EngineModules, Instance } from '../../../../wasm/sqlite/instance.ts';
import type { Authorized, LinkedInstance } from '../../../../wasm/sqlite/linked-instance.ts';
import { unitsOfBytes } from '../../../../wasm/sqlite/text.ts';
import { type Build, COUNTERS, type Counter, type Dialect } from './builds.ts';
import { SqliteFailure } from './errors.ts';
import type { LocalFile } from './files.ts';
import { pointerTo } from './host-functions.ts';
import { holderOf, type LocalHost, LocalInstance } from './local-instance.ts';
import type { SharedMemory } from './memory-uri.ts';
import { Programs } from './programs.ts';
import { type AllExports, LocalStatement } from './statement.ts';
import { withText } from './values.ts';
import type { LocalVfs } from './vfs.ts';

/** Returns `SQLITE_OK` (0), `SQLITE_DENY` (1) or `SQLITE_IGNORE` (2). */
export type Authorizer = (
  action: number,
  first: string | null,
  second: string | null,
  database: string | null,
  trigger: string | null,
) => number;

/** The SQLite that a connection runs on. `sqlite` is the official build or the drivers' build. */
export interface LocalEngine extends EngineModules {
  readonly dialect?: Dialect | undefined;
  /** What a connection without a file opens. Default: a private memory database. */
  readonly shared?: SharedMemory | null | undefined;
}

/** The main database of a connection. */
export interface MainFile {
  readonly path: string;
  readonly file: LocalFile;
}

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
const IGNORE = 2;
const ROW_ACTIONS: readonly number[] = [ACTION.INSERT, ACTION.UPDATE, ACTION.DELETE];
/** These PRAGMAs apply to the whole instance. */
const GLOBAL_PRAGMAS = /_(?:heap_limit|store_directory)$/i;
const RESTORED = ['lastInsertRowid', 'changes', 'totalChanges'] as const;

/** The C interface of a closed connection, whose instance may still serve others. */
const CLOSED = new Proxy({} as AllExports, {
  get: () => () => {
    throw closedFailure();
  },
});

export class LocalDatabase {
  readonly linked: LinkedInstance;
  readonly instance: Instance;
  readonly build: Build;
  /** The `sqlite3*`. */
  readonly db: Pointer;
  readonly vfs: LocalVfs;
  /** The lower-case names of the functions and virtual table modules that the application has defined. */
  readonly applicationNames: Set<string> = new Set();
  /** The scalar functions among them that were not declared as deterministic. */
  readonly nondeterministicNames: Set<string> = new Set();
  /** Repeats each of the application's functions, modules and hooks on another connection. */
  readonly definitions: Map<string, (other: LocalDatabase) => void> = new Map();
  /** The driver's own authorizer. It runs after the application's. */
  authorizer: Authorizer | null = null;
  applicationAuthorizer: Authorizer | null = null;
  /** Counts the calls of `config` that set an option. */
  configChanges = 0;
  /** Counts the calls into the application, and its changes of the connection. Statements may not repeat across them. */
  interventions = 0;
  /** The number of open sessions. They need the pre-update hook, which `rowHook` then gives up. */
  sessions = 0;
  rowHook: { uninstall(): void } | null = null;
  /** The number of `sqlite3_step` calls on the stack. It is positive inside a callback. */
  depth = 0;
  readonly programs: Programs;
  /** Run by `close` if the instance outlives the connection. */
  readonly cleanups: Set<() => void> = new Set();
  readonly #holder: LocalInstance;
  /** Whether its main database belongs to the cluster. Only such connections use spare instances. */
  readonly #recycles: boolean;
  readonly #pointers: number[] = [];
  readonly #counters: { readonly [name in Counter]: Pointer };
  /** `close` can run the application's callbacks, which may call it again. */
  #isClosing = false;
  #isClosed = false;
  /** The number of `sqlite3_prepare` calls on the stack. */
  #compiling = 0;
  #thrown: { readonly error: unknown } | null = null;
  #isInternal = false;
  readonly #internal = new Map<string, LocalStatement>();
  readonly #authorizerPointer: number;

  /** Without `main`, it opens a memory database. */
  constructor(engine: LocalEngine, host: LocalHost, main: MainFile | null) {
    const shared = main ? null : engine.shared;
    this.#recycles = main !== null && !('lock' in main.file);
    const holder = this.#recycles
      ? LocalInstance.take(engine, host)
      : (shared && holderOf(shared.name)) || new LocalInstance(engine, host);
    if (shared) holder.hold(shared.name);
    holder.connections++;
    this.#holder = holder;
    this.linked = holder.linked;
    this.vfs = holder.vfs;
    this.build = holder.build;
    const instance = (this.instance = this.linked.instance);
    const { x } = this;
    this.programs = new Programs(instance);
    const rc = this.vfs.opening(
      () => main!.file,
      () =>
        withText(instance, main?.path ?? shared?.uri ?? ':memory:', (name) =>
          x.sqlite3_open_v2(name, instance.scratch, OPEN_READWRITE_CREATE, 0),
        ),
    );
    this.db = instance.i32[instance.scratch >> 2]!;
    this.check(rc);
    const addresses = COUNTERS.map((name) => [name, this.build.counterAddress(this.db, name)]);
    this.#counters = Object.fromEntries(addresses);
    this.build.setDialect(this.db, engine.dialect ?? {});
    x.sqlite3_extended_result_codes(this.db, 1);
    this.#authorizerPointer = pointerTo(this, 6, 'int', this.#authorize);
    this.setApplicationAuthorizer(null);
    // Its default is 8192.
    if (this.build.isOfficial) this.rows(`PRAGMA page_size = ${PAGE_SIZE}`);
    if (main === null) return;
    this.useExtensions();
    if (this.build.isOfficial) {
      // Replicas that repeat a statement must get the same plan and random numbers. A journal file would use up some.
      this.config(CONFIG.stablePlans, true);
      this.rows('PRAGMA journal_mode = MEMORY');
    }
    // Sorts, statement journals and TEMP tables then take bounded memory.
    this.rows('PRAGMA temp_store = FILE');
  }

  /** Registers Quorlite's functions, which the schema of a cluster's database may use. */
  useExtensions(): void {
    const { linked, db } = this;
    const id = linked.register({ db } as Authorized);
    this.cleanups.add(() => linked.unregister(id));
    (linked.registerExtensions ??= installExtensions(linked))(db);
  }

  /** SQLite's C interface. After `close` or a crash, every function throws. */
  get x(): AllExports {
    return this.#isClosed ? CLOSED : (this.instance.x as AllExports);
  }

  /** Whether it is neither closed nor crashed. */
  get isOpen(): boolean {
    return !this.#isClosed && !this.instance.dead;
  }

  /** A C function pointer that is valid until `close`. */
  pointerTo(exported: WebAssembly.ExportValue): number {
    const pointer = this.#holder.pointerTo(exported);
    this.#pointers.push(pointer);
    return pointer;
  }

  readonly #authorize = (_data: number, action: number, ...names: Pointer[]): number => {
    const text = (at: number): string | null => this.instance.text(names[at]!);
    if (action === ACTION.PRAGMA && GLOBAL_PRAGMAS.test(text(0)!))
      this.#holder.hasGlobalState = true;
    if (this.#isInternal) return SQLITE.OK;
    const args = [action, text(0), text(1), text(2), text(3)] as const;
    try {
      if (this.applicationAuthorizer !== null) this.interventions++;
      const given = this.applicationAuthorizer?.(...args) ?? SQLITE.OK;
      // An ignored UPDATE or DELETE still changes rows.
      if (given !== SQLITE.OK && !(given === IGNORE && ROW_ACTIONS.includes(action))) return given;
      return this.authorizer?.(...args) || given;
    } catch (error) {
      this.fail(error);
      return DENY;
    }
  };

  /** Also makes SQLite authorize every compiled statement again. */
  setApplicationAuthorizer(authorizer: Authorizer | null): void {
    this.interventions++;
    this.applicationAuthorizer = authorizer;
    this.expireStatements();
  }

  /** Makes SQLite compile every statement again before its next run. */
  expireStatements(): void {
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
    const { failure } = this.vfs;
    this.#thrown = this.vfs.failure = null;
    if (failure !== null) return failure;
    if (thrown !== null) return thrown.error;
    const { x, db, instance } = this;
    const extended = x.sqlite3_extended_errcode(db);
    if ((extended & 0xff) !== (rc & 0xff))
      return new SqliteFailure(rc, instance.text(x['sqlite3_errstr']!(rc))!);
    const offset = x.sqlite3_error_offset(db);
    return new SqliteFailure(extended, instance.text(x.sqlite3_errmsg(db))!, { offset });
  }

  check(rc: number): void {
    if (rc !== SQLITE.OK || this.vfs.failure !== null) throw this.errorOf(rc);
  }

  /** Ends the instance after an exception has passed through it, such as a stack overflow. */
  crash(cause: unknown): SqliteFailure {
    if (this.#isClosed) return closedFailure();
    const { message } = this.instance.crash(cause);
    return new SqliteFailure(SQLITE.IOERR, `${message}; open the database again`, { cause });
  }

  /** Compiles the first statement of `sql`. `length` is the number of characters that it takes. */
  compile(sql: string): { statement: LocalStatement | null; length: number } {
    if (this.isOpen) this.programs.sweepIfGrown();
    const { compiled, length } = this.#prepare(sql);
    if (compiled === 0) return { statement: null, length };
    return { statement: new LocalStatement(this, compiled, sql.slice(0, length)), length };
  }

  recompile(sql: string): Pointer {
    return this.#prepare(sql).compiled;
  }

  #prepare(sql: string): { compiled: Pointer; length: number } {
    const { x, instance } = this;
    if (this.#isClosed) throw closedFailure();
    const { pointer, bytes } = instance.allocateText(sql);
    const out = instance.allocate(8);
    let rc: number;
    this.#compiling++;
    try {
      rc = x.sqlite3_prepare_v3(this.db, pointer, bytes + 1, 0, out, out + 4);
    } catch (error) {
      throw this.crash(error);
    } finally {
      this.#compiling--;
    }
    const compiled = instance.i32[out >> 2]!;
    const used = instance.i32[(out >> 2) + 1]! - pointer;
    x.free(out);
    x.free(pointer);
    if (this.vfs.failure !== null) x.sqlite3_finalize(compiled);
    this.check(rc);
    return { compiled, length: bytes === sql.length ? used : unitsOfBytes(sql, 0, used) };
  }

  /** Runs the driver's own SQL, which no authorizer sees. With `bigints`, every INTEGER is a `bigint`. */
  rows(sql: string, bigints: boolean = true): SqlValue[][] {
    const rows: SqlValue[][] = [];
    this.use(sql, (statement) => {
      while (statement.step()) rows.push(statement.row(bigints));
    });
    return rows;
  }

  /** Passes a statement of the driver's own to `run`. Returns undefined if `sql` has none. */
  use<T>(sql: string, run: (statement: LocalStatement) => T): T | undefined {
    const wasInternal = this.#isInternal;
    this.#isInternal = true;
    let statement: LocalStatement | null | undefined = this.#internal.get(sql);
    try {
      statement ??= this.compile(sql).statement;
      if (/^(BEGIN|COMMIT|ROLLBACK)$/.test(sql)) this.#internal.set(sql, statement!);
      return statement === null ? undefined : run(statement);
    } finally {
      this.#isInternal = wasInternal;
      if (!this.#internal.has(sql)) statement?.finalize();
    }
  }

  /** Makes the next statement read the schema from the pages. */
  reloadSchema(): void {
    const isWritable = this.config(CONFIG.writableSchema);
    this.rows('PRAGMA writable_schema = RESET');
    if (isWritable) this.x.sqlite3__wasm_db_config_ip(this.db, CONFIG.writableSchema, 1, 0);
  }

  /** A copy of a database as a SQLite file. */
  serialize(schema: string): Uint8Array {
    const { x, instance } = this;
    const name = instance.allocateText(schema).pointer;
    const size = instance.allocate(8);
    const at: Pointer = x['sqlite3_serialize']!(this.db, name, size, 0);
    const code = x.sqlite3_extended_errcode(this.db);
    const isKnown = x['sqlite3_txn_state']!(this.db, name) >= 0;
    const bytes = Number(instance.int64(size));
    const copy = instance.u8.slice(at, at === 0 ? 0 : at + bytes);
    x.sqlite3_free(at);
    x.free(size);
    x.free(name);
    if (bytes < 0 && isKnown && code !== SQLITE.OK) throw this.errorOf(code);
    if (bytes < 0) throw new SqliteFailure(SQLITE.ERROR, `unknown database ${schema}`);
    this.check(copy.length < bytes ? SQLITE.NOMEM : SQLITE.OK);
    return copy;
  }

  /** Sets or reads a boolean option of `sqlite3_db_config`. */
  config(option: number, value?: boolean): boolean {
    const { scratch } = this.instance;
    if (value !== undefined) {
      this.configChanges++;
      this.interventions++;
    }
    this.x.sqlite3__wasm_db_config_ip(this.db, option, Number(value ?? -1), scratch);
    return this.instance.i32[scratch >> 2] !== 0;
  }

  get isAutocommit(): boolean {
    return !this.isOpen || this.x.sqlite3_get_autocommit(this.db) !== 0;
  }

  /** Whether the open transaction has begun to write to a database. */
  isWriting(schema: string = 'main'): boolean {
    const stateOf = (name: Pointer): number => this.x['sqlite3_txn_state']!(this.db, name);
    return withText(this.instance, schema, stateOf) === TXN_WRITE;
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
  setCounters(counters: { readonly [name in (typeof RESTORED)[number]]: number | bigint }): void {
    if (this.#isClosed) throw closedFailure();
    const view = new DataView(this.instance.u8.buffer);
    for (const name of RESTORED)
      view.setBigInt64(this.#counters[name], BigInt(counters[name]), true);
  }

  #counter(name: Counter): number {
    if (this.#isClosed) return 0;
    const words = this.instance.i32;
    const at = this.#counters[name] >> 2;
    return words[at + 1]! * 2 ** 32 + (words[at]! >>> 0);
  }

  /** Rolls back an open transaction, and frees all statements. The last connection gives up the instance. */
  close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    const isLast = --this.#holder.connections === 0;
    const isIdle = this.depth === 0 && this.#compiling === 0 && this.isAutocommit;
    const recycles = this.#recycles && isIdle && this.#holder.isReusable;
    // A transaction on disk does not end with the instance.
    if (!this.instance.dead && (!isLast || recycles || this.vfs.hasLockedFiles)) {
      this.programs.freeAll();
      for (const cleanup of this.cleanups) cleanup();
      this.x.sqlite3_close_v2(this.db);
      for (const pointer of this.#pointers) this.#holder.freePointer(pointer);
    }
    if (recycles) this.#holder.recycle();
    else if (isLast) this.#holder.release();
    this.#isClosed = true;
  }
}

function closedFailure(): SqliteFailure {
  return new SqliteFailure('SQLITE_MISUSE', 'the connection is closed');
}
