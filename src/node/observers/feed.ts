/**
 * What an observer is fed with: entries, or a snapshot when it is too slow for the log; how many bytes of entries are
 * kept for other observers. It is read from a running node without holding anything up. Entries that were stripped for
 * one observer are kept for a moment for the others.
 */
import type { FrozenState, StateMachine } from '../../state-machine/contract.ts';
import { OBSERVED_SECTIONS } from '../../state-machine/modules.ts';
import type { Entry, LogIndex, Term } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import { executedEntry } from '../../wire/executed-entry.ts';
import type { NodeInside } from '../inside.ts';
import { engineOf } from '../members/engine-name.ts';
import { nodeLag } from '../peers/node-lag.ts';
import { idText } from '../reports/id-text.ts';
import type { FeedSource } from './feed-contract.ts';

/** Bytes of stripped entries that are kept for other observers. */
const MAX_KEPT_BYTES = 4 * 1024 * 1024;

/** The feed of one node. */
export class NodeFeed implements FeedSource {
  readonly engine: string;
  readonly #node: NodeInside;
  /** Stripped entries, oldest first. */
  readonly #kept = new Map<LogIndex, Entry>();
  #keptBytes = 0;
  #machine: StateMachine | null = null;
  #generation = 0;

  constructor(node: NodeInside) {
    this.#node = node;
    this.engine = engineOf(node.options.engine);
  }

  get level(): number {
    return this.#state.level;
  }

  history(): string {
    return this.#node.pristine ? '' : idText(this.#node.identity.cluster);
  }

  applied(): { readonly index: LogIndex; readonly term: Term } {
    return this.#state.applied;
  }

  lagMs(): number | null {
    return nodeLag(this.#node);
  }

  databaseHash(): string {
    return this.#state.databaseHash();
  }

  get generation(): number {
    return this.#state && this.#generation;
  }

  /** The state machine of now; a snapshot that came in replaces it. */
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
    const kept = this.#kept.get(index);
    if (kept !== undefined && kept.term === term) return kept;
    const [entry] = this.#node.replica.raft.entries(index, index, Number.POSITIVE_INFINITY);
    const { skipped } = this.#state;
    const stripped = executedEntry(entry!, (ordinal) => skipped!.isSkipped(index, ordinal));
    this.#keep(stripped, kept);
    return stripped;
  }

  #keep(entry: Entry, replaced: Entry | undefined): void {
    if (replaced !== undefined) this.#drop(replaced);
    this.#kept.set(entry.index, entry);
    this.#keptBytes += entry.bytes.length;
    for (const oldest of this.#kept.values()) {
      if (this.#keptBytes <= MAX_KEPT_BYTES) return;
      this.#drop(oldest);
    }
  }

  #drop(entry: Entry): void {
    this.#kept.delete(entry.index);
    this.#keptBytes -= entry.bytes.length;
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
