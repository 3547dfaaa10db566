/**
 * Ties a local connection to a database of the cluster. It chooses the snapshot of each statement, takes the write lock,
 * commits, and moves an open transaction to a newer snapshot when another writer has come first.
 */
import type { LocalDatabase } from '../../wasm/local/database.ts';
import { encodeConnectionLog, Setting } from '../wire/connection-log.ts';
import type { BoundValue, SqlValue } from '../wire/value.ts';
import type { ClusterFile, Snapshot, WriteLock } from './cluster-file.ts';
import type { Compiled, Compiler } from './compiler.ts';
import { databaseLocked, isClusterError, notReplicable } from './errors.ts';
import { readSettings } from './pragmas.ts';
import type { Task } from './task.ts';
import { allRows, LocalTransaction, mayBeFail, type StatementRun } from './transaction.ts';
import { type WriterQueue, writerQueueOf } from './writer-queue.ts';

/** A commit under the lock conflicts only if the lock was lost, so few attempts are ever needed. */
const ATTEMPTS_MAX = 20;
/** How long after a conflict single writes take the lock first. */
const CONTENDED_MS = 2000;

/** A read that has rows left. */
export interface Cursor {
  /** Reads the remaining rows into memory, and closes the cursor. */
  drain(): void;
}

/** A statement that is compiled again if what it does may have changed. */
export type Source = () => Compiled;

export class Replicator {
  /** The open transaction. A single write runs in one too. */
  transaction: LocalTransaction | null = null;
  /** Whether that transaction is for a single write. */
  isImplicit = false;
  readonly #local: LocalDatabase;
  readonly #compiler: Compiler;
  readonly #file: ClusterFile;
  readonly #queue: WriterQueue;
  readonly #isReadOnly: boolean;
  /** Whether a deferred transaction takes the lock before its first read. */
  readonly #locksReads: boolean;
  readonly #cursors = new Set<Cursor>();
  /** The snapshot of the open transaction or cursors. */
  #held: Snapshot | null = null;
  /** Whether `#held` was current at some time since they began. */
  #isFresh = false;
  /** Whether the queue has admitted this connection. */
  #isWriter = false;
  #lock: WriteLock | null = null;
  /** The cookie of the schema that SQLite has loaded, or null if that may be another one than the cluster's. */
  #cookie: number | null = null;
  /** ANALYZE leaves the cookie as it is, but a write must have the same plan here as on the replicas. */
  #schemaIndex = 0;
  #settings = 0;
  #busyTimeoutMs = 0;
  /** The count of PRAGMAs and option changes when `#settings` and `#busyTimeoutMs` were read, or -1 to read them again. */
  #settingsAt = -1;

  constructor(
    local: LocalDatabase,
    compiler: Compiler,
    file: ClusterFile,
    options: { readonly readOnly: boolean; readonly locksReads: boolean },
  ) {
    this.#local = local;
    this.#compiler = compiler;
    this.#file = file;
    this.#queue = writerQueueOf(file);
    this.#isReadOnly = options.readOnly;
    this.#locksReads = options.locksReads && !options.readOnly;
  }

  /** Shows the newest known schema to the compiler. */
  beforeCompile(): void {
    if (this.#held === null) this.#show(this.#file.latest);
  }

  /** Takes the snapshot for a read, if that needs no waiting. */
  tryRead(): boolean {
    if (this.#isFresh) return true;
    if (this.#locksReads && this.transaction !== null) return false;
    if (!this.#file.isCurrent()) return false;
    this.#advance(this.#file.latest);
    return true;
  }

  /** Takes the snapshot for a read. The caller then opens a cursor, or calls `settle`. */
  *read(): Task<void> {
    if (this.tryRead()) return;
    if (this.#locksReads && this.transaction !== null) yield* this.#becomeWriter();
    else this.#advance(yield* this.#file.refresh());
  }

  /** Registers a read that is about to run. Returns its record, if it is part of a transaction. */
  open(cursor: Cursor, compiled: Compiled, values: readonly BoundValue[]): StatementRun | null {
    this.#cursors.add(cursor);
    // A read in a callback belongs to the statement that calls it.
    return this.transaction === null || this.#local.depth > 0 ? null : this.#add(compiled, values);
  }

  /** Reports a statement that did not compile on the snapshot of the open transaction. */
  rejected(sql: string): void {
    this.transaction?.addRejected(sql, this.#readSettings());
  }

  close(cursor: Cursor): void {
    this.#cursors.delete(cursor);
    this.settle();
  }

  /** Gives up the snapshot, unless a transaction or cursor needs it. */
  settle(): void {
    if (this.transaction === null && this.#cursors.size === 0) this.#hold(null);
    else if (this.#local.pages.failure !== null && this.#local.depth === 0) this.#end();
  }

  /** Runs a write of a transaction that has the lock, which needs no waiting. Otherwise returns null. */
  tryWrite(source: Source, values: readonly BoundValue[]): SqlValue[][] | null {
    if (!this.#isWriter || this.#local.depth > 0) return null;
    return this.#runStep(source(), values);
  }

  /** Runs any statement but a read to its end. */
  *run(source: Source, values: readonly BoundValue[]): Task<SqlValue[][]> {
    if (this.#local.depth > 0)
      throw notReplicable('a write inside a callback of a statement', 'write after the statement');
    const compiled = source();
    const { kind, facts, statement } = compiled;
    const { transaction } = this;
    if (kind === 'vacuum') return yield* this.#vacuum(compiled);
    if (transaction !== null) {
      if (transaction.isEndedBy(compiled)) return yield* this.#commit(compiled);
      if (kind === 'begin') return allRows(compiled, values);
      if (kind === 'write' && !this.#isReadOnly) yield* this.#becomeWriter();
      else if (facts.control === null) yield* this.read();
      return this.#runStep(source(), values);
    }
    if (kind === 'begin' || kind === 'savepoint') {
      yield* this.#begin(!statement.readonly && !this.#isReadOnly);
      return this.#runStep(compiled, values);
    }
    if (kind === 'write' && !this.#isReadOnly) return yield* this.#writeAlone(source, values);
    try {
      if (facts.control === null) yield* this.read();
      const current = source();
      // The new snapshot may have made it a write.
      if (current.kind !== kind) return yield* this.run(source, values);
      if (!current.changesRows) this.#compiler.epoch++;
      return allRows(current, values);
    } finally {
      this.settle();
    }
  }

  /** The snapshot for a copy of the whole database, or null if the connection has writes on top of it. */
  *snapshot(): Task<Snapshot | null> {
    yield* this.read();
    this.transaction?.forbidReplay();
    const snapshot = this.#local.isWriting ? null : this.#held;
    snapshot?.retain();
    this.settle();
    return snapshot;
  }

  /** Releases everything. The caller closes the local connection. */
  dispose(): void {
    this.#cursors.clear();
    this.#release();
    this.#file.close();
  }

  *#begin(takesLock: boolean): Task<void> {
    try {
      if (takesLock) yield* this.#becomeWriter();
      else if (this.#held === null) this.#hold(this.#file.latest);
    } catch (error) {
      this.settle();
      throw error;
    }
    this.#open();
  }

  #open(): void {
    this.transaction = new LocalTransaction(this.#local, this.#compiler);
    // SQLite turns `defer_foreign_keys` off at the end of each transaction, so the cached settings may be stale.
    if (this.#settings & Setting.deferForeignKeys) this.#settingsAt = -1;
  }

  #add(compiled: Compiled, values: readonly BoundValue[]): StatementRun {
    const wallMs = Math.max(Date.now(), this.#held!.wallMs);
    return this.transaction!.add(compiled, values, wallMs, this.#readSettings());
  }

  #runStep(compiled: Compiled, values: readonly BoundValue[]): SqlValue[][] {
    try {
      return this.transaction!.run(compiled, this.#add(compiled, values));
    } finally {
      if (this.#local.isAutocommit || this.#local.pages.failure !== null) this.#end();
    }
  }

  #readSettings(): number {
    const local = this.#local;
    const changes = this.#compiler.pragmas + local.configChanges;
    if (changes === this.#settingsAt) return this.#settings;
    this.#settingsAt = changes;
    this.#compiler.epoch++;
    this.#busyTimeoutMs = Number(local.rows('PRAGMA busy_timeout')[0]![0]);
    return (this.#settings = readSettings(local));
  }

  *#enterQueue(): Task<void> {
    this.#readSettings();
    yield* this.#queue.enter(this.#busyTimeoutMs);
    this.#isWriter = true;
  }

  /** Takes the lock, and moves to its snapshot. If that fails, an open transaction continues as a reader. */
  *#becomeWriter(): Task<void> {
    if (this.#isWriter) return;
    yield* this.#enterQueue();
    try {
      yield* this.#takeLock();
    } catch (error) {
      this.#unlock();
      throw error;
    }
  }

  *#takeLock(): Task<void> {
    this.#lock = yield* this.#queue.replicate(this.#file.lock(this.#busyTimeoutMs));
    this.#advance(this.#lock.snapshot);
  }

  #unlock(): void {
    this.#lock?.release();
    this.#lock = null;
    if (this.#isWriter) this.#queue.leave();
    this.#isWriter = false;
  }

  /** Runs a write outside a transaction. Its result is not returned before the commit, so a conflict only repeats it. */
  *#writeAlone(source: Source, values: readonly BoundValue[]): Task<SqlValue[][]> {
    const local = this.#local;
    this.#drain();
    yield* this.#enterQueue();
    try {
      for (let attempt = 1; ; attempt++) {
        if (performance.now() < this.#queue.contendedUntil) yield* this.#takeLock();
        else if (!this.tryRead()) yield* this.#queue.replicate(this.read());
        local.rows('BEGIN');
        this.#open();
        this.isImplicit = true;
        const transaction = this.transaction!;
        const before = local.totalChanges;
        let finish: () => SqlValue[][];
        try {
          const compiled = source();
          const rows = transaction.run(compiled, this.#add(compiled, values));
          finish = () => rows;
        } catch (error) {
          // `OR FAIL` commits the rows before the failure.
          const keeps = mayBeFail(error) && local.totalChanges !== before;
          if (!keeps || local.isAutocommit) throw error;
          finish = () => {
            throw error;
          };
        }
        if (local.hasViolatedKeys && local.totalChanges !== before) {
          // The commit fails, and SQLite would not have counted the statement's rows.
          const { lastInsertRowid, totalChanges, changes } = local;
          local.setCounters({ lastInsertRowid, changes: 0, totalChanges: totalChanges - changes });
        }
        if (local.hasViolatedKeys) local.rows('COMMIT');
        if (yield* this.#send(attempt)) {
          this.#commitLocally();
          return finish();
        }
        this.#rollBack();
        transaction.restart();
        this.transaction = null;
        this.#hold(null);
      }
    } finally {
      this.#end();
    }
  }

  *#commit(compiled: Compiled): Task<SqlValue[][]> {
    // SQLite refuses this commit, and the transaction stays open.
    if (this.#local.hasViolatedKeys) return allRows(compiled, []);
    try {
      for (let attempt = 1; !(yield* this.#send(attempt)); attempt++) yield* this.#takeLock();
      this.#commitLocally();
      return [];
    } finally {
      this.#end();
    }
  }

  /** Keeps the changes to TEMP tables. */
  #commitLocally(): void {
    try {
      this.#local.rows('COMMIT');
    } catch (error) {
      // The cluster has the writes, so the application must not take them for failed.
      if (this.transaction!.log.length === 0) throw error;
    }
  }

  /** Sends the transaction's writes. Returns false after a conflict. */
  *#send(attempt: number): Task<boolean> {
    const { log: statements, seed } = this.transaction!;
    if (statements.length === 0) return true;
    const operation = encodeConnectionLog({ base: this.#held!.index, seed, statements });
    const lock = this.#lock;
    this.#lock = null;
    try {
      yield* this.#queue.replicate(this.#file.commit(operation, lock));
      return true;
    } catch (error) {
      const isConflict = isClusterError(error) && error.code === 'CONFLICT';
      if (!isConflict || attempt === ATTEMPTS_MAX) throw error;
      this.#queue.contendedUntil = performance.now() + CONTENDED_MS;
      return false;
    }
  }

  *#vacuum(compiled: Compiled): Task<SqlValue[][]> {
    // SQLite has the errors for these cases.
    if (this.#held !== null || this.#isReadOnly) return allRows(compiled, []);
    yield* this.#enterQueue();
    try {
      yield* this.#queue.replicate(this.#file.maintain('VACUUM'));
      return [];
    } finally {
      this.#unlock();
    }
  }

  /** Moves to a current snapshot. Throws `SQLITE_BUSY_SNAPSHOT` if a result that the application has seen would change. */
  #advance(next: Snapshot): void {
    const { transaction } = this;
    const held = this.#held;
    if (next !== held) {
      if (transaction?.canReplay === false) throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
      this.#drain();
      if (transaction !== null && !this.#replay(transaction, held!, next))
        throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
      this.#hold(next);
    }
    this.#isFresh = true;
  }

  /** The results are computed again on the old snapshot too, so that a transaction need not keep them. */
  #replay(transaction: LocalTransaction, old: Snapshot, next: Snapshot): boolean {
    const settings = this.#readSettings();
    const runOn = (snapshot: Snapshot): string => {
      this.#rollBack();
      this.#show(snapshot);
      return transaction.replay(settings);
    };
    try {
      const seen = transaction.hasResults ? runOn(old) : null;
      // `runOn(next)` comes first: it must run even if there are no results to compare.
      if (runOn(next) === seen || seen === null) return true;
      runOn(old);
      return false;
    } catch (error) {
      this.#end();
      throw error;
    }
  }

  #drain(): void {
    for (const cursor of this.#cursors) cursor.drain();
  }

  #rollBack(): void {
    const local = this.#local;
    if (this.transaction?.hasChangedSchema || local.pages.failure !== null) this.#cookie = null;
    // A rollback reads no page, and the next snapshot replaces what was read.
    const { failure } = local.pages;
    local.pages.failure = null;
    if (!local.isAutocommit) local.rows('ROLLBACK');
    local.pages.failure = failure;
  }

  /** Closes the transaction after its commit, or rolls it back. */
  #end(): void {
    try {
      this.#drain();
      this.#rollBack();
      if (this.#settings & Setting.deferForeignKeys) this.#settingsAt = -1;
      if (!this.#local.instance.dead) this.#local.instance.forgetRandomness();
    } finally {
      this.#release();
    }
  }

  #release(): void {
    this.transaction = null;
    this.isImplicit = false;
    this.#unlock();
    this.#hold(null);
  }

  #hold(snapshot: Snapshot | null): void {
    snapshot?.retain();
    this.#held?.release();
    this.#held = snapshot;
    this.#isFresh = false;
    if (snapshot !== null && this.transaction === null) this.#show(snapshot);
  }

  /** Makes SQLite read `snapshot`. Its own transaction must be closed. */
  #show(snapshot: Snapshot): void {
    const local = this.#local;
    if (local.pages.failure !== null) this.#cookie = null;
    if (!local.pages.use(snapshot) && this.#cookie !== null) return;
    const cookie = local.pages.schemaCookie;
    if (cookie === this.#cookie && snapshot.schemaIndex === this.#schemaIndex) return;
    // Replicas may give a new table another root page than this connection did, under the same cookie.
    local.reloadSchema();
    this.#cookie = cookie;
    this.#schemaIndex = snapshot.schemaIndex;
    this.#compiler.epoch++;
  }
}
