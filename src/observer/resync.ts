/**
 * Resynchronizes an observer from a snapshot, when entries are compacted or its database has
 * diverged. It tracks the kind of the next request, its base checkpoint, and the incoming snapshot.
 */

import type { StateMachine } from '../state-machine/contract.ts';
import { findEngine, missingEngine } from '../state-machine/engines.ts';
import { OBSERVED_SECTIONS } from '../state-machine/modules.ts';
import { must } from '../wire/assert.ts';
import { malformed } from '../wire/bytes.ts';
import { QuorliteError } from '../wire/error.ts';
import type { FeedPage, FeedSection, FeedSnapshot, ObserveRequest } from '../wire/observe.ts';
import type { ObserverOptions } from './contract.ts';
import { HASHES_BYTES_MAX } from './limits.ts';
import type { ObserverStore } from './observer-store.ts';
import { type SnapshotBase, SnapshotIntake } from './snapshot-intake.ts';

const HASH_BYTES = 8;

export interface ResyncEvents {
  /** Buffered pages were written, so there may be capacity for more. */
  taken(): void;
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

  constructor(options: ObserverOptions, store: ObserverStore, events: ResyncEvents) {
    this.#options = options;
    this.#store = store;
    this.#events = events;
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

  get hasCapacity(): boolean {
    return this.#intake?.hasCapacity === true;
  }

  /** The snapshot fields of the next request. `isBetweenEntries`: no entry is partly applied. */
  request(
    machine: StateMachine,
    isBetweenEntries: boolean,
  ): Pick<ObserveRequest, 'snapshot' | 'hashes'> {
    const { index } = machine.applied;
    this.#base = null;
    this.#isAsking = false;
    let hashes: Uint8Array = new Uint8Array(0);
    if (
      this.#wants === 'snapshot' &&
      isBetweenEntries &&
      index > 0 &&
      index === this.#store.index
    ) {
      hashes = hashesOf(machine);
      if (hashes.length > 0) this.#base = baseOf(machine);
    }
    return { snapshot: this.#wants !== 'entries', hashes };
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

  /** Aborts the transfer after the feeder was lost. The next feeder gets a new request. */
  lost(error: QuorliteError): void {
    this.#isAsking = false;
    this.fail(error);
  }

  begin(snapshot: FeedSnapshot): void {
    if (this.#intake !== null) throw malformed('a second snapshot');
    const { engine, platform, storage, logger } = this.#options;
    // Without the engine, every later write would need another snapshot.
    if (findEngine(this.#options, snapshot.engine) === undefined) {
      throw missingEngine('the cluster', snapshot.engine, this.#options);
    }
    const { index, pages } = snapshot;
    logger.info('receiving snapshot', { index, pages: pages.length, of: snapshot.pageCount });
    this.#intake = new SnapshotIntake({
      snapshot,
      base: this.#base,
      snapshots: storage.snapshots,
      hash: engine.pageHash,
      soon: (run) => platform.timers.soon(run),
      taken: () => this.#events.taken(),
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

  fail(error: QuorliteError): void {
    this.#intake?.fail(error);
  }

  get #receiving(): SnapshotIntake {
    if (this.#intake === null) throw malformed('snapshot part without a snapshot');
    return this.#intake;
  }

  #done(snapshot: FeedSnapshot, error: QuorliteError | null): void {
    this.#intake = null;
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
function hashesOf(machine: StateMachine): Uint8Array {
  const state = must(machine.freeze, 'the state can be frozen').call(machine, []);
  try {
    const { pageCount } = state.meta;
    if (pageCount * HASH_BYTES > HASHES_BYTES_MAX) return new Uint8Array(0);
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
