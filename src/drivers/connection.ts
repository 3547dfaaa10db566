/** The connection of a drop-in driver, to a memory database or to a database of the cluster. */
import { randomFillSync } from 'node:crypto';
import { closeSync, fstatSync, fsyncSync, openSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import type { EngineHost } from '../../wasm/engine.ts';
import { type Authorizer, CONFIG, LocalDatabase } from '../../wasm/local/database.ts';
import { SqliteFailure } from '../../wasm/local/errors.ts';
import { LocalPages } from '../../wasm/local/pages.ts';
import { PAGE_SIZE, readPages } from '../../wasm/page-store.ts';
import { SQLITE } from '../../wasm/sqlite/codes.ts';
import type { EngineModules } from '../../wasm/sqlite/instance.ts';
import { removeEntry } from '../runtime/servers/directory-entries.ts';
import { endOfStatement } from '../sql/statements.ts';
import type { SqlValue } from '../wire/value.ts';
import type { ClusterFile, Snapshot } from './cluster-file.ts';
import { Compiler } from './compiler.ts';
import type { Connection, OpenOptions, Prepared, Statement } from './contract.ts';
import { asFailure, isClusterError } from './errors.ts';
import { FilePragmas } from './pragmas.ts';
import { Replicator } from './replicator.ts';
import { DriverStatement, type StatementOwner } from './statement.ts';
import { runAsync, runBlocking, type Task } from './task.ts';

const CHUNK_BYTES = 256 * PAGE_SIZE;

type Serialized = ReturnType<Connection['serialize']>;

export interface OpenFile {
  readonly file: ClusterFile;
  readonly path: string;
  /** Whether every transaction takes the write lock. */
  readonly locksReads: boolean;
}

export class DriverConnection implements Connection, StatementOwner {
  readonly local: LocalDatabase;
  readonly compiler: Compiler;
  readonly replicator: Replicator | null;
  readonly isMemory: boolean;
  readonly isReadOnly: boolean;
  #isClosed = false;

  constructor(modules: EngineModules, opened: OpenFile | null, options: OpenOptions) {
    const { readOnly } = options;
    const host: EngineHost = {
      wallMs: () => this.replicator?.transaction?.wallMs ?? Date.now(),
      random: (out) => {
        const entropy = this.replicator?.transaction?.entropy;
        if (entropy) entropy.fill(out);
        else randomFillSync(out);
      },
      monotonicMs: () => performance.now(),
    };
    const local = new LocalDatabase(modules, host, opened && new LocalPages(readOnly));
    this.local = local;
    this.isMemory = opened === null;
    this.isReadOnly = readOnly;
    local.config(CONFIG.foreignKeys, options.foreignKeys);
    local.config(CONFIG.doubleQuotedDml, options.doubleQuotedStrings);
    local.config(CONFIG.doubleQuotedDdl, options.doubleQuotedStrings);
    local.config(CONFIG.defensive, options.defensive);
    local.config(CONFIG.trustedSchema, true);
    local.x['sqlite3_busy_timeout']!(local.db, options.busyTimeoutMs);
    if (readOnly && opened === null) local.rows('PRAGMA query_only = ON');
    const pragmas = opened && new FilePragmas(opened.file, opened.path);
    this.compiler = new Compiler(local, pragmas);
    this.replicator =
      opened && new Replicator(local, this.compiler, { ...opened, readOnly, pragmas: pragmas! });
  }

  setAuthorizer(authorizer: Authorizer | null): void {
    this.compiler.setAuthorizer(authorizer);
  }

  get inTransaction(): boolean {
    return !this.local.isAutocommit && this.replicator?.isImplicit !== true;
  }

  prepare(sql: string, from: number = 0): Prepared {
    return runBlocking(this.#prepare(sql, from));
  }

  prepareAsync(sql: string, from: number = 0): Promise<Prepared> {
    return runAsync(this.#prepare(sql, from));
  }

  *#prepare(sql: string, from: number): Task<Prepared> {
    const { replicator } = this;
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
      replicator.settle();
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
    for (let from = 0; from < sql.length; ) {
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
    for (let from = 0; from < sql.length; ) {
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
      if (schema.toLowerCase() === 'main') snapshot = yield* this.replicator?.snapshot() ?? [];
    } catch (error) {
      throw asFailure(error);
    }
    if (snapshot) return { bytes: snapshot.pageCount * PAGE_SIZE, chunks: chunksOf(snapshot) };
    const bytes = this.local.serialize(schema);
    return { bytes: bytes.length, chunks: once(bytes) };
  }

  *copyTo(path: SqlValue): Task<void> {
    if (this.inTransaction)
      throw new SqliteFailure(SQLITE.ERROR, 'cannot VACUUM from within a transaction');
    if (typeof path !== 'string') throw new SqliteFailure(SQLITE.ERROR, 'non-text filename');
    let file: number;
    try {
      file = openSync(resolve(path), 'a');
    } catch (cause) {
      throw new SqliteFailure(SQLITE.CANTOPEN, `unable to open database: ${path}`, { cause });
    }
    const isEmpty = fstatSync(file).size === 0;
    try {
      if (!isEmpty) throw new SqliteFailure(SQLITE.ERROR, 'output file already exists');
      for (const chunk of (yield* this.#serialize('main')).chunks) writeFileSync(file, chunk);
      fsyncSync(file);
    } catch (error) {
      if (isEmpty) removeEntry(path);
      throw error;
    } finally {
      closeSync(file);
    }
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.replicator?.dispose();
    this.local.close();
  }
}

function* chunksOf(snapshot: Snapshot): Generator<Uint8Array> {
  const bytes = snapshot.pageCount * PAGE_SIZE;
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
