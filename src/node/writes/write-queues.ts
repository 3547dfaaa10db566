/**
 * The leader's queues of batches, one per database that is being written. They are proposed in rounds of one entry per
 * database, and the entries of a round share a sync and a message. Order is kept only within a queue, so a change of the
 * catalog waits in the queue of the database that it forks, deletes or limits.
 */
import { Fifo } from '../../util/fifo.ts';
import { ByteReader, Slabs } from '../../wire/bytes.ts';
import { type DatabaseId, isDatabaseName, MAIN, MAIN_ID } from '../../wire/databases.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import { changesCatalog } from '../../wire/modules/databases.ts';
import { Op, runsSql } from '../../wire/operation.ts';
import { readParams } from '../../wire/value.ts';
import { type Batch, Batches } from './batches.ts';
import { FairShare, Usage } from './fair-share.ts';
import type { Backlog, PendingWrite } from './pending-write.ts';
import type { ProposalsOptions } from './proposals-options.ts';

/** A queue is dropped after it was unused for a whole interval. */
const SWEEP_MS = 5000;
/** The rounds in flight that one database leaves to the others. */
const RESERVED_ROUNDS = 2;
/** Bounds the entry of a database with `writeSteps` whose writes suddenly become expensive. */
const LIMITED_WRITES = { contended: 8, alone: 32 } as const;
/**
 * The pause after such a database's concurrent writes while others are active. However cheap they are, every node would
 * otherwise be syncing or applying one of its entries whenever another request arrives.
 */
const GAP_MS = 2;

/** Tracks where a queue's newest SQL write is, so that a transaction can tell whether it was overtaken. */
export class SqlOrder {
  /** The number of SQL writes that were queued for the log. */
  count = 0;
  /** No SQL write is in a later entry. Infinity while one may be queued. */
  lastIndex: number;

  constructor(lastIndex: number = 0) {
    this.lastIndex = lastIndex;
  }

  queued(): void {
    this.count++;
    this.lastIndex = Infinity;
  }

  /** Does not count the writes that `queue` adds. They must change no row of a user. */
  ignoring(queue: () => void): void {
    const [count, lastIndex] = [this.count, this.lastIndex];
    queue();
    [this.count, this.lastIndex] = [count, lastIndex];
  }

  /** The queue is empty, and the log ends at `index`. */
  drained(index: LogIndex): void {
    if (this.lastIndex === Infinity) this.lastIndex = index;
  }

  /** It may err towards true. `index` must cover the entries of earlier leaders. */
  hasWriteAfter(index: LogIndex): boolean {
    return this.lastIndex > index;
  }
}

export class WriteQueue implements Backlog {
  readonly database: DatabaseId;
  readonly batches: Batches;
  readonly sqlOrder: SqlOrder;
  readonly usage: Usage = new Usage();
  pending = 0;
  pendingBytes = 0;
  /** Its entries of this leadership that are not being applied yet. */
  inFlight = 0;
  isScheduled = false;
  wasUsed = true;

  constructor(database: DatabaseId, batches: Batches, sqlOrder: SqlOrder) {
    this.sqlOrder = sqlOrder;
    this.database = database;
    this.batches = batches;
  }

  get isEmpty(): boolean {
    return this.batches.queue.length === 0;
  }
}

/** An entry that this node proposed and has not applied yet. */
export interface Proposed {
  readonly term: Term;
  readonly queue: WriteQueue;
  isLastOfRound: boolean;
  readonly writes: PendingWrite[];
  /** The leadership that proposed it has ended, so its writes were also queued for the next leader. */
  requeued: boolean;
}

/** The log that a round is proposed to. */
export interface RoundTarget {
  readonly maxRounds: number;
  /** The size of the entries that Raft has not sent yet. */
  unsentBytes: number;
  /** Returns false if Raft rejects the batch. */
  propose(queue: WriteQueue, batch: Batch): boolean;
  lastIndex(): LogIndex;
}

export class WriteQueues {
  readonly main: WriteQueue;
  readonly #options: ProposalsOptions;
  readonly #slabs = new Slabs();
  readonly #named = new Map<DatabaseId, WriteQueue>();
  /** Every database needs sessions, so their openings do not wait for the writes of `main`. */
  readonly #openings: WriteQueue;
  readonly #scheduled = new Fifo<WriteQueue>();
  /** The queued changes of the catalog in arrival order, with the names that they concern. */
  readonly #catalogChanges = new Map<PendingWrite, readonly string[]>();
  readonly #share = new FairShare();
  #preloading: WriteQueue | null = null;
  /** The queue of the entry that is being applied, and the number of its writes that were not postponed. */
  #applying: WriteQueue | null = null;
  #applyingWrites = 0;
  #wakeAt = -Infinity;
  #sweptAt = 0;
  /** No dropped queue has had a SQL write in a later entry. A transaction on another node may be older. */
  #sweptIndex: LogIndex = 0;

  constructor(options: ProposalsOptions) {
    this.#options = options;
    this.main = this.#newQueue(MAIN_ID);
    this.#openings = this.#newQueue(MAIN_ID);
  }

  #newQueue(database: DatabaseId): WriteQueue {
    const batches = new Batches(this.#options.limits, this.#slabs);
    return new WriteQueue(database, batches, new SqlOrder(this.#sweptIndex));
  }

  /** Whether the cluster has several databases. */
  get isShared(): boolean {
    return (this.#options.databases?.().count ?? 1) > 1;
  }

  get isEmpty(): boolean {
    return this.#scheduled.length === 0;
  }

  get isPreloading(): boolean {
    return this.#preloading !== null;
  }

  of(database: DatabaseId): WriteQueue {
    if (database === MAIN_ID) return this.main;
    let queue = this.#named.get(database);
    if (queue === undefined) this.#named.set(database, (queue = this.#newQueue(database)));
    queue.wasUsed = true;
    return queue;
  }

  /** Whether `push` may put this operation of `main` in another queue. */
  isRedirected(code: number): boolean {
    // An eviction must stay ahead of the opening that it makes room for.
    const isForOpening = code === Op.openSession || code === Op.evictSession;
    return changesCatalog(code) || (isForOpening && this.isShared);
  }

  /** Adds a write that is already encoded. `body` is its operation, which must be valid. */
  push(write: PendingWrite, body: Uint8Array, slow: boolean, alone: boolean): void {
    const code = body[0]!;
    let queue = this.of(write.database);
    if (changesCatalog(code)) {
      const names = (readParams(new ByteReader(body, 1)) as unknown[]).filter(isDatabaseName);
      this.#catalogChanges.set(write, names);
      queue = this.of(this.#options.databases?.().find(names[0] ?? MAIN)?.database.id ?? MAIN_ID);
    } else if (write.database === MAIN_ID && this.isRedirected(code)) queue = this.#openings;
    queue.batches.push(write, slow, alone, body);
    this.added(queue, write, code);
  }

  /** Registers a write that has entered a batch of `queue`. */
  added(queue: WriteQueue, write: PendingWrite, code: number): void {
    write.batches = queue.batches;
    if (runsSql(code)) queue.sqlOrder.queued();
    if (!queue.isScheduled) this.#scheduled.push(queue);
    queue.isScheduled = true;
    this.#options.wake();
  }

  /** Offers `target` the next batch of each queue. Returns false if it rejected one. */
  proposeRound(target: RoundTarget): boolean {
    for (let left = this.#scheduled.length; left > 0; left--) {
      const queue = this.#scheduled.shift()!;
      const batch = this.#next(queue, target);
      const isRejected = batch !== undefined && !target.propose(queue, batch);
      if (batch && !isRejected) this.#proposed(queue, batch);
      queue.isScheduled = !queue.isEmpty;
      if (queue.isScheduled) this.#scheduled.push(queue);
      else queue.sqlOrder.drained(target.lastIndex());
      if (isRejected) return false;
    }
    return true;
  }

  #next(queue: WriteQueue, { maxRounds, unsentBytes }: RoundTarget): Batch | undefined {
    const { batches, database, usage } = queue;
    if (this.#preloading !== queue) {
      if (this.#preloading !== null || this.#awaitsCatalog(batches.first()))
        return batches.nextRenewals();
      let maxWrites = Infinity;
      if (this.isShared && queue !== this.#openings) {
        const isLimited = this.#isLimited(database);
        const isContended = this.isContended(database);
        // The leader does not see the reads of its followers, so a limited database always leaves time for them.
        const yields = isLimited || isContended;
        if (yields && this.#isPaused(usage)) return batches.nextRenewals();
        const isInDebt = isLimited && isContended && usage.debtUntil > this.#options.clock.now();
        const rounds = (maxRounds - RESERVED_ROUNDS) / (isLimited && isContended ? 2 : 1);
        const maxEntries = usage.isExpensive || isInDebt ? 1 : rounds;
        if (yields && this.#unapplied(queue) >= maxEntries) return undefined;
        const limit = isContended ? LIMITED_WRITES.contended : LIMITED_WRITES.alone;
        maxWrites = isInDebt ? 1 : Math.min(usage.maxWrites, isLimited ? limit : Infinity);
      }
      batches.limitFirst(maxWrites);
    }
    const batch = batches.nextToPropose(this.#options.preloads?.(), unsentBytes);
    if (batches.isPreloading) this.#preloading = queue;
    return batch;
  }

  /** Whether the batch changes the catalog, and an earlier change that concerns the same name is still queued. */
  #awaitsCatalog(batch: Batch | undefined): boolean {
    const own = batch && this.#catalogChanges.get(batch.writes[0]!);
    if (own === undefined) return false;
    for (const [write, names] of this.#catalogChanges) {
      if (names === own) break;
      if (write.done && names.some((name) => own.includes(name))) return true;
    }
    return false;
  }

  #isLimited(database: DatabaseId): boolean {
    return this.#options.databases!().get(database)?.database.limits.writeSteps !== undefined;
  }

  #isPaused({ paidAt }: Usage): boolean {
    const now = this.#options.clock.now();
    if (paidAt <= now) return false;
    const needsTimer = this.#wakeAt <= now || paidAt < this.#wakeAt;
    if (needsTimer && this.#options.wakeAfter?.(Math.ceil(paidAt - now) + 1)) this.#wakeAt = paidAt;
    return true;
  }

  #unapplied(queue: WriteQueue): number {
    return queue.inFlight + Number(queue === this.#applying);
  }

  /** Whether an entry of this queue is on its way to the state machine. */
  isAdvancing(queue: WriteQueue): boolean {
    return !queue.isEmpty || this.#unapplied(queue) > 0;
  }

  #proposed(queue: WriteQueue, { writes, preload }: Batch): void {
    const write = writes[0]!;
    queue.inFlight++;
    if (preload !== null) this.#preloading = null;
    this.#catalogChanges.delete(write);
    const isOfLeader = !write.outlivesLeader && write.origin === 0;
    if (!isOfLeader && queue !== this.#openings) this.active(queue.database);
  }

  /** Records that a client uses a database, so that heavy databases leave time for it. */
  active(database: DatabaseId): void {
    if (this.isShared) this.#share.active(database, this.#options.clock.now());
  }

  /** Whether a light database other than this one is active. */
  isContended(database: DatabaseId): boolean {
    return this.#share.isContended(database, this.#options.clock.now());
  }

  applying(queue: WriteQueue, writes: readonly PendingWrite[]): void {
    if (!this.isShared) return;
    this.#applying = queue;
    // A database does not pay for being forked.
    this.#applyingWrites = writes[0]!.database === queue.database ? writes.length : 0;
  }

  /** A write of the entry that is being applied did not run. */
  postponed(): void {
    this.#applyingWrites--;
  }

  /** The entry has been applied, in `ms`. */
  applied(ms: number): void {
    const queue = this.#applying;
    const writes = this.#applyingWrites;
    this.#applying = null;
    if (queue === null || queue === this.#openings || writes === 0) return;
    const { clock, databases } = this.#options;
    const { database, usage } = queue;
    const mayBeCold = databases!().get(database)?.wasCold === true;
    this.#share.charge(database, usage, { writes, ms, mayBeCold }, clock.now());
    if ((writes > 1 || !queue.isEmpty) && this.#isLimited(database) && this.isContended(database))
      usage.paidAt = Math.max(usage.paidAt, clock.now() + GAP_MS);
  }

  /** Removes and returns all writes, on a node that does not lead. */
  drain(): PendingWrite[] {
    const writes: PendingWrite[] = [];
    while (!this.isEmpty) {
      const queue = this.#scheduled.shift()!;
      queue.isScheduled = false;
      queue.sqlOrder.drained(0);
      queue.batches.drainInto(writes);
    }
    this.#preloading = null;
    if (this.#catalogChanges.size > 0) this.#catalogChanges.clear();
    return writes;
  }

  /** Drops the queues of idle databases. Open transactions need the `SqlOrder` of theirs. */
  sweep(now: number, gate: { has(database: DatabaseId): boolean } | null): void {
    if (now - this.#sweptAt < SWEEP_MS) return;
    this.#sweptAt = now;
    for (const write of this.#catalogChanges.keys())
      if (!write.done) this.#catalogChanges.delete(write);
    for (const [database, queue] of this.#named) {
      const isBusy = queue.pending > 0 || this.isAdvancing(queue) || gate?.has(database);
      if (!queue.wasUsed && !isBusy) {
        this.#named.delete(database);
        this.#sweptIndex = Math.max(this.#sweptIndex, queue.sqlOrder.lastIndex);
      }
      queue.wasUsed = false;
    }
  }
}
