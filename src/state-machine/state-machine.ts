/**
 * The replicated state machine. Applying a log entry has four steps, in `#applyEntry`:
 *
 * 1. Advance the replicated clock, and expire sessions and idempotency keys.
 * 2. Admit the commands: separate new ones from retries (`admission.ts`).
 * 3. Run the new commands in one SQLite transaction (`database/database.ts`), or apply a commit of pages (`pages/commits.ts`).
 * 4. Retain the outcomes for retries, and put changed settings in force.
 *
 * Steps 1, 2 and 4 change the `ClusterState`, and step 3 the `DatabaseState` of the entry's database. A checkpoint has
 * the pages of all databases, and one section per `StateModule`. Callers use it through `database-view.ts`.
 */

import type { Engine } from '../../wasm/engine.ts';
import { PAGE_SIZE, type PageStore, type Pin } from '../../wasm/page-store.ts';
import type { CheckpointCut } from '../storage/contract.ts';
import { assert } from '../util/assert.ts';
import { type DatabaseId, MAIN_ID } from '../wire/databases.ts';
import { decodeEngineChange } from '../wire/engine-change.ts';
import { type Entry, EntryKind, entryPayload, type LogIndex, type Term } from '../wire/entry.ts';
import { decodeLevelChange } from '../wire/feature-level.ts';
import type { Membership } from '../wire/membership.ts';
import { changesCatalog } from '../wire/modules/databases.ts';
import * as Since from '../wire/since.ts';
import { absenceOf } from './catalog/availability.ts';
import { Catalog } from './catalog/catalog.ts';
import { exceededLimits } from './catalog/exceeded-limits.ts';
import { OpenDatabases } from './catalog/open-databases.ts';
import { Checkpoints, freezeState } from './checkpoint.ts';
import { ClusterState } from './cluster-state.ts';
import type {
  FrozenState,
  OutcomeListener,
  StateMachine,
  StateMachineOptions,
} from './contract.ts';
import { engineOf, findEngine, missingEngine, needsEngine } from './database/engines.ts';
import { TrialThreads } from './database/trial-threads.ts';
import { type DatabaseState, openPageStore } from './database-state.ts';
import { DatabaseViews, type MachineCore } from './database-view.ts';
import { arrival, movedKeys } from './history/arrival.ts';
import { beginTimeline, pendingTimeline } from './modules/timelines.ts';
import { Admission, Verdict } from './sessions/admission.ts';
import { SkippedCommandLog } from './sessions/skipped-commands.ts';
import type { StateModule } from './state-module.ts';
import { erasures } from './steps/erasure/state.ts';
import { receive } from './steps/move/receive.ts';
import { runToCompletion, type Sliced, TimeSlicer } from './time-slicing.ts';

const NO_SEED = new Uint8Array(0);

/** Opens a state machine, empty or from a checkpoint of any engine. Throws `CORRUPT` for an inconsistent checkpoint. */
export function openStateMachine(options: StateMachineOptions): StateMachine {
  const store = openPageStore(options);
  try {
    return new DatabaseViews(new ReplicatedStateMachine(options, store)).get(MAIN_ID)!;
  } catch (error) {
    store.close();
    throw error;
  }
}

class ReplicatedStateMachine implements MachineCore {
  engine: Engine;
  engineName: string;
  lacksEngine = false;
  hasTenants = false;
  readonly options: MachineCore['options'];
  readonly cluster = new ClusterState();
  readonly store: PageStore;
  readonly catalog: Catalog;
  readonly open: OpenDatabases;
  readonly admission = new Admission(this.cluster);
  readonly checkpoints: Checkpoints;
  readonly slicer: TimeSlicer;
  readonly trialThreads: TrialThreads | undefined;
  readonly skipped: SkippedCommandLog;
  readonly databaseBytes = (id: DatabaseId): number =>
    (this.catalog.get(id)?.pageCount ?? 0) * PAGE_SIZE;
  readonly databaseHash = (id: DatabaseId): string => this.catalog.get(id)?.store.hash() ?? '';
  readonly exceededLimits: MachineCore['exceededLimits'] = (id, limits) =>
    exceededLimits(this, id, limits);
  index: LogIndex = 0;
  term: Term = 0;
  appliedAt = 0;
  erasureIndex: LogIndex = 0;
  failure: Error | null = null;
  /** The newest durable checkpoint. The log reaches back to the one before it. */
  #checkpointAt: LogIndex = 0;
  /** Callbacks of `betweenEntries`. */
  readonly #waiters: ((open: boolean) => void)[] = [];

  constructor(
    { checkpoint, ...options }: StateMachineOptions,
    store: ReturnType<typeof openPageStore>,
  ) {
    this.options = options;
    this.store = store;
    this.slicer = new TimeSlicer(options.scheduler ?? null);
    this.trialThreads = options.trialThreads && new TrialThreads(options.trialThreads);
    this.open = new OpenDatabases(options.maxOpenDatabases);
    this.engine = options.engine;
    this.engineName = engineOf(options.engine);
    this.catalog = new Catalog(this, store);
    if (checkpoint !== null) this.catalog.restore(checkpoint);
    for (const state of this.catalog.all()) {
      state.useSettings(0);
      this.catalog.changed(state);
      const erasedAt = state.modules?.recordsIfAny(erasures)?.get('') ?? 0;
      this.erasureIndex = Math.max(this.erasureIndex, erasedAt);
    }
    this.checkpoints = new Checkpoints(store, this.catalog.sections, options.pages?.images);
    this.skipped = new SkippedCommandLog(checkpoint?.meta.index ?? 0);
    if (checkpoint === null) return;
    const { index, term, wall, elapsed } = checkpoint.meta;
    this.setEngine(checkpoint.meta.engine);
    this.index = index;
    this.term = term;
    this.cluster.wall = wall;
    this.cluster.elapsed = elapsed;
    this.appliedAt = elapsed;
    this.checkpoints.restored(index);
  }

  apply(entry: Entry, listener: OutcomeListener | null, done: (error: Error | null) => void): void {
    this.slicer.run(this.#applyEntry(entry), (error) => {
      if (error === null) {
        this.index = entry.index;
        this.term = entry.term;
        this.appliedAt = this.cluster.elapsed;
        this.admission.deliver(listener);
      } else {
        // No client can cause this: the engine crashed twice, or there is a bug (rule C7).
        this.failure = error instanceof Error ? error : new Error(String(error));
      }
      if (this.#waiters.length > 0) this.#notifyWaiters(error === null);
      done(this.failure);
    });
  }

  *#applyEntry(entry: Entry): Sliced<void> {
    if (this.failure !== null) throw this.failure;
    const { index } = entry;
    assert(index === this.index + 1, () => `${index} is applied after ${this.index}`);
    const { admission, cluster, catalog } = this;
    admission.database = MAIN_ID;
    if (catalog.changedIds.length > 0) catalog.changedIds = [];
    if (entry.kind !== EntryKind.commands || this.lacksEngine) this.#reconfigure(entry);
    if (entry.kind !== EntryKind.commands || !admission.open(entry)) return;

    cluster.advance(admission.header.wall, admission.header.elapsed, index);

    const known = catalog.get(admission.database);
    const state = known?.isAbsent ? undefined : known;
    if (state !== undefined) admission.pause = state.isRestricted ? state : null;
    else admission.pause = { refusal: () => absenceOf(known?.record), isFinal: true };
    admission.protected = state?.record.protected ? state : undefined;
    admission.movedKeys = state?.modules?.recordsIfAny(movedKeys);
    admission.arrived = state?.modules?.recordsIfAny(arrival) && state;
    admission.admitAll(cluster.elapsed, state?.record, catalog.named.size + 1);
    if (admission.skips > 0) {
      this.skipped.note(index, admission.verdicts, admission.count, Verdict.denied);
    }

    if (state !== undefined) {
      state.isApplying = true;
      const timeline = pendingTimeline(state, entry, admission.header.seed);
      const schemaChanged = yield* state.run(admission, index);
      if (state.modules?.pause) yield* state.restore(admission, this.checkpoints);
      if (admission.calls > 0 && changesCatalog(entry.bytes[admission.starts[0]!]!)) {
        yield* receive(this, admission, index);
        for (const changed of yield* catalog.update(index)) this.#configure(changed, index);
      }
      if (admission.calls > 0 && state.modules?.recordsIfAny(erasures)?.get('') === index)
        yield* this.#erase(state, index);
      if (timeline !== null) beginTimeline(state, timeline);
      state.modules?.commit(cluster.wall);
      if (state.tables.schemaChangedAt === index && cluster.settings.level >= Since.boundedNames)
        state.tables.prune();
      if (schemaChanged) state.retireReaders();
      state.isApplying = false;
      // Until a second database is created, the catalog tracks nothing.
      if (catalog.main.store.hasTable) {
        catalog.entries.add(admission.database, index);
        catalog.changed(state);
      }
      if (state.hasOutgrownSettings) this.#configure(state, index);
    }

    cluster.shareResults(catalog.named.size + 1);
    admission.settle();
    // All databases would wait while a tenant's slow entry starts the thread.
    if (this.hasTenants) this.options.thread?.keepAlive?.();
    if (cluster.settings.next !== cluster.settings.current) this.#useSettings(index);
  }

  /** It includes the databases that were deleted below the feature level at which that drops their results. */
  *#erase(state: DatabaseState, index: LogIndex): Sliced<void> {
    const isErased = (id: DatabaseId): boolean => (this.catalog.get(id) ?? state) === state;
    yield* this.slicer.steps(this.cluster.eraseResults(isErased));
    // Schema changes below feature level 5 have left marks.
    state.tables.prune();
    this.erasureIndex = index;
  }

  /** Applies a `level` or `engine` entry, and refuses an entry whose engine this node lacks. */
  #reconfigure(entry: Entry): void {
    if (entry.kind === EntryKind.level) this.#raiseLevel(entry);
    else if (entry.kind === EntryKind.engine) {
      const { to, schemaAt } = decodeEngineChange(entryPayload(entry));
      if (this.catalog.all().every(({ tables }) => tables.schemaChangedAt <= schemaAt))
        this.setEngine(to);
    } else if (needsEngine(entry)) {
      throw missingEngine(`log entry ${entry.index}`, this.engineName, this.options);
    } else return;
    // Whether an engine switch takes effect depends on the schemas of all databases.
    for (const { record } of this.catalog.all())
      this.catalog.entries.interrupt(record.id, entry.index);
  }

  skipTo({ index, term, wall, elapsed }: Parameters<StateMachine['skipTo']>[0]): void {
    assert(!this.slicer.busy && index > this.index, 'entries are skipped between two entries');
    // A gap before another entry has no date.
    this.cluster.advance(wall || this.cluster.wall, elapsed, index);
    this.index = index;
    this.term = term;
    this.appliedAt = this.cluster.elapsed;
  }

  setEngine(name: string): void {
    if (name === this.engineName) return;
    const engine = findEngine(this.options, name);
    this.engineName = name;
    this.lacksEngine = engine === undefined;
    this.engine = engine ?? this.engine;
    for (const state of this.catalog.all()) state.setEngine(this.engine);
  }

  #raiseLevel(entry: Entry): void {
    const before = this.cluster.settings.level;
    this.cluster.settings.raise(decodeLevelChange(entryPayload(entry)));
    if (before < Since.uniqueNumbers && this.cluster.settings.level >= Since.uniqueNumbers)
      this.catalog.storeFloors();
    this.#useSettings(entry.index);
  }

  /** Puts pending settings in force for the entries after `index`. */
  #useSettings(index: LogIndex): void {
    this.cluster.commitSettings();
    this.catalog.main.useSettings(index);
    for (const state of this.catalog.named.values()) this.#configure(state, index);
  }

  /** Puts settings and limits in force in a database, whose observers then need a snapshot. */
  #configure(state: DatabaseState, index: LogIndex): void {
    if (state.isAbsent) return;
    const { elapsed, wall } = this.cluster;
    // A restart forgets the time of a database's last entry, so every replica advances its records first.
    state.modules?.begin(elapsed, index, NO_SEED, wall);
    if (state.modules?.pause) runToCompletion(state.restore(null, this.checkpoints));
    runToCompletion(state.dropExpiredPages());
    state.modules?.commit(wall);
    state.useSettings(index);
    this.catalog.entries.interrupt(state.record.id, index);
    this.catalog.changed(state);
  }

  betweenEntries(run: (open: boolean) => void): void {
    if (this.slicer.busy) this.#waiters.push(run);
    else run(true);
  }

  #notifyWaiters(open: boolean): void {
    for (const run of this.#waiters.splice(0)) run(open);
  }

  cut(since: LogIndex, membership: Membership, isThorough?: boolean): CheckpointCut {
    assert(this.failure === null, 'a failed state machine cannot take a checkpoint');
    return this.checkpoints.cut(
      { ...this.#meta(this.store.pageCount, this.store.hash()), membership },
      since,
      isThorough,
    );
  }

  freeze(pin: Pin, modules: readonly StateModule[], names: readonly string[]): FrozenState {
    assert(this.failure === null, 'a failed state machine cannot be frozen');
    const chosen = modules.filter(({ section }) => names.includes(section));
    return freezeState(this.#meta(pin.pageCount, pin.hash), pin, chosen);
  }

  #meta(pageCount: number, pageHash: string): FrozenState['meta'] {
    assert(!this.slicer.busy, 'the state can be captured only between two entries');
    return {
      index: this.index,
      term: this.term,
      pageCount,
      pageHash,
      engine: this.engineName,
      wall: this.cluster.wall,
      elapsed: this.cluster.elapsed,
    };
  }

  checkpointed(index: LogIndex): void {
    this.checkpoints.checkpointed(index);
    this.skipped.forget(this.#checkpointAt);
    this.catalog.entries.forget(this.#checkpointAt);
    this.#checkpointAt = index;
  }

  close(): void {
    const states = this.catalog.all();
    this.trialThreads?.close();
    for (const state of states) state.discardTrial();
    this.slicer.stop();
    this.options.thread?.close();
    for (const state of states) state.close();
    this.store.close();
    this.#notifyWaiters(false);
  }
}
