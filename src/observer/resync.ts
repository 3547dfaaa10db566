/**
 * Resynchronizes an observer from a snapshot, when entries are compacted or its database has
 * diverged. It tracks the kind of the next request, its base checkpoint, and the incoming snapshot.
 * The parts that have arrived are kept until a snapshot is installed, so a transfer resumes.
 */

import { HASH_BYTES } from '../../wasm/page-store/hashes.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { findEngine, missingEngine } from '../state-machine/database/engines.ts';
import { OBSERVED_SECTIONS } from '../state-machine/modules/dispatch.ts';
import { must } from '../util/assert.ts';
import { QuorliteError } from '../util/error.ts';
import { malformed } from '../wire/bytes.ts';
import {
  type FeedPage,
  type FeedSection,
  type FeedSnapshot,
  type ObserveRequest,
  sectionBit,
} from '../wire/stream/observe.ts';
import type { ObserverOptions } from './contract.ts';
import { HASHES_BYTES_MAX } from './limits.ts';
import type { ObserverStore } from './observer-store.ts';
import { type SnapshotBase, SnapshotIntake } from './snapshot-intake.ts';
import { StagedPages } from './staged-pages.ts';

/** More than the fields of a request besides its hashes. */
const REQUEST_BYTES = 1024;

export interface ResyncEvents {
  /** A slice of the checkpoint was written. */
  progressed(): void;
  /** The snapshot is now the newest checkpoint, unless `error` is set. */
  ended(snapshot: FeedSnapshot, error: QuorliteError | null): void;
}

export class Resync {
  readonly #options: ObserverOptions;
  readonly #store: ObserverStore;
  readonly #events: ResyncEvents;
  #wants: 'entries' | 'snapshot' | 'whole' = 'entries';
  #isAsking = false;
  /** The base of an incremental snapshot; null for a full one. */
  #base: SnapshotBase | null = null;
  #intake: SnapshotIntake | null = null;
  /** The intake whose feed was lost. */
  #interrupted: SnapshotIntake | null = null;
  readonly #staged: StagedPages;
  readonly #sections = new Map<string, FeedSection>();

  constructor(options: ObserverOptions, store: ObserverStore, events: ResyncEvents) {
    this.#options = options;
    this.#store = store;
    this.#events = events;
    this.#staged = new StagedPages(options.storage.folder, options.seed);
    if (options.seed !== undefined) this.#wants = 'snapshot';
  }

  /** A new request is being prepared, so frames of the current feed are ignored. */
  get isAsking(): boolean {
    return this.#isAsking;
  }

  /** The local data is unusable, and a full snapshot is needed. */
  get needsFullSnapshot(): boolean {
    return this.#wants === 'whole';
  }

  get incoming(): FeedSnapshot | null {
    return this.#intake?.snapshot ?? null;
  }

  /** The share of the needed snapshot that has arrived; null if none is needed. */
  get progress(): number | null {
    return this.#wants === 'entries' ? null : ((this.#intake ?? this.#interrupted)?.progress ?? 0);
  }

  /**
   * What the next feed must send, in a request of at most `maxBytes`. `isBetweenEntries`: no entry
   * is partly applied.
   */
  request(
    machine: StateMachine,
    isBetweenEntries: boolean,
    maxBytes: number,
  ): Pick<ObserveRequest, 'index' | 'term' | 'snapshot' | 'hashes'> {
    this.interrupt();
    const { index, term } = this.incoming ?? machine.applied;
    const none = new Uint8Array(0);
    if (this.#wants === 'entries' || this.#intake !== null)
      return { index, term, snapshot: false, hashes: none };
    const most = Math.min(HASHES_BYTES_MAX, maxBytes - REQUEST_BYTES);
    const isStored = isBetweenEntries && index > 0 && index === this.#store.index;
    const hashes = this.#wants === 'snapshot' && isStored ? hashesOf(machine, most) : none;
    this.#base = hashes.length > 0 ? baseOf(machine) : null;
    return {
      index: this.#interrupted?.snapshot.index ?? 0,
      term: [...this.#sections.keys()].reduce((bits, name) => bits | sectionBit(name), 0),
      snapshot: true,
      hashes: this.#staged.offer(hashes, most),
    };
  }

  /**
   * Prepares a request for an incremental snapshot by checkpointing `machine`, then calls `ready`.
   */
  ask(machine: StateMachine, ready: () => void): void {
    if (this.#wants === 'entries') this.#wants = 'snapshot';
    this.#isAsking = true;
    this.#store.take(machine, (error) => {
      if (error !== null) this.#wants = 'whole';
      ready();
    });
  }

  requireFullSnapshot(): void {
    this.#wants = 'whole';
    this.fail(new QuorliteError('CLUSTER_MISMATCH', 'resynchronizing from another cluster'));
  }

  /** The feed has ended. A complete snapshot is still installed. */
  interrupt(): void {
    this.#isAsking = false;
    if (this.#intake === null || this.#intake.isComplete) return;
    this.#interrupted = this.#intake;
    this.#intake = null;
  }

  /** `applied` is the observer's index. */
  begin(snapshot: FeedSnapshot, applied: number): void {
    if (this.#intake !== null) throw malformed('a second snapshot');
    const { engine, platform, storage, logger } = this.#options;
    // Without the engine, every later write would need another snapshot.
    if (findEngine(this.#options, snapshot.engine) === undefined) {
      throw missingEngine('the cluster', snapshot.engine, this.#options);
    }
    const { index, pages } = snapshot;
    if (this.#wants === 'snapshot' && index < applied)
      throw new QuorliteError('NOT_READY', 'the source node lags behind this observer');
    if (index !== this.#interrupted?.snapshot.index) this.#sections.clear();
    logger.info('receiving snapshot', { index, pages: pages.length, of: snapshot.pageCount });
    this.#intake = new SnapshotIntake({
      snapshot,
      base: this.#base,
      staged: this.#staged,
      sections: this.#sections,
      snapshots: storage.snapshots,
      hash: engine.pageHash,
      soon: (run) => {
        this.#events.progressed();
        platform.timers.soon(run);
      },
      done: (error) => this.#done(snapshot, error),
    });
    this.#intake.begin();
  }

  section(section: FeedSection): void {
    this.#receiving.section(section);
  }

  pages(pages: readonly FeedPage[]): void {
    this.#receiving.pages(pages);
  }

  /** Discards what has arrived. */
  fail(error: QuorliteError): void {
    this.interrupt();
    this.#intake?.fail(error);
    this.#discard();
  }

  #discard(): void {
    this.#interrupted = null;
    this.#staged.clear();
    this.#sections.clear();
  }

  get #receiving(): SnapshotIntake {
    if (this.#intake === null) throw malformed('snapshot part without a snapshot');
    return this.#intake;
  }

  #done(snapshot: FeedSnapshot, error: QuorliteError | null): void {
    this.#intake = null;
    this.#discard();
    if (error === null) this.#wants = 'entries';
    else if (error.code === 'CORRUPT') this.#wants = 'whole';
    this.#events.ended(snapshot, error);
  }
}

/** Collects the state's keys, so that those missing from a snapshot can be deleted. */
function baseOf(machine: StateMachine): SnapshotBase {
  const state = must(machine.freeze, 'the state can be frozen').call(machine, OBSERVED_SECTIONS);
  try {
    const keys = new Map<string, readonly Uint8Array[]>();
    for (const { section, entries } of state.sections) {
      keys.set(
        section,
        [...entries()].map(([key]) => key),
      );
    }
    return { index: state.meta.index, keys };
  } finally {
    state.release();
  }
}

/** The page hashes for a snapshot request; empty if the database is too large. */
function hashesOf(machine: StateMachine, maxBytes: number): Uint8Array {
  const state = must(machine.freeze, 'the state can be frozen').call(machine, []);
  try {
    const { pageCount } = state.meta;
    if (pageCount * HASH_BYTES > maxBytes) return new Uint8Array(0);
    const bytes = new Uint8Array(pageCount * HASH_BYTES);
    const view = new DataView(bytes.buffer);
    for (let page = 1; page <= pageCount; page++) {
      const { lo, hi } = state.pageHash(page);
      view.setInt32((page - 1) * HASH_BYTES, lo, true);
      view.setInt32((page - 1) * HASH_BYTES + 4, hi, true);
    }
    return bytes;
  } finally {
    state.release();
  }
}
