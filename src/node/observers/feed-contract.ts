/** The interface through which a node replicates to observers. */
import type { FrozenState } from '../../state-machine/contract.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { Entry, LogIndex, Term } from '../../wire/entry.ts';
import type { ConnectedObserver } from './known-observers.ts';

/**
 * Provides the applied entries and snapshots of one database, both stripped of data that observers do not receive. Once
 * the database is deleted, reading its state throws `NOT_FOUND`.
 */
export interface FeedSource {
  readonly database: DatabaseId;
  /** The engine in force: name, version and hash, joined by `/`. Another engine would produce different pages. */
  readonly engine: string;
  /** The engine with which the log starts. */
  readonly firstEngine: string;
  /** The current feature level. */
  readonly level: number;
  /** The cluster id as clients see it; '' before bootstrap. */
  history(): string;
  applied(): { readonly index: LogIndex; readonly term: Term };
  /** Upper bound of this node's lag behind the leader; null if unknown. */
  lagMs(): number | null;
  /** The database hash as of `applied`. */
  databaseHash(): string;
  /** The size of the database's pages. */
  databaseBytes(): number;
  /** Whether a result of `freeze` retains more old pages than `limits.maxPinBytes` allows. */
  exceedsPinLimit(state: FrozenState): boolean;
  /** Term of the applied entry at `index`; null if it was compacted. */
  termAt(index: LogIndex): Term | null;
  /**
   * Applied entries after `index`, up to `maxBytes` but at least one if any exist; null if they
   * were compacted or cannot be replayed. Gaps take the place of other databases' entries.
   */
  entriesAfter(index: LogIndex, maxBytes: number): readonly Entry[] | null;
  /** Whether the state can be frozen now, because no entry is partly applied. */
  readonly isWhole: boolean;
  /** Whether a snapshot must wait, because the database's indexes are not checked yet. */
  readonly awaitsIndexCheck?: boolean;
  /**
   * Pages, settings and table change marks as of `applied`, without sessions or idempotency keys.
   * Throws `NOT_READY`.
   */
  freeze(): FrozenState;
  /** Calls `run` when the database changes, possibly before `applied` does. Returns a function that stops it. */
  watch(run: () => void): () => void;
  /** Registers an observer for the reports of compactions. Returns the function to call when it disconnects. */
  register?(observer: ConnectedObserver): () => void;
  /** Increases when a snapshot replaces the state, which invalidates frozen states. */
  readonly generation: number;
}
