/**
 * The observer feed of a running node: stripped log entries, or a snapshot for an observer that
 * lags too far. Reading it never blocks the node. Recently stripped entries are cached for other
 * observers.
 */
import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { FrozenState, StateMachine } from '../../state-machine/contract.ts';
import { OBSERVED_SECTIONS } from '../../state-machine/modules/dispatch.ts';
import { QuorliteError } from '../../util/error.ts';
import type { Entry, LogIndex, Term } from '../../wire/entry.ts';
import { executedEntry } from '../../wire/observer-entry.ts';
import type { NodeInside } from '../inside.ts';
import { formatId } from '../reports/format-id.ts';
import type { FeedSource } from './feed-contract.ts';

const MAX_CACHE_BYTES = 4 * 1024 * 1024;

export class NodeFeed implements FeedSource {
  readonly #node: NodeInside;
  /** Stripped entries, oldest first. */
  readonly #cache = new Map<LogIndex, Entry>();
  #cacheBytes = 0;
  #machine: StateMachine | null = null;
  #generation = 0;

  constructor(node: NodeInside) {
    this.#node = node;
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

  exceedsPinLimit(): boolean {
    const { pageBytes = 0, pages = 0 } = this.#state.stats();
    return pageBytes - pages * PAGE_SIZE > this.#node.options.limits.maxPinBytes;
  }

  get generation(): number {
    return this.#state && this.#generation;
  }

  /** The current state machine. Installing a snapshot replaces it. */
  get #state(): StateMachine {
    const { stateMachine } = this.#node.replica;
    if (stateMachine !== this.#machine) {
      this.#machine = stateMachine;
      this.#generation++;
    }
    return stateMachine;
  }

  termAt(index: LogIndex): Term | null {
    const { applied } = this.#state;
    if (index === applied.index) return applied.term;
    return index > applied.index ? null : this.#node.replica.raft.termAt(index);
  }

  entriesBehind(index: LogIndex, maxBytes: number): readonly Entry[] | null {
    return this.entriesAfter(index, maxBytes);
  }

  entriesAfter(index: LogIndex, maxBytes: number): readonly Entry[] | null {
    const { applied, skipped } = this.#state;
    const { raft } = this.#node.replica;
    if (index >= applied.index) return [];
    if (skipped === undefined || index < skipped.since || index + 1 < raft.firstIndex) return null;
    const entries: Entry[] = [];
    let bytes = 0;
    for (let at = index + 1; at <= applied.index; at++) {
      const entry = this.#stripped(at);
      bytes += entry.bytes.length;
      if (bytes > maxBytes && entries.length > 0) break;
      entries.push(entry);
    }
    return entries;
  }

  #stripped(index: LogIndex): Entry {
    const term = this.#node.replica.raft.termAt(index);
    const cached = this.#cache.get(index);
    if (cached !== undefined && cached.term === term) return cached;
    const [entry] = this.#node.replica.raft.entries(index, index, Number.POSITIVE_INFINITY);
    const { skipped } = this.#state;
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

  get isWhole(): boolean {
    return !this.#node.replica.applying;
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
    return this.#node.watchers.watch(run);
  }
}
