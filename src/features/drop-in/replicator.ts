/**
 * Ties a local connection to its databases of the cluster. It chooses the snapshots of each statement, takes the write
 * locks, commits, and moves an open transaction to a newer snapshot when another writer has come first.
 */

import { foldCase, quotedName } from '../../sql/names.ts';
import { CommandEntropy } from '../../state-machine/database/entropy.ts';
import { amendError, asQuorliteError } from '../../util/error.ts';
import { Setting } from '../../wire/connection-log.ts';
import type { BoundValue, SqlValue } from '../../wire/value.ts';
import type { AbortedTransaction } from './aborted-transaction.ts';
import type { Snapshot } from './cluster-file.ts';
import type { Compiled, Compiler } from './compiler.ts';
import type { ConnectedFile } from './connected-file.ts';
import type { LocalDatabase } from './engine/database.ts';
import { hasUpdateHook } from './engine/update-hook.ts';
import {
  cannotKeepLock,
  databaseLocked,
  isClusterError,
  lockExpired,
  lockLost,
  needsPages,
  notReplicable,
  rolledBackInCallback,
} from './errors.ts';
import { IndexMarks, rebuildFailure, wrongIndex } from './index-marks.ts';
import { PageTransaction } from './page-transaction.ts';
import { readSettings } from './pragmas.ts';
import {
  StatementTransaction,
  vacuumOnReplicas,
} from './statement-commits/statement-transaction.ts';
import type { Task } from './task.ts';
import {
  allRows,
  type LocalTransaction,
  mayBeFail,
  type Send,
  type Step,
  type TransactionOwner,
} from './transaction.ts';

/** A commit under the lock conflicts only if the lock was lost, so few attempts are ever needed. */
const ATTEMPTS_MAX = 20;
/** How long after a conflict single writes take the lock first. */
const CONTENDED_MS = 2000;
/** A transaction that conflicts after this time runs again under an exclusive lock, because another might expire too. */
const LONG_MS = 10_000;

/** A read that has rows left. */
export interface Cursor {
  /** Reads the remaining rows into memory, so that it needs no snapshot. */
  drain(): void;
}

/** A statement that is compiled again if what it does may have changed. */
export type Source = () => Compiled;

export interface ReplicatorOptions {
  /** Whether it commits pages. Otherwise it commits statements, and has one file. */
  readonly commitsPages: boolean;
  /** Whether a deferred transaction takes the locks before its first read. */
  readonly locksReads: boolean;
  readonly aborted: AbortedTransaction;
  wallMs(): number;
}

export class Replicator implements TransactionOwner {
  local: LocalDatabase;
  readonly compiler: Compiler;
  readonly entropy: CommandEntropy = new CommandEntropy();
  /** In SQLite's order. */
  readonly files: ConnectedFile[];
  /** The open transaction. A single write runs in one too. */
  transaction: LocalTransaction | null = null;
  /** Whether that transaction is for a single write. */
  isImplicit = false;
  readonly #options: ReplicatorOptions;
  /** The cursors that read the held snapshots. */
  readonly #cursors = new Set<Cursor>();
  #begunAt = 0;
  /** Whether the open transaction began with BEGIN EXCLUSIVE. */
  #isExclusive = false;
  /** SQLite keeps a transaction open after a busy COMMIT, so the application may still roll it back. */
  #expectsRollback = false;
  /** During a commit or a replay, SQLite's own transaction may be closed while this one is open. */
  #isCommittingOrReplaying = false;
  #settings = 0;
  #busyTimeoutMs = 0;
  /** The count of PRAGMAs and option changes when `#settings` and `#busyTimeoutMs` were read, or -1 to read them again. */
  #settingsAt = -1;

  constructor(local: LocalDatabase, compiler: Compiler, options: ReplicatorOptions) {
    this.local = local;
    this.compiler = compiler;
    this.files = compiler.files;
    this.#options = options;
  }

  /** Whether it has neither a transaction nor a cursor. */
  get isIdle(): boolean {
    return this.transaction === null && this.#cursors.size === 0;
  }

  /** Continues on another connection to the same files, while it is idle. */
  moveTo(local: LocalDatabase): void {
    this.local = local;
    this.#settingsAt = -1;
    this.compiler.moveTo(local);
    for (const file of this.files) {
      file.forgetSchema();
      this.#show(file, file.pinned ?? file.cluster.latest);
    }
  }

  /** Adds a file that SQLite is about to attach. */
  add(file: ConnectedFile): void {
    this.files.push(file);
    file.pages.isWritable = this.transaction !== null;
    if (this.transaction !== null || this.#cursors.size > 0) file.hold(file.cluster.latest);
    file.show(file.cluster.latest, this.local, this.compiler);
  }

  /** Closes the files that SQLite has detached. */
  removeClosed(): void {
    for (const file of this.files.filter(({ pages }) => pages.isClosed)) {
      this.files.splice(this.files.indexOf(file), 1);
      file.close();
    }
  }

  /** Shows the newest known schemas to the compiler. */
  beforeCompile(): void {
    for (const file of this.files) if (file.pinned === null) this.#show(file, file.cluster.latest);
  }

  /** Whether every exclusive lock that the application has asked for is known to be held. */
  get holdsLocks(): boolean {
    for (const file of this.files) if (this.#mayLackLock(file)) return false;
    return true;
  }

  #mayLackLock({ lock, pragmas }: ConnectedFile): boolean {
    if (!lock?.isExclusive) return false;
    return (this.#isExclusive || pragmas.keepsLock) && lock.isHeld?.() === false;
  }

  /** Throws unless the leader confirms those locks. The lock is then given up, so that it throws every time. */
  *confirmLocks(): Task<void> {
    for (const file of this.files) {
      if (this.#mayLackLock(file)) yield* file.lock!.confirm!();
      if (!this.#mayLackLock(file)) continue;
      // This error reports the loss of the others too.
      for (const one of this.files) if (this.#mayLackLock(one)) one.lock!.release();
      throw lockLost(file.pragmas.keepsLock);
    }
  }

  /** Takes the snapshots for a read, if that needs no waiting. */
  tryRead(): boolean {
    for (let file = this.#stale; file !== undefined; file = this.#stale) {
      if (this.#locksToRead(file) || !file.cluster.isCurrent()) return false;
      this.#advance(file, file.cluster.latest);
    }
    return true;
  }

  /** A file that needs a snapshot. Moving one file may end the cursors that hold the snapshots of the others. */
  get #stale(): ConnectedFile | undefined {
    for (const file of this.files) if (!file.isFresh) return file;
    return undefined;
  }

  #locksToRead({ pages, isWriter }: ConnectedFile): boolean {
    return this.#options.locksReads && this.transaction !== null && !pages.isReadOnly && !isWriter;
  }

  /** Takes the snapshots for a read. The caller then opens a cursor, or calls `settle`. */
  *read(): Task<void> {
    while (!this.tryRead()) {
      const file = this.#stale!;
      if (this.#locksToRead(file)) yield* this.#becomeWriter(file);
      else this.#advance(file, yield* file.cluster.refresh());
    }
  }

  /** Whether the statement can run without `repairIndexes`. */
  isVerified(compiled: Compiled): boolean {
    for (const file of this.files)
      if (!IndexMarks.of(this, file).isVerified(compiled)) return false;
    return true;
  }

  /** Rebuilds the indexes in which the statement would miss rows. */
  *repairIndexes(compiled: Compiled): Task<void> {
    for (const file of this.files) {
      const marks = IndexMarks.of(this, file);
      if (marks.isVerified(compiled)) continue;
      try {
        yield* this.read();
        for (const index of marks.wrongIndexes(compiled)) yield* this.#reindex(file, index);
      } finally {
        this.settle();
      }
    }
  }

  *#reindex({ schema, pages }: ConnectedFile, index: string): Task<void> {
    if (pages.isReadOnly || !this.#options.commitsPages || this.local.depth > 0)
      throw wrongIndex(index);
    const { compiled } = this.compiler.compile(
      `REINDEX ${quotedName(schema)}.${quotedName(index)}`,
    );
    try {
      this.drainCursors();
      yield* this.run(() => compiled!, []);
    } catch (error) {
      throw rebuildFailure(index, error);
    } finally {
      compiled!.statement.finalize();
    }
  }

  /** Registers a read that is about to run. Returns its record, if it is part of a transaction. */
  open(cursor: Cursor, compiled: Compiled, values: readonly BoundValue[]): Step | null {
    this.#cursors.add(cursor);
    this.#options.aborted.refuseIfUnnoticed();
    for (const file of this.files) IndexMarks.of(this, file).refuseWrongIndexes(compiled);
    for (const { currentUpTo, pinned } of this.files)
      currentUpTo.set(cursor, this.transaction === null ? pinned!.index : null);
    // A read in a callback belongs to the statement that calls it.
    return this.transaction === null || this.local.depth > 0 ? null : this.#add(compiled, values);
  }

  /** Reports a statement that did not compile on the snapshot of the open transaction. */
  rejected(sql: string): void {
    this.transaction?.addRejected(sql, this.#readSettings());
  }

  /** With `isDrained`, the application has not reached its end yet. */
  close(cursor: Cursor, isDrained: boolean): void {
    this.#cursors.delete(cursor);
    if (!isDrained) for (const { currentUpTo } of this.files) currentUpTo.delete(cursor);
    this.settle();
  }

  /** Gives up the snapshots, unless a transaction or cursor needs them, and the locks that `locking_mode` no longer keeps. */
  settle(): void {
    const { isIdle } = this;
    for (const file of this.files) {
      if (file.lock !== null && !file.isWriter) file.unlock();
      if (isIdle && !file.isWriter) file.hold(null);
    }
    this.endIfBroken();
  }

  /**
   * Between calls, a transaction is open here exactly if SQLite has it open and its pages are intact. Any call into SQLite
   * can break that, so each statement checks it first, and each failure afterwards.
   */
  endIfBroken(): void {
    if (this.isIdle || this.local.depth > 0 || this.#isCommittingOrReplaying) return;
    const isRolledBack = this.transaction !== null && !this.isImplicit && this.local.isAutocommit;
    if (isRolledBack || this.#hasFailed) this.#end();
  }

  get #hasFailed(): boolean {
    for (const { pages } of this.files) if (pages.hasFailed) return true;
    return false;
  }

  /** Runs a write of a transaction that has all locks, which needs no waiting. Otherwise returns null. */
  tryWrite(source: Source, values: readonly BoundValue[]): SqlValue[][] | null {
    if (this.transaction === null || this.local.depth > 0) return null;
    for (const { isWriter } of this.files) if (!isWriter) return null;
    return this.#runStep(source(), values);
  }

  /** Runs any statement but a read to its end. */
  *run(source: Source, values: readonly BoundValue[]): Task<SqlValue[][]> {
    this.#options.aborted.refuseIfUnnoticed();
    const compiled = source();
    const { kind, facts, statement } = compiled;
    const { transaction } = this;
    if (this.local.depth > 0) this.#expectNestable(compiled);
    const isLateRollback = this.#expectsRollback && kind === 'rollback';
    this.#expectsRollback = false;
    if (isLateRollback) return [];
    if (transaction !== null) {
      if (transaction.isEndedBy(compiled)) return yield* this.#commit(compiled);
      // SQLite has the errors for these two.
      if (kind === 'begin' || kind === 'vacuum') return allRows(compiled, values);
      if (kind === 'write')
        for (const file of this.#targetsOf(compiled)) yield* this.#becomeWriter(file);
      if (facts.control === null) yield* this.read();
      if (this.local.depth === 0) return this.#runStep(source(), values);
      return (transaction as PageTransaction).writeNested(source(), values);
    }
    if (kind === 'begin' || kind === 'savepoint') {
      yield* this.#begin(!statement.readonly, compiled.isExclusive);
      try {
        return this.#runStep(compiled, values);
      } finally {
        // A program does not roll back after a failed BEGIN.
        this.#options.aborted.notice();
      }
    }
    const isWrite = kind === 'write' || (kind === 'vacuum' && this.#cursors.size === 0);
    const targets = isWrite ? this.#targetsOf(compiled) : [];
    if (targets.length > 0) return yield* this.#writeAlone(source, values, targets);
    try {
      if (facts.control === null) yield* this.read();
      const current = source();
      // The new snapshot may have made it a write.
      if (current.kind !== kind) return yield* this.run(source, values);
      if (!current.changesRows) this.compiler.epoch++;
      return allRows(current, values);
    } finally {
      this.settle();
    }
  }

  #expectNestable({ kind, facts }: Compiled): void {
    if (!this.#options.commitsPages)
      throw needsPages('a write inside a callback of a statement', 'write after the statement');
    if (facts.control !== null || kind === 'vacuum')
      throw notReplicable(
        'transaction control inside a callback of a statement',
        'run it after the statement',
      );
    if (this.transaction !== null && this.local.isAutocommit) throw rolledBackInCallback();
  }

  #targetsOf(compiled: Compiled): ConnectedFile[] {
    return this.files.filter(({ schema, pages }) => !pages.isReadOnly && compiled.writes(schema));
  }

  /** Lets SQLite's own extensions write to any table of the main database, in the open transaction. */
  *expectUnknownWrites(): Task<void> {
    const file = this.files[0]!;
    yield* this.confirmLocks();
    if (!file.pages.isReadOnly) yield* this.#becomeWriter(file);
    yield* this.read();
    (this.transaction as PageTransaction).expectUnknownWrites(file);
  }

  /** The snapshot for a copy of a whole database. Null if it is no file, or the connection has writes on top of it. */
  *snapshot(schema: string): Task<Snapshot | null> {
    const file = this.files.find((one) => foldCase(one.schema) === foldCase(schema));
    if (file === undefined) return null;
    yield* this.confirmLocks();
    yield* this.read();
    this.transaction?.forbidReplay();
    const snapshot = file.pages.isDirty || this.local.isWriting(schema) ? null : file.pinned;
    snapshot?.retain();
    this.settle();
    return snapshot;
  }

  /** Releases everything. The caller has closed the local connection. */
  dispose(): void {
    this.#cursors.clear();
    this.transaction = null;
    for (const file of this.files.splice(0)) file.close();
  }

  *#begin(takesLocks: boolean, isExclusive: boolean): Task<void> {
    try {
      if (this.files.some(({ pages }) => pages.isDirty)) this.drainCursors();
      for (const file of this.files)
        if (takesLocks && !file.pages.isReadOnly) yield* this.#becomeWriter(file, isExclusive);
      for (const file of this.files)
        if (file.pinned === null) this.#hold(file, file.cluster.latest);
      this.#expectCurrentCursors();
    } catch (error) {
      this.#release();
      throw error;
    }
    this.#open();
    this.#isExclusive = isExclusive;
    for (const { lock } of this.files) if (isExclusive && lock?.isExclusive) lock.watch?.();
  }

  #open(): LocalTransaction {
    const { commitsPages } = this.#options;
    this.#begunAt = this.#now();
    this.transaction = commitsPages ? new PageTransaction(this) : new StatementTransaction(this);
    for (const { pages } of this.files) pages.isWritable = true;
    // SQLite turns `defer_foreign_keys` off at the end of each transaction, so the cached settings may be stale.
    if (this.#settings & Setting.deferForeignKeys) this.#settingsAt = -1;
    return this.transaction;
  }

  #now(): number {
    return this.local.linked.host.monotonicMs();
  }

  #add(compiled: Compiled, values: readonly BoundValue[]): Step {
    let wallMs = this.#options.wallMs();
    for (const { pinned } of this.files) wallMs = Math.max(wallMs, pinned!.wallMs);
    return this.transaction!.add(compiled, values, wallMs, this.#readSettings());
  }

  /** As in SQLite, no write may follow from the rows of a cursor that another connection's commit has outdated. */
  #expectCurrentCursors(): void {
    for (const file of this.files)
      if (file.isWriter && file.hasOutdatedCursor) throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
  }

  #runStep(compiled: Compiled, values: readonly BoundValue[]): SqlValue[][] {
    if (compiled.kind === 'write') this.#expectCurrentCursors();
    const { aborted } = this.#options;
    let rows: SqlValue[][];
    try {
      rows = this.#runRecorded(compiled, values);
    } finally {
      if (this.local.isAutocommit || this.#hasFailed) this.#end();
      if (compiled.kind === 'rollback') aborted.notice();
    }
    // SQLite ignores some errors of reads.
    aborted.refuseIfUnnoticed();
    return rows;
  }

  #runRecorded(compiled: Compiled, values: readonly BoundValue[]): SqlValue[][] {
    this.#setWorking(true);
    try {
      return this.transaction!.run(compiled, this.#add(compiled, values));
    } finally {
      this.#setWorking(false);
    }
  }

  #setWorking(isWorking: boolean): void {
    for (const { cluster, isWriter } of this.files) if (isWriter) cluster.setWorking?.(isWorking);
  }

  #readSettings(): number {
    const { local, compiler } = this;
    const changes = compiler.pragmas + local.configChanges;
    if (changes === this.#settingsAt) return this.#settings;
    this.#settingsAt = changes;
    compiler.epoch++;
    this.#busyTimeoutMs = Number(local.rows('PRAGMA busy_timeout')[0]![0]);
    return (this.#settings = readSettings(local));
  }

  *#enterQueue(file: ConnectedFile): Task<void> {
    this.#readSettings();
    yield* file.enterQueue(this.#busyTimeoutMs);
  }

  /** Takes the lock, and moves to its snapshot. If that fails, an open transaction continues as a reader. */
  *#becomeWriter(file: ConnectedFile, isExclusive: boolean = false): Task<void> {
    if (file.isWriter) return;
    yield* this.#enterQueue(file);
    try {
      yield* this.#lockAndAdvance(file, isExclusive);
    } catch (error) {
      file.unlock();
      throw error;
    }
  }

  *#lockAndAdvance(file: ConnectedFile, isExclusive: boolean): Task<void> {
    if (file.lock === null) this.#advance(file, (yield* this.#lock(file, isExclusive)).snapshot);
    else yield* this.#refresh(file);
  }

  /** The leader grants some tokens only the ordinary lock. That serializes a transaction, but cannot be kept after it. */
  *#lock(file: ConnectedFile, isExclusive: boolean): ReturnType<ConnectedFile['takeLock']> {
    const waitMs = this.#busyTimeoutMs;
    const { keepsLock } = file.pragmas;
    const lock = yield* file.takeLock({ waitMs, isExclusive: isExclusive || keepsLock });
    if (keepsLock && !lock.isExclusive) throw cannotKeepLock();
    if (keepsLock) lock.watch?.();
    return lock;
  }

  *#refresh(file: ConnectedFile): Task<void> {
    const { cluster, queue } = file;
    this.#advance(
      file,
      cluster.isCurrent() ? cluster.latest : yield* queue.replicate(cluster.refresh()),
    );
  }

  /** Runs a write outside a transaction. Its result is not returned before the commit, so a conflict only repeats it. */
  *#writeAlone(
    source: Source,
    values: readonly BoundValue[],
    targets: readonly ConnectedFile[],
  ): Task<SqlValue[][]> {
    const { local } = this;
    const { commitsPages } = this.#options;
    const isVacuum = source().kind === 'vacuum';
    const callsApplication =
      hasUpdateHook(local) || (commitsPages && this.compiler.callsApplication(source()));
    try {
      for (const file of targets) yield* this.#enterQueue(file);
      if (isVacuum && !commitsPages) {
        yield* vacuumOnReplicas(targets[0]!);
        return [];
      }
      for (let attempt = 1, isLong = false; ; attempt++) {
        for (const file of targets) {
          const isContended = attempt > 1 || this.#now() < file.queue.contendedUntil;
          const isRepeatable = !isVacuum && !callsApplication && targets.length === 1;
          if (isContended || !isRepeatable || file.pragmas.keepsLock)
            yield* this.#lockAndAdvance(file, isLong);
          else yield* this.#refresh(file);
        }
        yield* this.read();
        this.#expectCurrentCursors();
        if (!isVacuum) local.rows('BEGIN');
        const transaction = this.#open();
        this.isImplicit = true;
        const finish = this.#runAlone(source, values);
        const { changes, lastInsertRowid } = local;
        if (yield* this.#send(attempt)) {
          // FTS5 writes its pending rows at the commit. In autocommit mode, SQLite counts the statement's rows after that.
          if (local.changes !== changes)
            local.setCounters({ changes, lastInsertRowid, totalChanges: local.totalChanges });
          return finish();
        }
        if (callsApplication) throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
        isLong = this.#now() - this.#begunAt > LONG_MS;
        this.#rollBack();
        transaction.restart();
        this.transaction = null;
      }
    } finally {
      this.#end();
    }
  }

  /** Returns a function that gives the statement's outcome, once its changes are committed. Throws if there are none. */
  #runAlone(source: Source, values: readonly BoundValue[]): () => SqlValue[][] {
    const { local } = this;
    const before = local.totalChanges;
    const compiled = source();
    let finish: () => SqlValue[][];
    try {
      const rows = this.#runRecorded(compiled, values);
      if (local.isAutocommit && compiled.kind !== 'vacuum') throw rolledBackInCallback();
      finish = () => rows;
    } catch (error) {
      // `OR FAIL` commits the rows before the failure.
      const keeps = mayBeFail(error) && local.totalChanges !== before;
      if (!keeps || local.isAutocommit) throw error;
      finish = () => {
        throw error;
      };
    }
    if (!local.hasViolatedKeys) return finish;
    // The commit fails, and SQLite would not have counted the statement's rows.
    const { lastInsertRowid, totalChanges, changes } = local;
    if (totalChanges !== before)
      local.setCounters({ lastInsertRowid, changes: 0, totalChanges: totalChanges - changes });
    local.rows('COMMIT');
    return finish;
  }

  *#commit(compiled: Compiled): Task<SqlValue[][]> {
    // SQLite refuses this commit, and the transaction stays open.
    if (this.local.hasViolatedKeys) return allRows(compiled, []);
    try {
      for (let attempt = 1; !(yield* this.#send(attempt)); attempt++) {
        const isLong = this.#now() - this.#begunAt > LONG_MS;
        for (const file of this.files) if (file.isWriter) yield* this.#lockAndAdvance(file, isLong);
        this.#expectCurrentCursors();
      }
      return [];
    } catch (error) {
      this.#expectsRollback = true;
      throw error;
    } finally {
      this.#end();
      this.#options.aborted.notice();
    }
  }

  /** Commits the transaction. Returns false if it must be sent again, under the lock. */
  *#send(attempt: number): Task<boolean> {
    const transaction = this.transaction!;
    const isExclusive = this.files.some(({ lock }) => lock?.isExclusive);
    this.#setWorking(true);
    this.#isCommittingOrReplaying = true;
    try {
      yield* this.confirmLocks();
      yield* transaction.commit(this.#sendPart, !this.isImplicit);
      return true;
    } catch (error) {
      const [first] = transaction.applied.keys();
      if (first !== undefined) {
        const cause = asQuorliteError(error);
        const message = `${first.schema} was committed, but the commit of another database failed: ${cause.message}`;
        throw amendError(cause, { message, outcome: 'unknown' });
      }
      if (!isClusterError(error)) throw error;
      const isAsked = this.#isExclusive || this.files.some(({ pragmas }) => pragmas.keepsLock);
      if (error.code === 'LOCK_LOST' && !isAsked) throw lockExpired(error);
      const isContended = error.code === 'CONFLICT' || error.code === 'LOCK_HELD';
      const isFinal = isExclusive || attempt === ATTEMPTS_MAX || error.outcome !== 'not-applied';
      if (!isContended || isFinal) throw error;
      for (const { queue, isWriter } of this.files)
        if (isWriter) queue.contendedUntil = this.#now() + CONTENDED_MS;
      return false;
    } finally {
      this.#isCommittingOrReplaying = false;
      this.#setWorking(false);
      for (const [{ currentUpTo }, index] of transaction.applied)
        for (const cursor of currentUpTo.keys()) currentUpTo.set(cursor, index);
    }
  }

  readonly #sendPart: Send = (file, operation, isLast) =>
    isLast ? file.send(operation, true) : this.#stage(file, operation);

  /** Any other write would discard the staged parts, so they need the lock. They change nothing, whatever their outcome. */
  *#stage(file: ConnectedFile, operation: Uint8Array): ReturnType<Send> {
    try {
      if (file.lock === null) yield* this.#lock(file, false);
      return yield* file.send(operation, false);
    } catch (error) {
      throw isClusterError(error) ? amendError(error, { outcome: 'not-applied' }) : error;
    }
  }

  /** Moves to a current snapshot. Throws `SQLITE_BUSY_SNAPSHOT` if a result that the application has seen would change. */
  #advance(file: ConnectedFile, next: Snapshot): void {
    const { transaction } = this;
    if (next !== file.pinned || (transaction === null && file.pages.isDirty)) {
      // A statement that is calling the application cannot be drained.
      const isPinned = this.local.depth > 0 && file.pinned !== null;
      if (isPinned || transaction?.canReplay === false)
        throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
      if (file.pinned !== null) this.drainCursors();
      // A cursor that fails ends the transaction.
      if (transaction !== null) this.#options.aborted.refuseIfUnnoticed();
      if (transaction !== null && !this.#replay(transaction, file, next))
        throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
      this.#hold(file, next);
    }
    file.isFresh = true;
  }

  /** The results are computed again on the old snapshot too, so that a transaction need not keep them. */
  #replay(transaction: LocalTransaction, moved: ConnectedFile, next: Snapshot): boolean {
    const { local } = this;
    const { applicationAuthorizer } = local;
    const settings = this.#readSettings();
    const runOn = (snapshot: Snapshot): number => {
      this.#rollBack();
      for (const file of this.files) this.#show(file, file === moved ? snapshot : file.pinned!);
      return transaction.replay(settings);
    };
    this.#isCommittingOrReplaying = true;
    // It then has only BEGIN and savepoints, which were authorized when they first ran.
    if (!transaction.hasResults) local.applicationAuthorizer = null;
    try {
      const seen = transaction.hasResults ? runOn(moved.pinned!) : null;
      // `runOn(next)` comes first: it must run even if there are no results to compare.
      const isSame = runOn(next) === seen || seen === null;
      if (!isSame) runOn(moved.pinned!);
      if (local.isAutocommit) throw databaseLocked('SQLITE_BUSY_SNAPSHOT');
      return isSame;
    } catch (error) {
      this.#end();
      this.#options.aborted.endedByDriver();
      throw error;
    } finally {
      local.applicationAuthorizer = applicationAuthorizer;
      this.#isCommittingOrReplaying = false;
    }
  }

  drainCursors(): void {
    if (this.local.depth === 0) for (const cursor of this.#cursors) cursor.drain();
  }

  #rollBack(): void {
    const { local } = this;
    const { hasChangedSchema, outlivesRollback } = this.transaction ?? {};
    if (hasChangedSchema || outlivesRollback) for (const file of this.files) file.forgetSchema();
    if (local.isAutocommit) return;
    try {
      local.rows('ROLLBACK');
    } catch (error) {
      // The next snapshot replaces the pages that it could not restore.
      if (!local.isAutocommit) throw error;
    }
  }

  /** Closes the transaction after its commit, or rolls it back. */
  #end(): void {
    const { local, transaction } = this;
    if (transaction !== null && !this.isImplicit && this.#hasFailed)
      this.#options.aborted.endedByDriver();
    try {
      // Cursors continue only on pages that the cluster has.
      const isLost = (file: ConnectedFile): boolean =>
        file.pages.isDirty && transaction?.applied.has(file) !== true;
      // SQLite aborts them when it rolls back a change of the schema.
      const mayAbort = transaction?.hasChangedSchema || !this.#options.commitsPages;
      if ((mayAbort && !local.isAutocommit) || this.files.some(isLost)) this.drainCursors();
      this.#rollBack();
      if (this.#settings & Setting.deferForeignKeys) this.#settingsAt = -1;
      if (local.isOpen) local.instance.forgetRandomness();
    } finally {
      this.#release();
    }
  }

  #release(): void {
    this.transaction = null;
    this.isImplicit = this.#isExclusive = false;
    for (const file of this.files) {
      for (const [cursor, index] of file.currentUpTo)
        if (index === null) file.currentUpTo.set(cursor, file.pinned?.index ?? 0);
      file.pages.isWritable = false;
      file.unlock();
      if (this.#cursors.size === 0) file.hold(null);
    }
  }

  #hold(file: ConnectedFile, snapshot: Snapshot): void {
    file.hold(snapshot);
    if (this.transaction === null) this.#show(file, snapshot);
  }

  #show(file: ConnectedFile, snapshot: Snapshot): void {
    file.show(snapshot, this.local, this.compiler);
  }
}
