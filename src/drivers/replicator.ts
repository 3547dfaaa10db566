/**
 * Ties a local connection to a database of the cluster. It chooses the snapshot of each statement, takes the write lock,
 * commits, and moves an open transaction to a newer snapshot when another writer has come first.
 */
import type { LocalDatabase } from '../../wasm/local/database.ts';
import { ByteWriter } from '../wire/bytes.ts';
import { encodeConnectionLog, Setting } from '../wire/connection-log.ts';
import type { LogIndex } from '../wire/entry.ts';
import { writeOperation } from '../wire/operation.ts';
import type { BoundValue, SqlValue } from '../wire/value.ts';
import type { ClusterFile, Snapshot } from './cluster-file.ts';
import type { Compiled, Compiler } from './compiler.ts';
import { databaseLocked, isClusterError, notReplicable } from './errors.ts';
import { Holdings } from './holdings.ts';
import { type FilePragmas, readSettings } from './pragmas.ts';
import type { Task } from './task.ts';
import { allRows, LocalTransaction, mayBeFail, type StatementRun } from './transaction.ts';

/** A commit under the lock conflicts only if the lock was lost, so few attempts are ever needed. */
const ATTEMPTS_MAX = 20;
/** How long after a conflict single writes take the lock first. */
const CONTENDED_MS = 2000;

/** A read that has rows left. */
export interface Cursor {
  /** Reads the remaining rows into memory, so that it needs no snapshot. */
  drain(): void;
}

/** A statement that is compiled again if what it does may have changed. */
export type Source = () => Compiled;

export interface ReplicatorOptions {
  readonly file: ClusterFile;
  readonly pragmas: FilePragmas;
  readonly readOnly: boolean;
  /** Whether a deferred transaction takes the lock before its first read. */
  readonly locksReads: boolean;
}

export class Replicator {
  /** The open transaction. A single write runs in one too. */
  transaction: LocalTransaction | null = null;
  /** Whether that transaction is for a single write. */
  isImplicit = false;
  readonly #local: LocalDatabase;
  readonly #compiler: Compiler;
  readonly #file: ClusterFile;
  readonly #pragmas: FilePragmas;
  readonly #holdings: Holdings;
  readonly #isReadOnly: boolean;
  readonly #locksReads: boolean;
  /** The cursors that read `#held`. */
  readonly #cursors = new Set<Cursor>();
  /**
   * All open cursors, also drained ones, each with the index up to which no other connection has written since it began.
   * Null for those of the open transaction, which compares their rows when it is replayed.
   */
  readonly #currentUpTo = new Map<Cursor, LogIndex | null>();
  /** Whether `#held` was current at some time since the open transaction or cursors began. */
  #isFresh = false;
  /** Whether the open transaction or single write has this thread's turn to write. */
  #isWriter = false;
  /** The cookie of the schema that SQLite has loaded, or null if that may be another one than the cluster's. */
  #cookie: number | null = null;
  /** ANALYZE leaves the cookie as it is, but a write must have the same plan here as on the replicas. */
  #schemaIndex = 0;
  #settings = 0;
  #busyTimeoutMs = 0;
  /** The count of PRAGMAs and option changes when `#settings` and `#busyTimeoutMs` were read, or -1 to read them again. */
  #settingsAt = -1;

  constructor(local: LocalDatabase, compiler: Compiler, options: ReplicatorOptions) {
    this.#local = local;
    this.#compiler = compiler;
    this.#file = options.file;
    this.#pragmas = options.pragmas;
    this.#holdings = new Holdings(this, options.file);
    this.#isReadOnly = options.readOnly;
    this.#locksReads = options.locksReads && !options.readOnly;
  }

  /** The snapshot of the open transaction or cursors. */
  get #held(): Snapshot | null {
    return this.#holdings.snapshot;
  }

  /** Whether `locking_mode = EXCLUSIVE` keeps the lock between transactions. */
  get #keepsLock(): boolean {
    return this.#holdings.lock?.isExclusive === true && this.#pragmas.keepsLock;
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
    this.#currentUpTo.set(cursor, this.transaction === null ? this.#held!.index : null);
    // A read in a callback belongs to the statement that calls it.
    return this.transaction === null || this.#local.depth > 0 ? null : this.#add(compiled, values);
  }

  /** Reports a statement that did not compile on the snapshot of the open transaction. */
  rejected(sql: string): void {
    this.transaction?.addRejected(sql, this.#readSettings());
  }

  /** With `isDrained`, the application has not reached its end yet. */
  close(cursor: Cursor, isDrained: boolean): void {
    this.#cursors.delete(cursor);
    if (!isDrained) this.#currentUpTo.delete(cursor);
    this.settle();
  }

  /** Gives up the snapshot, unless a transaction or cursor needs it, and a lock that `locking_mode` no longer keeps. */
  settle(): void {
    if (this.#holdings.lock !== null && !this.#isWriter) this.#unlock();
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
      yield* this.#begin(!statement.readonly && !this.#isReadOnly, compiled.isExclusive);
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
    this.transaction = null;
    this.#holdings.close();
  }

  *#begin(takesLock: boolean, isExclusive: boolean): Task<void> {
    try {
      if (takesLock) {
        yield* this.#becomeWriter(isExclusive);
        this.#expectCurrentCursors();
      } else if (this.#held === null) this.#hold(this.#file.latest);
    } catch (error) {
      this.#unlock();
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

  /** As in SQLite, no write may follow from the rows of a cursor that another connection's commit has outdated. */
  #expectCurrentCursors(): void {
    for (const index of this.#currentUpTo.values())
      if (index !== null && index < this.#held!.changedAt)
        throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
  }

  #runStep(compiled: Compiled, values: readonly BoundValue[]): SqlValue[][] {
    if (compiled.kind === 'write' && this.#currentUpTo.size > 0) this.#expectCurrentCursors();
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
    yield* this.#holdings.enterQueue(this.#busyTimeoutMs);
    this.#isWriter = true;
  }

  /** Takes the lock, and moves to its snapshot. If that fails, an open transaction continues as a reader. */
  *#becomeWriter(isExclusive: boolean = false): Task<void> {
    if (this.#isWriter) return;
    yield* this.#enterQueue();
    try {
      yield* this.#takeLock(isExclusive);
    } catch (error) {
      this.#unlock();
      throw error;
    }
  }

  *#takeLock(isExclusive: boolean = false): Task<void> {
    const holdings = this.#holdings;
    if (holdings.lock !== null) {
      this.#advance(this.#file.isCurrent() ? this.#file.latest : yield* this.#file.refresh());
      return;
    }
    const options = {
      waitMs: this.#busyTimeoutMs,
      isExclusive: isExclusive || this.#pragmas.keepsLock,
    };
    holdings.lock = yield* holdings.queue.replicate(this.#file.lock(options));
    this.#advance(holdings.lock.snapshot);
  }

  #unlock(): void {
    this.#isWriter = false;
    if (!this.#keepsLock) this.#holdings.unlock();
  }

  /** Runs a write outside a transaction. Its result is not returned before the commit, so a conflict only repeats it. */
  *#writeAlone(source: Source, values: readonly BoundValue[]): Task<SqlValue[][]> {
    const local = this.#local;
    this.#drain();
    yield* this.#enterQueue();
    try {
      for (let attempt = 1; ; attempt++) {
        const { queue } = this.#holdings;
        if (this.#pragmas.keepsLock || performance.now() < queue.contendedUntil)
          yield* this.#takeLock();
        else if (!this.tryRead()) yield* queue.replicate(this.read());
        this.#expectCurrentCursors();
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
          const { changes, lastInsertRowid } = local;
          this.#commitLocally();
          // FTS5 writes its pending rows at the commit. In autocommit mode, SQLite counts the statement's rows after that.
          if (local.changes !== changes)
            local.setCounters({ changes, lastInsertRowid, totalChanges: local.totalChanges });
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
      for (let attempt = 1; !(yield* this.#send(attempt)); attempt++) {
        yield* this.#takeLock();
        this.#expectCurrentCursors();
      }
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
      this.transaction!.outlivesRollback = false;
    } catch (error) {
      // The cluster has the writes, so the application must not take them for failed.
      if (this.transaction!.log.length === 0) throw error;
    }
  }

  /** Sends the transaction's writes. Returns false if they must run again, under the lock. */
  *#send(attempt: number): Task<boolean> {
    const { log: statements, seed } = this.transaction!;
    const isExclusive = this.#holdings.lock?.isExclusive === true;
    // An exclusive transaction may guard other work, so it must learn whether it has had the lock throughout.
    if (statements.length === 0 && (!isExclusive || this.isImplicit)) return true;
    try {
      const log = encodeConnectionLog({ base: this.#held!.index, seed, statements });
      const index = yield* this.#replicate(log);
      // A commit without writes has not checked them.
      if (statements.length > 0)
        for (const cursor of this.#currentUpTo.keys()) this.#currentUpTo.set(cursor, index);
      return true;
    } catch (error) {
      if (!isClusterError(error) || error.outcome !== 'not-applied') throw error;
      const isContended = error.code === 'CONFLICT' || error.code === 'LOCK_HELD';
      if (!isContended || isExclusive || attempt === ATTEMPTS_MAX) throw error;
      this.#holdings.queue.contendedUntil = performance.now() + CONTENDED_MS;
      return false;
    }
  }

  *#replicate(operation: Uint8Array): Task<LogIndex> {
    const holdings = this.#holdings;
    const { lock } = holdings;
    const keepsLock = this.#keepsLock;
    if (!keepsLock) holdings.lock = null;
    try {
      return yield* holdings.queue.replicate(this.#file.commit(operation, lock, keepsLock));
    } catch (error) {
      if (keepsLock && isClusterError(error) && error.code === 'LOCK_LOST') {
        lock!.release();
        holdings.lock = null;
      }
      throw error;
    }
  }

  *#vacuum(compiled: Compiled): Task<SqlValue[][]> {
    // SQLite has the errors for these cases.
    if (this.#held !== null || this.#isReadOnly) return allRows(compiled, []);
    yield* this.#enterQueue();
    try {
      if (this.#keepsLock) {
        // An ordinary write would wait for this connection's own lock.
        const out = new ByteWriter();
        writeOperation(out, { op: 'execute', sql: 'VACUUM' });
        yield* this.#replicate(out.take());
      } else yield* this.#holdings.queue.replicate(this.#file.maintain('VACUUM'));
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
    const { hasChangedSchema, outlivesRollback } = this.transaction ?? {};
    if (hasChangedSchema || outlivesRollback || local.pages.failure !== null) this.#cookie = null;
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
      if (this.#local.isOpen) this.#local.instance.forgetRandomness();
    } finally {
      this.#release();
    }
  }

  #release(): void {
    for (const [cursor, index] of this.#currentUpTo)
      if (index === null) this.#currentUpTo.set(cursor, this.#held?.index ?? 0);
    this.transaction = null;
    this.isImplicit = false;
    this.#unlock();
    this.#hold(null);
  }

  #hold(snapshot: Snapshot | null): void {
    this.#holdings.hold(snapshot);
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
