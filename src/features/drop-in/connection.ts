/** The connection of a drop-in driver, to a memory database, a local file or a database of the cluster. */

import { PAGE_SIZE, readPages } from '../../../wasm/page-store.ts';
import { quotedName } from '../../sql/names.ts';
import { endOfStatement } from '../../sql/statements.ts';
import type { BoundValue } from '../../wire/value.ts';
import { AbortedTransaction } from './aborted-transaction.ts';
import type { ClusterFile, Snapshot } from './cluster-file.ts';
import { type Compiled, Compiler, type KeyCheck } from './compiler.ts';
import { ConnectedFile } from './connected-file.ts';
import type { Connection, OpenOptions, Prepared, Statement } from './contract.ts';
import { retryWhileBusy } from './disk/busy.ts';
import { DiskDatabase } from './disk/database.ts';
import {
  type Authorizer,
  CONFIG,
  LocalDatabase,
  type LocalEngine,
  type MainFile,
} from './engine/database.ts';
import { SqliteFailure } from './engine/errors.ts';
import type { LocalFile } from './engine/files.ts';
import type { LocalHost } from './engine/local-instance.ts';
import { LocalPages } from './engine/pages.ts';
import type { OpenDatabase, OpenFlags } from './engine/vfs.ts';
import { asFailure, isClusterError, needsPages, notReplicable } from './errors.ts';
import { warnOnce } from './register/warnings.ts';
import { type Cursor, Replicator } from './replicator.ts';
import { DriverStatement, type StatementOwner } from './statement.ts';
import { copyState, hasLocalData, STAYS_ON_ENGINE } from './statement-commits/engine-move.ts';
import { runAsync, runBlocking, type Task } from './task.ts';
import { allRows } from './transaction.ts';

const CHUNK_BYTES = 256 * PAGE_SIZE;

type Serialized = ReturnType<Connection['serialize']>;

/** What a connection needs from its process. */
export interface ConnectionHost extends LocalHost {
  /** Whether every transaction takes the write lock. */
  locksReads(): boolean;
  readonly checkSqlKey?: KeyCheck;
  /** Opens the database of a file name, for ATTACH. */
  openFile(path: string, flags: OpenFlags): Task<ClusterFile>;
  /** Whether a real path stays out of the cluster. Default: none does. */
  isLocalFile?(path: string): boolean;
  /** The build for replicas that run an engine. Without it, a connection keeps its build. */
  officialBuild?(engine: string): LocalEngine;
}

export interface OpenFile {
  readonly file: ClusterFile;
  readonly path: string;
}

export class DriverConnection implements Connection, StatementOwner {
  local: LocalDatabase;
  readonly compiler: Compiler;
  replicator: Replicator | null = null;
  readonly localCursors: Set<Cursor> = new Set();
  readonly aborted: AbortedTransaction = new AbortedTransaction();
  readonly isMemory: boolean;
  readonly isReadOnly: boolean;
  readonly #host: ConnectionHost;
  readonly #create: boolean;
  /** Opens the main file on a build. */
  readonly #openOn: (engine: LocalEngine) => LocalDatabase;
  #engine: LocalEngine;
  /** The replicas' engine that `followEngine` has last acted on. */
  #followed: string | undefined;
  /** The connections before a move. Statements describe themselves with them until they run again. */
  readonly #retired: LocalDatabase[] = [];
  #isClosed = false;

  /** A connection that commits statements must run on the official build, like the replicas. */
  constructor(
    engine: LocalEngine,
    host: ConnectionHost,
    opened: OpenFile | MainFile | null,
    options: OpenOptions,
  ) {
    const { readOnly } = options;
    const replaying: LocalHost = {
      ...host,
      wallMs: () => this.replicator?.transaction?.wallMs || host.wallMs(),
      random: (out) => {
        const entropy = this.replicator?.transaction?.entropy;
        if (entropy) entropy.fill(out);
        else host.random(out);
      },
    };
    const file = opened?.file;
    const main = file && 'commitsPages' in file ? this.#connect(file, readOnly) : null;
    const mainFile = opened && { path: opened.path, file: main?.pages ?? (file as LocalFile) };
    this.#openOn = (build) => new LocalDatabase(build, replaying, mainFile);
    this.#engine = engine;
    const local = this.#openOn(engine);
    this.local = local;
    this.isMemory = opened === null;
    this.isReadOnly = readOnly;
    this.#host = host;
    this.#create = options.create;
    local.config(CONFIG.foreignKeys, options.foreignKeys);
    local.config(CONFIG.doubleQuotedDml, options.doubleQuotedStrings);
    local.config(CONFIG.doubleQuotedDdl, options.doubleQuotedStrings);
    local.config(CONFIG.defensive, options.defensive);
    local.config(CONFIG.trustedSchema, true);
    local.x['sqlite3_busy_timeout']!(local.db, options.busyTimeoutMs);
    if (readOnly && opened === null) local.rows('PRAGMA query_only = ON');
    this.compiler = new Compiler(local, this.isMemory, host.checkSqlKey);
    if (main === null) return;
    local.rows('PRAGMA secure_delete = ON');
    this.#replicate(readOnly || main.cluster.commitsPages).files.push(main);
  }

  #connect(file: ClusterFile, readOnly: boolean): ConnectedFile {
    return new ConnectedFile(file, new LocalPages(readOnly, () => this.local.vfs.openSpillFile()));
  }

  #replicate(commitsPages: boolean): Replicator {
    const { locksReads, wallMs } = this.#host;
    const options = { commitsPages, locksReads: locksReads(), wallMs, aborted: this.aborted };
    return (this.replicator = new Replicator(this.local, this.compiler, options));
  }

  followEngine(): void {
    const { local, replicator, compiler } = this;
    if (!local.build.isOfficial || replicator === null) return;
    const name = replicator.files[0]?.cluster.engineName;
    if (name === undefined || name === this.#followed) return;
    const build = this.#host.officialBuild?.(name) ?? this.#engine;
    if (build.sqlite !== this.#engine.sqlite) {
      if (!replicator.isIdle || local.depth > 0) return;
      replicator.beforeCompile();
      if (hasLocalData(local, compiler.hasLocalSchemas)) {
        warnOnce(STAYS_ON_ENGINE);
        return;
      }
      const next = this.#openOn(build);
      copyState(local, next);
      this.#retired.push(local);
      this.local = next;
      this.#engine = build;
      replicator.moveTo(next);
    }
    this.#followed = name;
  }

  setAuthorizer(authorizer: Authorizer | null): void {
    this.compiler.setAuthorizer(authorizer);
  }

  get inTransaction(): boolean {
    return !this.local.isAutocommit && this.replicator?.isImplicit !== true;
  }

  get isAborted(): boolean {
    return this.aborted.isUnnoticed;
  }

  reportTransaction(): boolean {
    this.replicator?.endIfBroken();
    return this.inTransaction || this.isAborted;
  }

  drainCursors(): void {
    // A statement that is calling the application cannot be drained.
    if (this.local.depth === 0) for (const cursor of this.localCursors) cursor.drain();
    this.replicator?.drainCursors();
  }

  prepare(sql: string, from: number = 0): Prepared {
    return runBlocking(this.#prepare(sql, from));
  }

  prepareAsync(sql: string, from: number = 0): Promise<Prepared> {
    return this.retrying(() => runAsync(this.#prepare(sql, from)));
  }

  retrying<T>(attempt: () => Promise<T>): Promise<T> {
    return this.replicator === null ? retryWhileBusy(this.local, attempt) : attempt();
  }

  *#prepare(sql: string, from: number): Task<Prepared> {
    const { replicator } = this;
    this.followEngine();
    // Copying the whole rest of a script for each statement would take quadratic time.
    const text = sql.slice(from, endOfStatement(sql, from));
    const compile = (): Prepared => {
      const { compiled, length } = this.compiler.compile(text);
      // SQLite stops at a NUL character.
      const next = compiled === null && length < text.length ? sql.length : from + length;
      return { statement: compiled && new DriverStatement(this, compiled), next };
    };
    try {
      replicator?.beforeCompile();
      return compile();
    } catch (error) {
      if ((error as Error | null)?.message?.endsWith('syntax error')) throw error;
      if (replicator === null) throw error;
    }
    // Another process may have changed the schema.
    let isFresh = false;
    try {
      // A transaction that has not read yet continues on a current snapshot, even if its first one has expired.
      if (replicator.transaction === null) replicator.settle();
      yield* replicator.read();
      isFresh = true;
      return compile();
    } catch (error) {
      if (isFresh && !isClusterError(error)) replicator.rejected(text);
      throw asFailure(error);
    } finally {
      replicator.settle();
    }
  }

  exec(sql: string, before?: (statement: Statement) => void): void {
    for (let from = 0; from < sql.length;) {
      const { statement, next } = this.prepare(sql, from);
      from = next;
      if (statement === null) continue;
      try {
        before?.(statement);
        statement.start([]);
        while (statement.next(false));
      } finally {
        statement.finalize();
      }
    }
  }

  async execAsync(sql: string, before?: (statement: Statement) => void): Promise<void> {
    for (let from = 0; from < sql.length;) {
      const { statement, next } = await this.prepareAsync(sql, from);
      from = next;
      if (statement === null) continue;
      try {
        before?.(statement);
        await statement.startAsync([]);
        while (statement.next(false));
      } finally {
        statement.finalize();
      }
    }
  }

  serialize(schema: string = 'main'): Serialized {
    return runBlocking(this.#serialize(schema));
  }

  *#serialize(schema: string): Task<Serialized> {
    let snapshot: Snapshot | null | undefined;
    try {
      snapshot = yield* this.replicator?.snapshot(schema) ?? [];
    } catch (error) {
      throw asFailure(error);
    }
    if (snapshot) return { bytes: sizeOf(snapshot), chunks: chunksOf(snapshot) };
    try {
      const bytes = this.local.serialize(schema);
      return { bytes: bytes.length, chunks: once(bytes) };
    } finally {
      this.replicator?.endIfBroken();
    }
  }

  *runWithFiles(compiled: Compiled, values: readonly BoundValue[]): Task<void> {
    if (compiled.kind === 'vacuumInto')
      return yield* this.#runOpening(compiled, values, (path) => this.#host.files.open(path));
    // SQLite cannot wait for the cluster, so a first run only finds the file's name.
    let wanted = null as { readonly path: string; readonly flags: OpenFlags } | null;
    try {
      return yield* this.#runOpening(compiled, values, (path, flags) => {
        const file = this.#openLocalFile(path, flags);
        if (file === null) wanted = { path, flags };
        return file;
      });
    } catch (error) {
      if (wanted === null) throw error;
    }
    const file = yield* this.#openAttached(wanted.path, wanted.flags);
    try {
      this.replicator!.add(file);
      yield* this.#runOpening(compiled, values, () => file.pages);
    } catch (error) {
      file.pages.close();
      this.replicator!.removeClosed();
      throw error;
    }
    const { local } = this;
    file.schema = local.rows('PRAGMA database_list').at(-1)![1] as string;
    // It has inherited these from a memory database.
    for (const setting of ['locking_mode = NORMAL', 'secure_delete = ON'])
      local.rows(`PRAGMA ${quotedName(file.schema)}.${setting}`);
  }

  #openLocalFile(path: string, flags: OpenFlags): LocalFile | null {
    if (!this.#host.isLocalFile?.(path)) return null;
    if (this.replicator !== null) throw mixedFiles(path);
    return DiskDatabase.open(path, {
      readOnly: flags.readOnly || this.isReadOnly,
      create: flags.create && this.#create,
    });
  }

  *#openAttached(path: string, flags: OpenFlags): Task<ConnectedFile> {
    if (this.local.vfs.hasLockedFiles) throw mixedFiles(path);
    const refusal = (): SqliteFailure =>
      needsPages('ATTACH of a file', 'open that file with a second connection');
    if (this.local.build.isOfficial) throw refusal();
    if (this.replicator === null && !this.local.isAutocommit)
      throw notReplicable(
        "a memory connection's first ATTACH of a file in a transaction",
        'attach it before BEGIN',
      );
    const readOnly = flags.readOnly || this.isReadOnly;
    const file = yield* this.#host.openFile(path, {
      readOnly,
      create: flags.create && this.#create,
    });
    if (!file.commitsPages && !readOnly) {
      file.close();
      throw refusal();
    }
    if (this.replicator === null) {
      this.local.useExtensions();
      this.#replicate(true);
    }
    const connected = this.#connect(file, readOnly);
    connected.schema = '';
    return connected;
  }

  *#runOpening(compiled: Compiled, values: readonly BoundValue[], open: OpenDatabase): Task<void> {
    const { replicator } = this;
    try {
      if (replicator !== null) yield* replicator.read();
      replicator?.transaction?.forbidReplay();
      this.local.vfs.opening(open, () => allRows(compiled, values));
    } finally {
      this.compiler.epoch++;
      replicator?.removeClosed();
      replicator?.settle();
    }
  }

  writeDirectly<T>(write: () => T): T {
    const { replicator } = this;
    replicator?.endIfBroken();
    this.aborted.refuseIfUnnoticed();
    if (replicator === null || this.isMemory) return write();
    if (this.local.build.isOfficial)
      throw needsPages('applyChangeset()', 'make the changes with SQL statements');
    const isOwn = replicator.transaction === null;
    if (isOwn) this.exec('BEGIN');
    try {
      runBlocking(replicator.expectUnknownWrites());
      const result = write();
      replicator.endIfBroken();
      this.aborted.refuseIfUnnoticed();
      // A trigger may have rolled it back.
      if (isOwn && this.inTransaction) this.exec('COMMIT');
      return result;
    } catch (error) {
      replicator.endIfBroken();
      if (isOwn && this.reportTransaction()) this.exec('ROLLBACK');
      throw asFailure(error);
    }
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const local of [this.local, ...this.#retired]) local.close();
    this.replicator?.dispose();
  }
}

function mixedFiles(path: string): SqliteFailure {
  return new SqliteFailure(
    'SQLITE_AUTH',
    `${path} was not attached, because one connection cannot use both a file of QUORLITE_LOCAL_FILES and a database of the cluster: open it with a second connection`,
    { outcome: 'not-applied' },
  );
}

function sizeOf({ bytes, pageCount }: Snapshot): number {
  return bytes ?? pageCount * PAGE_SIZE;
}

function* chunksOf(snapshot: Snapshot): Generator<Uint8Array> {
  const bytes = sizeOf(snapshot);
  try {
    for (let at = 0; at < bytes; at += CHUNK_BYTES) {
      const chunk = new Uint8Array(Math.min(CHUNK_BYTES, bytes - at));
      readPages(at, chunk, (page) => snapshot.page(page));
      yield chunk;
    }
  } catch (error) {
    throw asFailure(error);
  } finally {
    snapshot.release();
  }
}

function* once(bytes: Uint8Array): Generator<Uint8Array> {
  yield bytes;
}
