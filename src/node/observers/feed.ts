/**
 * The observer feeds of a running node: the stripped log entries of one database, or a snapshot for an observer that
 * lags too far. Reading them never blocks the node. Recently stripped entries are cached for other
 * observers.
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { ClusterMachine, FrozenState, StateMachine } from '../../state-machine/contract.ts';
import { OBSERVED_SECTIONS } from '../../state-machine/modules/dispatch.ts';
import { QuorliteError } from '../../util/error.ts';
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';
import type { Entry, LogIndex, Term } from '../../wire/entry.ts';
import { executedEntry, gapEntry } from '../../wire/observer-entry.ts';
import { WatchersByDatabase } from '../database-watchers.ts';
import { machineOf } from '../in-database.ts';
import type { Node } from '../node.ts';
import { formatId } from '../reports/format-id.ts';
import type { FeedSource } from './feed-contract.ts';
import type { ConnectedObserver } from './known-observers.ts';

const MAX_CACHE_BYTES = 4 * 1024 * 1024;

export function openFeeds(node: Node): NodeFeeds {
  return new NodeFeeds(node);
}

/** What the feeds of all databases share. */
export class NodeFeeds {
  readonly #node: Node;
  /** Stripped entries, oldest first. Each belongs to one database, and only its feeds ask for it. */
  readonly #cache = new Map<LogIndex, Entry>();
  #cacheBytes = 0;
  /** Weak, because no observer may be left to notice that a snapshot has replaced one. */
  readonly #machines = new WeakSet<ClusterMachine>();
  #generation = 0;
  /** Unlike with `databaseWatchers`, the entries of other databases do not wake the feeds of `main`, and an engine switch wakes all. */
  readonly #watchers: WatchersByDatabase = new WatchersByDatabase(() =>
    this.#node.watchers.watch(() => {
      if (!this.main.databases.hasPageTables) this.#watchers.notify(MAIN_ID);
    }),
  );

  constructor(node: Node) {
    this.#node = node;
  }

  of(database: DatabaseId): FeedSource {
    return new NodeFeed(this.#node, this, database);
  }

  get generation(): number {
    return this.main && this.#generation;
  }

  /** The current view of `main`. Installing a snapshot replaces it. */
  get main(): StateMachine {
    const { stateMachine } = this.#node.replica;
    if (!this.#machines.has(stateMachine)) {
      this.#machines.add(stateMachine);
      this.#generation++;
      stateMachine.databases.entries.listener = (database) => this.#watchers.notify(database);
      this.#watchers.notifyAll();
    }
    return stateMachine.main;
  }

  watch(database: DatabaseId, run: () => void): () => void {
    return this.#watchers.add(database, run);
  }

  stripped(index: LogIndex): Entry {
    const term = this.#node.replica.raft.termAt(index);
    const cached = this.#cache.get(index);
    if (cached !== undefined && cached.term === term) return cached;
    const [entry] = this.#node.replica.raft.entries(index, index, Number.POSITIVE_INFINITY);
    const { skipped } = this.main;
    const stripped = executedEntry(entry!, (ordinal) => skipped!.isSkipped(index, ordinal));
    this.#addToCache(stripped, cached);
    return stripped;
  }

  #addToCache(entry: Entry, replaced: Entry | undefined): void {
    if (replaced !== undefined) this.#drop(replaced);
    this.#cache.set(entry.index, entry);
    this.#cacheBytes += entry.bytes.length;
    for (const oldest of this.#cache.values()) {
      if (this.#cacheBytes <= MAX_CACHE_BYTES) return;
      this.#drop(oldest);
    }
  }

  #drop(entry: Entry): void {
    this.#cache.delete(entry.index);
    this.#cacheBytes -= entry.bytes.length;
  }
}

class NodeFeed implements FeedSource {
  readonly database: DatabaseId;
  readonly #node: Node;
  readonly #feeds: NodeFeeds;

  constructor(node: Node, feeds: NodeFeeds, database: DatabaseId) {
    this.#node = node;
    this.#feeds = feeds;
    this.database = database;
  }

  register(observer: ConnectedObserver): () => void {
    return this.#node.observers.add(this.database, observer);
  }

  get engine(): string {
    return this.#state.engineName;
  }

  get firstEngine(): string {
    return this.#node.identity.engine!;
  }

  get level(): number {
    return this.#state.level;
  }

  history(): string {
    return this.#node.pristine ? '' : formatId(this.#node.identity.cluster);
  }

  applied(): { readonly index: LogIndex; readonly term: Term } {
    return this.#state.applied;
  }

  lagMs(): number | null {
    return this.#node.lagMs();
  }

  databaseHash(): string {
    return this.#state.databaseHash();
  }

  databaseBytes(): number {
    const { pages = 0 } = this.#state.stats();
    return pages * PAGE_SIZE;
  }

  exceedsPinLimit(state: FrozenState): boolean {
    return state.exceeds(this.#node.options.limits.maxPinBytes);
  }

  get generation(): number {
    return this.#feeds.generation;
  }

  get #state(): StateMachine {
    return machineOf(this.#feeds.main, this.database);
  }

  termAt(index: LogIndex): Term | null {
    const { applied } = this.#state;
    if (index === applied.index) return applied.term;
    return index > applied.index ? null : this.#node.replica.raft.termAt(index);
  }

  entriesAfter(index: LogIndex, maxBytes: number): readonly Entry[] | null {
    const { applied, skipped, databases, wall, elapsed } = this.#state;
    const { raft } = this.#node.replica;
    const entries: Entry[] = [];
    let bytes = 0;
    for (let after = index; after < applied.index;) {
      const next = databases.entries.next(this.database, after);
      if (next === null) return null;
      if (next > applied.index) {
        entries.push(gapEntry({ after, ...applied, wall, elapsed }));
        break;
      }
      if (skipped === undefined || next <= skipped.since || next < raft.firstIndex) return null;
      const entry = this.#feeds.stripped(next);
      bytes += entry.bytes.length;
      if (bytes > maxBytes && entries.length > 0) break;
      if (next > after + 1) {
        const term = raft.termAt(next - 1)!;
        const gap = gapEntry({ after, index: next - 1, term, wall: 0, elapsed: 0 });
        bytes += gap.bytes.length;
        entries.push(gap);
      }
      entries.push(entry);
      after = next;
    }
    return entries;
  }

  get isWhole(): boolean {
    return !this.#node.replica.applying;
  }

  get awaitsIndexCheck(): boolean {
    return this.#state.awaitsIndexCheck;
  }

  freeze(): FrozenState {
    const state = this.#state;
    const { replica, failure } = this.#node;
    if (state.freeze === undefined || failure !== null || replica.stopped || replica.installing) {
      throw new QuorliteError('NOT_READY', 'this node cannot send a snapshot right now');
    }
    return state.freeze(OBSERVED_SECTIONS);
  }

  watch(run: () => void): () => void {
    return this.#feeds.watch(this.database, run);
  }
}
