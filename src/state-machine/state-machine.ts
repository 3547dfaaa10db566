/**
 * The replicated state machine. Applying a log entry has five phases, in `#applyEntry`:
 *
 * 1. Advance the replicated clock, and expire sessions and idempotency keys.
 * 2. Admit the commands: separate new ones from retries and refusals (`sessions/admission.ts`).
 * 3. Run the new commands in one SQLite transaction (`database/database.ts`), or apply a commit of pages (`pages/commits.ts`).
 * 4. Let the steps (`steps/list.ts`) act on the result, and commit the records of the database's modules.
 * 5. Retain the outcomes for retries, and put changed settings in force.
 *
 * Steps also have hooks in phase 2 and before phase 3 (`steps/contract.ts`).
 *
 * Phases 1, 2 and 5 change the `ClusterState`, and phases 3 and 4 the `DatabaseState` of the entry's database. A checkpoint
 * has the pages of all databases, and one section per `StateModule`. Callers use it through `database-view.ts`.
 */

import type { Engine } from '../../wasm/engine.ts';
import { PAGE_SIZE, type Pin } from '../../wasm/page-store.ts';
import type { CheckpointCut, CheckpointMeta } from '../storage/contract.ts';
import { assert } from '../util/assert.ts';
import { type DatabaseId, MAIN_ID } from '../wire/databases.ts';
import { decodeEngineChange } from '../wire/engine-change.ts';
import { type Entry, EntryKind, entryPayload, type LogIndex, type Term } from '../wire/entry.ts';
import { decodeLevelChange } from '../wire/feature-level.ts';
import type { Membership } from '../wire/membership.ts';
import * as Since from '../wire/since.ts';
import { absentDatabase } from './catalog/availability.ts';
import { Catalog } from './catalog/catalog.ts';
import { exceededLimits } from './catalog/exceeded-limits.ts';
import { OpenDatabases } from './catalog/open-databases.ts';
import { Checkpoints, freezeState } from './checkpoint.ts';
import { ClusterState } from './cluster-state.ts';
import type {
  ClusterMachine,
  FrozenState,
  OutcomeListener,
  StateMachineOptions,
} from './contract.ts';
import { engineOf, findEngine, missingEngine, needsEngine } from './database/engines.ts';
import { TrialThreads } from './database/trial-threads.ts';
import type { DatabaseState } from './database-state.ts';
import { DatabaseViews, type MachineCore } from './database-view.ts';
import { openPageStore } from './open-page-store.ts';
import { Admission, Verdict } from './sessions/admission.ts';
import { SkippedCommandLog } from './sessions/skipped-commands.ts';
import type { StateModule } from './state-module.ts';
import { StepChain } from './steps/chain.ts';
import type { StepHost } from './steps/contract.ts';
import { runToCompletion, type Sliced, TimeSlicer } from './time-slicing.ts';

const NO_SEED = new Uint8Array(0);

/** Opens a state machine, empty or from a checkpoint of any engine. Throws `CORRUPT` for an inconsistent checkpoint. */
export function openStateMachine(options: StateMachineOptions): ClusterMachine {
  return runToCompletion(loadStateMachine(options));
}

/** `openStateMachine` in short steps. To abandon it, throw an error into it. */
export function* loadStateMachine(options: StateMachineOptions): Sliced<ClusterMachine> {
  const store = openPageStore(options);
  try {
    const core = new ReplicatedStateMachine(options, store);
    yield* core.load(options.checkpoint);
    return new DatabaseViews(core).whole;
  } catch (error) {
    store.close();
    throw error;
  }
}

class ReplicatedStateMachine implements MachineCore, StepHost {
  engine: Engine;
  engineName: string;
  lacksEngine = false;
  hasTenants = false;
  hasLeftLog = false;
  readonly options: MachineCore['options'];
  readonly cluster = new ClusterState();
  readonly store: ReturnType<typeof openPageStore>;
  readonly catalog: Catalog;
  readonly open: OpenDatabases;
  readonly awaitingIndexCheck = new Set<DatabaseState>();
  readonly admission = new Admission(this.cluster);
  steps!: StepChain;
  checkpoints!: Checkpoints;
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
    this.skipped = new SkippedCommandLog(checkpoint?.meta.index ?? 0);
  }

  /** Completes the construction. */
  *load(checkpoint: StateMachineOptions['checkpoint']): Sliced<void> {
    if (checkpoint !== null) yield* this.catalog.restore(checkpoint);
    this.checkpoints = new Checkpoints(
      this.store,
      this.catalog.sections,
      this.options.pages?.images,
    );
    this.steps = new StepChain(this);
    for (const state of this.catalog.all()) {
      state.useSettings(0);
      this.catalog.changed(state);
    }
    if (checkpoint === null) return;
    this.setEngine(checkpoint.meta.engine);
    this.#resumeAt(checkpoint.meta);
  }

  #resumeAt({ index, term, wall, elapsed }: CheckpointMeta): void {
    this.index = index;
    this.term = term;
    this.cluster.wall = wall;
    this.cluster.elapsed = elapsed;
    this.appliedAt = elapsed;
    this.checkpoints.restored(index);
    for (const state of this.catalog.all()) state.resumeAt(index);
  }

  // Applying an entry.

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
    assert(!this.hasLeftLog, 'this state machine has left the log');
    const { index } = entry;
    assert(index === this.index + 1, () => `${index} is applied after ${this.index}`);
    const { admission, cluster, catalog } = this;
    admission.database = MAIN_ID;
    if (catalog.changedIds.length > 0) catalog.changedIds = [];
    if (entry.kind !== EntryKind.commands) {
      this.#applyControlEntry(entry);
      return;
    }
    if (this.lacksEngine && needsEngine(entry))
      throw missingEngine(`log entry ${index}`, this.engineName, this.options);
    const isWellFormed = admission.open(entry);
    if (!isWellFormed) return;

    // 1. The clock.
    cluster.advance(admission.header.wall, admission.header.elapsed, index);

    // 2. Admission. If the database is absent, every command has its outcome afterwards.
    const state = this.#admit(index);

    if (state !== undefined) {
      // 3. The commands.
      state.isApplying = true;
      this.steps.beforeCommands(state, admission, entry);
      const hasSchemaChanged = yield* state.run(admission, index);

      // 4. The steps. The loop is here, because a generator of its own would be allocated for every entry.
      const steps = this.steps.all;
      for (let i = 0; i < steps.length; i++) {
        const work = steps[i]!.afterCommands?.(state, admission, index);
        if (work !== undefined) yield* work;
      }
      state.commit(index, hasSchemaChanged);
      state.isApplying = false;
      this.#noteApplied(state, index);
      if (admission.runs > 0) this.options.monitor?.statements?.applied(admission, state.record.id);
    }

    // 5. Outcomes and settings.
    cluster.shareResults(catalog.count);
    admission.settle();
    this.#keepThreadReadyForTenants();
    const hasNewSettings = cluster.settings.next !== cluster.settings.current;
    if (hasNewSettings) this.useSettings(index);
  }

  /** Gives each command its verdict. Returns the entry's database, unless that is absent. */
  #admit(index: LogIndex): DatabaseState | undefined {
    const { admission, catalog } = this;
    const known = catalog.get(admission.database);
    const state = known?.isAbsent ? undefined : known;
    admission.admitAll(state ?? absentDatabase(known?.record), catalog.count);
    if (admission.skips > 0)
      this.skipped.note(index, admission.verdicts, admission.count, Verdict.denied);
    return state;
  }

  /** Updates the catalog's totals and the database's limits after one of its entries. */
  #noteApplied(state: DatabaseState, index: LogIndex): void {
    const { catalog } = this;
    const hasHadSecondDatabase = catalog.main.store.hasTable;
    if (hasHadSecondDatabase) {
      catalog.entries.add(state.record.id, index);
      catalog.changed(state);
    }
    if (state.hasOutgrownSettings) this.configure(state, index);
  }

  /** All databases would wait while a tenant's slow entry starts the apply thread. */
  #keepThreadReadyForTenants(): void {
    if (this.hasTenants) this.options.thread?.keepAlive?.();
  }

  skipTo({ index, term, wall, elapsed }: Parameters<ClusterMachine['skipTo']>[0]): void {
    assert(!this.slicer.busy && index > this.index, 'entries are skipped between two entries');
    // A gap before another entry has no date.
    this.cluster.advance(wall || this.cluster.wall, elapsed, index);
    this.index = index;
    this.term = term;
    this.appliedAt = this.cluster.elapsed;
  }

  betweenEntries(run: (open: boolean) => void): void {
    if (this.slicer.busy) this.#waiters.push(run);
    else run(true);
  }

  #notifyWaiters(open: boolean): void {
    for (const run of this.#waiters.splice(0)) run(open);
  }

  // Feature level, engine and settings.

  /** Applies an entry without commands. Kinds other than `level` and `engine` change nothing here. */
  #applyControlEntry(entry: Entry): void {
    if (entry.kind === EntryKind.level) this.#raiseLevel(entry);
    else if (entry.kind === EntryKind.engine) this.#switchEngine(entry);
    else return;
    // Observers need a snapshot: whether an engine switch takes effect depends on the schemas of all databases.
    for (const { record } of this.catalog.all())
      this.catalog.entries.interrupt(record.id, entry.index);
  }

  /** The switch has no effect if a schema has changed since it was checked on the new engine. */
  #switchEngine(entry: Entry): void {
    const { to, schemaAt } = decodeEngineChange(entryPayload(entry));
    const areSchemasUnchanged = this.catalog
      .all()
      .every(({ tables }) => tables.schemaChangedAt <= schemaAt);
    if (areSchemasUnchanged) this.setEngine(to, entry.index);
  }

  /** Without `switchedAt`, the data changes its engine only if this node lacks the one that wrote it. */
  setEngine(name: string, switchedAt?: LogIndex): void {
    const from = this.engineName;
    if (name === from && !this.lacksEngine) return;
    const isChange = name !== from && (switchedAt !== undefined || this.lacksEngine);
    const engine = findEngine(this.options, name);
    this.engineName = name;
    this.lacksEngine = engine === undefined;
    this.engine = engine ?? this.engine;
    for (const state of this.catalog.all()) state.setEngine(this.engine);
    if (isChange) this.steps.afterEngineChange(from, switchedAt ?? this.index);
  }

  #raiseLevel(entry: Entry): void {
    const { settings } = this.cluster;
    const hadFloors = settings.level >= Since.uniqueNumbers;
    const knewEngines = settings.level >= Since.engineChanges;
    settings.raise(decodeLevelChange(entryPayload(entry)));
    const needsFloors = settings.level >= Since.uniqueNumbers;
    if (needsFloors && !hadFloors) this.catalog.storeFloors();
    this.useSettings(entry.index);
    if (!knewEngines) this.steps.afterEngineChange(null, entry.index);
  }

  /** Puts pending settings in force for the entries after `index`. */
  useSettings(index: LogIndex): void {
    this.cluster.commitSettings();
    this.catalog.main.useSettings(index);
    for (const state of this.catalog.named.values()) this.configure(state, index);
  }

  /** Puts settings and limits in force in a database, whose observers then need a snapshot. */
  configure(state: DatabaseState, index: LogIndex): void {
    if (state.isAbsent) return;
    const { elapsed, wall } = this.cluster;
    // A restart forgets the time of a database's last entry, so every replica advances its records first.
    state.modules?.begin(elapsed, index, NO_SEED, wall);
    this.steps.beforeConfigure(state, index);
    runToCompletion(state.dropExpiredPages());
    state.modules?.commit(wall);
    state.useSettings(index);
    this.catalog.entries.interrupt(state.record.id, index);
    this.catalog.changed(state);
  }

  // Checkpoints and snapshots.

  cut(since: LogIndex, membership: Membership, isThorough?: boolean): CheckpointCut {
    assert(this.failure === null, 'a failed state machine cannot take a checkpoint');
    const meta = this.#meta(this.store.pageCount, this.store.hash());
    return this.checkpoints.cut({ ...meta, membership }, since, isThorough);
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
    // First, or a long command that waits for its trial would continue without it.
    this.slicer.stop();
    for (const state of states) state.discardTrial();
    this.options.thread?.close();
    for (const state of states) state.close();
    this.store.close();
    this.#notifyWaiters(false);
  }
}
