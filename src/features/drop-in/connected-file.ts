/** A database of the cluster as one connection has it, as its main database or attached: its snapshot, lock and written pages. */

import type { LogIndex } from '../../wire/entry.ts';
import type { ClusterFile, LockOptions, Snapshot, WriteLock } from './cluster-file.ts';
import type { LocalDatabase } from './engine/database.ts';
import type { LocalPages } from './engine/pages.ts';
import { isClusterError } from './errors.ts';
import { FilePragmas } from './pragmas.ts';
import type { Task } from './task.ts';
import { type WriterQueue, writerQueueOf } from './writer-queue.ts';

const abandoned = new FinalizationRegistry<Holdings>((holdings) => holdings.close());

export class ConnectedFile {
  /** The name of the database in SQL. */
  schema = 'main';
  readonly cluster: ClusterFile;
  readonly pages: LocalPages;
  readonly pragmas: FilePragmas;
  /** Whether `held` was current at some time since the open transaction or cursors began. */
  isFresh = false;
  /** Whether the open transaction or single write has this thread's turn to write. */
  isWriter = false;
  /**
   * All open cursors, also drained ones, each with the index up to which no other connection has written since it began.
   * Null for those of the open transaction, which compares their rows when it is replayed.
   */
  readonly currentUpTo: Map<object, LogIndex | null> = new Map();
  readonly #holdings: Holdings;
  /** The cookie of the schema that SQLite has loaded, or null if that may be another one than the cluster's. */
  #cookie: number | null = null;
  /** ANALYZE and edits under `writable_schema` leave the cookie as it is. */
  #schemaIndex = 0;

  /** It takes over one use of `cluster`. */
  constructor(cluster: ClusterFile, pages: LocalPages) {
    this.cluster = cluster;
    this.pages = pages;
    this.pragmas = new FilePragmas(cluster);
    this.#holdings = new Holdings(this, cluster);
    pages.pragma = (name) => this.pragmas.mode(name);
  }

  /** The snapshot of the open transaction or cursors. */
  get pinned(): Snapshot | null {
    return this.#holdings.snapshot;
  }

  get lock(): WriteLock | null {
    return this.#holdings.lock;
  }

  get queue(): WriterQueue {
    return this.#holdings.queue;
  }

  /** Whether `locking_mode = EXCLUSIVE` keeps the lock between transactions. */
  get keepsLock(): boolean {
    return this.lock?.isExclusive === true && this.pragmas.keepsLock;
  }

  /** Whether another connection has committed since a cursor began. */
  get hasOutdatedCursor(): boolean {
    for (const index of this.currentUpTo.values())
      if (index !== null && index < this.pinned!.changedAt) return true;
    return false;
  }

  hold(snapshot: Snapshot | null): void {
    this.#holdings.hold(snapshot);
    this.isFresh = false;
  }

  /** Makes SQLite read `snapshot`. Its own transaction must be closed. */
  show(snapshot: Snapshot, local: LocalDatabase, compiler: { epoch: number }): void {
    const { pages } = this;
    if (pages.hasFailed) this.#cookie = null;
    if (!pages.use(snapshot) && this.#cookie !== null) return;
    const cookie = pages.schemaCookie;
    if (cookie === this.#cookie && snapshot.schemaIndex === this.#schemaIndex) return;
    // The connection may have had another schema under the same cookie, in a transaction that was not committed as it ran.
    local.reloadSchema();
    this.#cookie = cookie;
    this.#schemaIndex = snapshot.schemaIndex;
    compiler.epoch++;
  }

  forgetSchema(): void {
    this.#cookie = null;
  }

  /** After a commit of its pages at `index`: unless another one has followed, SQLite keeps its cache and its cursors. */
  continueAfter(index: LogIndex): void {
    const { latest } = this.cluster;
    if (latest.changedAt !== index || this.pages.hasFailed) return;
    this.#cookie = this.pages.schemaCookie;
    this.#schemaIndex = latest.schemaIndex;
    this.#holdings.hold(latest);
    this.pages.rebase(latest);
  }

  /** Waits for the other connections of this thread. */
  *enterQueue(busyTimeoutMs: number): Task<void> {
    yield* this.#holdings.enterQueue(busyTimeoutMs);
    this.isWriter = true;
  }

  *takeLock(options: LockOptions): Task<WriteLock> {
    return (this.#holdings.lock = yield* this.queue.replicate(this.cluster.lock(options)));
  }

  /** Ends its turn to write, unless `locking_mode` keeps it. */
  unlock(): void {
    this.isWriter = false;
    if (!this.keepsLock) this.#holdings.unlock();
  }

  /** Sends an operation under the lock, if it has that. The lock ends with the last part of a commit, or with a failure. */
  *send(operation: Uint8Array, isLast: boolean): Task<LogIndex> {
    const holdings = this.#holdings;
    const { lock, keepsLock: isKept } = this;
    const keepsLock = isKept || !isLast;
    if (!keepsLock) holdings.lock = null;
    try {
      return yield* this.queue.replicate(this.cluster.commit(operation, lock, keepsLock));
    } catch (error) {
      if (!isKept || (isClusterError(error) && error.code === 'LOCK_LOST')) lock?.release();
      // A kept lock stays when it is lost, so that the later statements fail too.
      if (!isKept) holdings.lock = null;
      throw error;
    }
  }

  close(): void {
    this.pages.close();
    this.#holdings.close();
  }
}

/**
 * What a connection holds of its file: a snapshot, its thread's turn to write, and the cluster's write lock. It does not
 * refer to the connection, so it can be released after the garbage collector has freed that.
 */
class Holdings {
  readonly queue: WriterQueue;
  snapshot: Snapshot | null = null;
  lock: WriteLock | null = null;
  readonly #file: ClusterFile;
  #isAdmitted = false;

  /** Closes when `owner` is collected. */
  constructor(owner: object, file: ClusterFile) {
    this.#file = file;
    this.queue = writerQueueOf(file);
    abandoned.register(owner, this, this);
  }

  hold(snapshot: Snapshot | null): void {
    snapshot?.retain();
    this.snapshot?.release();
    this.snapshot = snapshot;
  }

  /** Waits for the other connections of this thread. */
  *enterQueue(busyTimeoutMs: number): Task<void> {
    if (!this.#isAdmitted) yield* this.queue.enter(busyTimeoutMs);
    this.#isAdmitted = true;
  }

  /** Releases the lock, and leaves the queue. */
  unlock(): void {
    this.lock?.release();
    this.lock = null;
    if (this.#isAdmitted) this.queue.leave();
    this.#isAdmitted = false;
  }

  close(): void {
    abandoned.unregister(this);
    this.unlock();
    this.hold(null);
    this.#file.close();
  }
}
