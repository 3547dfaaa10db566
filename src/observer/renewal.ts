/**
 * Renews the state of an observer by a snapshot when entries do not do, because they are gone or led astray. It knows
 * what the next request asks for, on top of which checkpoint, and what comes in for it.
 */
import { engineOf } from '../node/members/engine-name.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { malformed } from '../wire/bytes.ts';
import { QuorliteError } from '../wire/error.ts';
import type { FeedPage, FeedSection, FeedSnapshot, ObserveRequest } from '../wire/observe.ts';
import type { ObserverOptions } from './contract.ts';
import type { Keeper } from './observer-storage.ts';
import { baseOf, hashesOf } from './snapshot-base.ts';
import { type SnapshotBase, SnapshotIntake } from './snapshot-intake.ts';

/** What the observer is told. */
export interface RenewalEvents {
  /** There may be room for more of the snapshot. */
  taken(): void;
  /** The snapshot is the newest checkpoint now, or why it is not. */
  ended(snapshot: FeedSnapshot, error: QuorliteError | null): void;
}

/** See the file's comment. */
export class Renewal {
  readonly #options: ObserverOptions;
  readonly #keeper: Keeper;
  readonly #events: RenewalEvents;
  #wants: 'entries' | 'snapshot' | 'whole' = 'entries';
  #isAsking = false;
  /** What the running request's snapshot goes on top of; null when it comes whole. */
  #base: SnapshotBase | null = null;
  #intake: SnapshotIntake | null = null;

  constructor(options: ObserverOptions, keeper: Keeper, events: RenewalEvents) {
    this.#options = options;
    this.#keeper = keeper;
    this.#events = events;
  }

  /** The next request is prepared: what the running one still brings does not count. */
  get isAsking(): boolean {
    return this.#isAsking;
  }

  /** Nothing that is here may be gone on with. */
  get isWhole(): boolean {
    return this.#wants === 'whole';
  }

  /** The snapshot that comes in, null when none does. */
  get coming(): FeedSnapshot | null {
    return this.#intake?.snapshot ?? null;
  }

  /** Whether more of it may come. */
  get hasRoom(): boolean {
    return this.#intake?.hasRoom === true;
  }

  /** What the request that is sent now says of it. `isWhole`: no entry is half applied. */
  request(machine: StateMachine, isWhole: boolean): Pick<ObserveRequest, 'snapshot' | 'hashes'> {
    const { index } = machine.applied;
    this.#base = null;
    this.#isAsking = false;
    let hashes: Uint8Array = new Uint8Array(0);
    if (this.#wants === 'snapshot' && isWhole && index > 0 && index === this.#keeper.index) {
      hashes = hashesOf(machine);
      if (hashes.length > 0) this.#base = baseOf(machine);
    }
    return { snapshot: this.#wants !== 'entries', hashes };
  }

  /** The next request is for pages, on top of a checkpoint of `machine`; `ready` when it can be sent. */
  ask(machine: StateMachine, ready: () => void): void {
    if (this.#wants === 'entries') this.#wants = 'snapshot';
    this.#isAsking = true;
    this.#keeper.take(machine, (error) => {
      if (error !== null) this.#wants = 'whole';
      ready();
    });
  }

  /** The next request is for everything. */
  askForAll(): void {
    this.#wants = 'whole';
    this.fail(new QuorliteError('CLUSTER_MISMATCH', 'resynchronizing from another cluster'));
  }

  /** The feeder is lost: whoever comes next is asked anew. */
  lost(error: QuorliteError): void {
    this.#isAsking = false;
    this.fail(error);
  }

  begin(snapshot: FeedSnapshot): void {
    if (this.#intake !== null) throw malformed('a second snapshot');
    const { engine, platform, storage, logger } = this.#options;
    if (snapshot.engine !== engineOf(engine)) {
      throw new QuorliteError(
        'ENGINE_MISMATCH',
        `the snapshot was written by engine ${snapshot.engine}`,
      );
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

  /** Ends the snapshot that comes in, if one does. */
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
