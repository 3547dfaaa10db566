/**
 * The replicated state machine. Applying a log entry has four steps, in `#applyEntry`:
 *
 * 1. Advance the replicated clock, and expire sessions and idempotency keys.
 * 2. Admit the commands: separate new ones from retries (`admission.ts`).
 * 3. Run the new commands in one SQLite transaction (`database/database.ts`).
 * 4. Retain the outcomes for retries, and put changed settings in force.
 *
 * Steps 1, 2 and 4 change the `ClusterState`, and step 3 a `DatabaseState`. A checkpoint has the
 * database's pages and one section per `StateModule` of either.
 */
import type { Engine } from '../../wasm/engine.ts';
import { ScratchPages } from '../../wasm/page-store/scratch.ts';
import type { PageStore, PinKind } from '../../wasm/page-store.ts';
import type { CheckpointCut } from '../storage/contract.ts';
import { assert } from '../util/assert.ts';
import { decodeEngineChange } from '../wire/engine-change.ts';
import { type Entry, EntryKind, entryPayload, type LogIndex, type Term } from '../wire/entry.ts';
import { decodeLevelChange } from '../wire/feature-level.ts';
import type { Membership } from '../wire/membership.ts';
import * as Since from '../wire/since.ts';
import type { SqlValue } from '../wire/value.ts';
import { Checkpoints, restoreModules } from './checkpoint.ts';
import { ClusterState } from './cluster-state.ts';
import type {
  DetachedRead,
  FrozenState,
  HeldEngines,
  OutcomeListener,
  ReadCursor,
  ReadRequest,
  SchemaSource,
  StateMachine,
  StateMachineOptions,
} from './contract.ts';
import { LONG_ENTRY_BYTES } from './database/database.ts';
import { engineOf, findEngine, missingEngine, needsEngine } from './database/engines.ts';
import type { EntryThread } from './database/offload.ts';
import { inProcessThread } from './database/offload-worker.ts';
import { Trial, type TrialEnd, type TrialRequest } from './database/trial.ts';
import { DatabaseState, openPageStore } from './database-state.ts';
import type { Modules } from './modules/dispatch.ts';
import { type DatabaseExport, exportDatabase } from './reads/export.ts';
import type { ReadResult } from './reads/reads.ts';
import { Admission, Verdict } from './sessions/admission.ts';
import { SkippedCommandLog } from './sessions/skipped-commands.ts';
import type { StateModule } from './state-module.ts';
import { type ApplyScheduler, type Sliced, TimeSlicer } from './time-slicing.ts';
import { validateOperation } from './validation/validate.ts';

/** Opens a state machine, empty or from a checkpoint of any engine. Throws `CORRUPT` for an inconsistent checkpoint. */
export function openStateMachine(options: StateMachineOptions): StateMachine {
  const store = openPageStore(options);
  try {
    return new ReplicatedStateMachine(options, store);
  } catch (error) {
    store.close();
    throw error;
  }
}

class ReplicatedStateMachine implements StateMachine {
  engine: Engine;
  engineName: string;
  lacksEngine = false;
  readonly #held: HeldEngines;
  readonly #cluster = new ClusterState();
  readonly #main: DatabaseState;
  readonly #admission = new Admission(this.#cluster);
  readonly #checkpoints: Checkpoints;
  readonly schema: SchemaSource = {
    // The writer and the readers see the same schema only between entries.
    ask: (sql, params) => (this.#slicer.busy ? null : this.#main.reads.askSchema(sql, params)),
    changedAt: () => this.#main.tables.schemaChangedAt,
    betweenEntries: (run) => this.betweenEntries(() => run()),
    whenStill: (run) => this.schema.betweenEntries(run),
  };
  readonly #slicer: TimeSlicer;
  readonly #scheduler: ApplyScheduler | null;
  readonly #thread: EntryThread | undefined;
  readonly skipped: SkippedCommandLog;
  /** The newest durable checkpoint. The log reaches back to the one before it. */
  #checkpointAt: LogIndex = 0;
  #index: LogIndex = 0;
  #term: Term = 0;
  #failure: Error | null = null;
  /** Callbacks of `betweenEntries`. */
  readonly #waiters: ((open: boolean) => void)[] = [];

  constructor(options: StateMachineOptions, store: PageStore) {
    const { engine, extraEngines, checkpoint, pages, scheduler, thread } = options;
    this.#scheduler = scheduler ?? null;
    this.#slicer = new TimeSlicer(this.#scheduler);
    this.#thread = thread;
    this.#held = { engine, extraEngines };
    this.engine = engine;
    this.engineName = engineOf(engine);
    const cluster = this.#cluster;
    const sections: StateModule[] = [cluster.settings, cluster.sessions, cluster.keys];
    const applied = () => this.#index;
    this.#main = new DatabaseState(options, store, cluster, sections, this.#slicer, applied);
    if (checkpoint !== null)
      restoreModules(checkpoint, sections, (name) => this.#main.openModules().section(name));
    this.#useSettings(0);
    this.#checkpoints = new Checkpoints(store, sections, pages?.images);
    this.skipped = new SkippedCommandLog(checkpoint?.meta.index ?? 0);
    if (checkpoint === null) return;
    const { index, term, wall, elapsed } = checkpoint.meta;
    this.setEngine(checkpoint.meta.engine);
    this.#index = index;
    this.#term = term;
    this.#cluster.wall = wall;
    this.#cluster.elapsed = elapsed;
    if (this.modules !== null) this.modules.committedAt = elapsed;
    this.#checkpoints.restored(index);
  }

  get modules(): Modules | null {
    return this.#main.modules;
  }

  get applied(): { readonly index: LogIndex; readonly term: Term } {
    return { index: this.#index, term: this.#term };
  }

  get wall(): number {
    return this.#cluster.wall;
  }

  get elapsed(): number {
    return this.#cluster.elapsed;
  }

  get failure(): Error | null {
    return this.#failure ?? this.#main.store.failure ?? null;
  }

  databaseHash(): string {
    const pages = this.#main.store.hash();
    if (this.level < Since.featureLevels) return pages;
    return pages + this.#cluster.settings.digest() + (this.modules?.digest() ?? '');
  }

  settings(): { readonly [name: string]: number } {
    return this.#cluster.settings.current;
  }

  get level(): number {
    return this.#cluster.settings.level;
  }

  apply(entry: Entry, listener: OutcomeListener | null, done: (error: Error | null) => void): void {
    this.#slicer.run(this.#applyEntry(entry), (error) => {
      if (error === null) {
        this.#index = entry.index;
        this.#term = entry.term;
        this.#admission.deliver(listener);
      } else {
        // No client can cause this: the engine crashed twice, or there is a bug (rule C7).
        this.#failure = error instanceof Error ? error : new Error(String(error));
      }
      if (this.#waiters.length > 0) this.#notifyWaiters(error === null);
      done(this.#failure);
    });
  }

  *#applyEntry(entry: Entry): Sliced<void> {
    if (this.#failure !== null) throw this.#failure;
    const { index } = entry;
    assert(index === this.#index + 1, () => `${index} is applied after ${this.#index}`);
    if (entry.kind !== EntryKind.commands || this.lacksEngine) this.#reconfigure(entry);
    const admission = this.#admission;
    if (entry.kind !== EntryKind.commands || !admission.open(entry)) return;

    const cluster = this.#cluster;
    const main = this.#main;
    cluster.advance(admission.header.wall, admission.header.elapsed);

    admission.pause = main.modules?.pause ? main.modules : null;
    admission.admitAll(cluster.elapsed);
    if (admission.skips > 0) {
      this.skipped.note(index, admission.verdicts, admission.count, Verdict.refused);
    }

    const schemaChanged = yield* main.run(admission, index);
    if (main.modules?.pause) yield* main.restore(admission, this.engine, this.#checkpoints);
    main.modules?.commit(cluster.wall);

    admission.settle();
    // New readers pick up the new limits and statistics.
    if (cluster.settings.next !== cluster.settings.current) this.#useSettings(index);
    else if (schemaChanged) main.reads.pool.retire();
  }

  expectEntry(bytes: number): void {
    if (bytes >= LONG_ENTRY_BYTES && this.hasThread) this.#thread!.prepare?.();
  }

  get hasThread(): boolean {
    return this.#thread?.isUsable === true;
  }

  get isApplyingLong(): boolean {
    return this.#slicer.busy && this.#admission.long !== null;
  }

  trial(request: TrialRequest, done: (end: TrialEnd) => void): () => void {
    assert(!this.#slicer.busy, 'a trial starts between two entries');
    this.#main.discardTrial();
    if (this.modules?.pause) {
      done({ error: this.modules.refusal(request.body[0]!)!, steps: 0 });
      return () => {};
    }
    const thread = this.hasThread ? this.#thread! : inProcessThread(this.engine, this.#scheduler);
    const trial = new Trial(thread, this.#main.store, request, done);
    this.#main.startTrial(trial, this.#index + 1);
    return () => trial.discard();
  }

  /** Applies a `level` or `engine` entry, and refuses an entry whose engine this node lacks. */
  #reconfigure(entry: Entry): void {
    if (entry.kind === EntryKind.level) this.#raiseLevel(entry);
    else if (entry.kind === EntryKind.engine) {
      const { to, schemaAt } = decodeEngineChange(entryPayload(entry));
      if (this.#main.tables.schemaChangedAt <= schemaAt) this.setEngine(to);
    } else if (needsEngine(entry)) {
      throw missingEngine(`log entry ${entry.index}`, this.engineName, this.#held);
    }
  }

  setEngine(name: string): void {
    if (name === this.engineName) return;
    const engine = findEngine(this.#held, name);
    this.engineName = name;
    this.lacksEngine = engine === undefined;
    this.engine = engine ?? this.engine;
    this.#main.setEngine(this.engine);
  }

  #raiseLevel(entry: Entry): void {
    this.#cluster.settings.raise(decodeLevelChange(entryPayload(entry)));
    this.#useSettings(entry.index);
  }

  /** Puts pending settings in force for the entries after `index`. */
  #useSettings(index: LogIndex): void {
    this.#main.discardTrial();
    this.#cluster.commitSettings();
    this.#main.useSettings(index);
  }

  betweenEntries(run: (open: boolean) => void): void {
    if (this.#slicer.busy) this.#waiters.push(run);
    else run(true);
  }

  #notifyWaiters(open: boolean): void {
    for (const run of this.#waiters.splice(0)) run(open);
  }

  validate(body: Uint8Array): void {
    validateOperation(body, this.#cluster.settings.current, this.#cluster.settings.level);
  }

  nextExpiry(): number {
    return Math.min(this.#cluster.nextExpiry(), this.modules?.nextExpiry() ?? Infinity);
  }

  hasSession(id: number): boolean {
    return this.#cluster.sessions.has(id);
  }

  readNow(request: ReadRequest): ReadResult | null {
    return this.#main.reads.now(request);
  }

  readModule(name: string, args: unknown): ReturnType<StateMachine['readModule']> {
    const result = this.#main.openModules().read(name, args, this.#index, this.wall);
    const { columns = [], rows = [], pending, scan } = result;
    return { columns, rows: rows as SqlValue[][], index: this.#index, pending, scan };
  }

  openRead(request: ReadRequest): ReadCursor {
    return this.#main.reads.open(request);
  }

  get isOutOfReaders(): boolean {
    return this.#main.reads.pool.isExhausted;
  }

  detachRead(request: ReadRequest): DetachedRead {
    return this.#main.reads.detach(request);
  }

  scratch(kind?: PinKind): ScratchPages {
    return new ScratchPages(this.#main.store.pin(kind));
  }

  expireSnapshots(maxBytes: number): void {
    this.#main.store.expirePins?.(maxBytes);
  }

  branch(): ReturnType<StateMachine['branch']> {
    const { store, tables } = this.#main;
    return { pin: store.pin(), settings: this.#cluster.settings.current, tables: tables.all() };
  }

  tableChangedAt(table: string): LogIndex {
    return this.#main.tables.changedAt(table);
  }

  callsLocalFunction(sql: string): boolean {
    return this.#main.reads.functions?.areIn(sql) === true;
  }

  tablesRead(sql: string): string[] {
    return this.#main.reads.tablesRead(sql);
  }

  cut(since: LogIndex, membership: Membership): CheckpointCut {
    assert(this.#failure === null, 'a failed state machine cannot take a checkpoint');
    this.#assertBetweenEntries();
    return this.#checkpoints.cut({ ...this.#meta(), membership }, since);
  }

  #assertBetweenEntries(): void {
    assert(!this.#slicer.busy, 'the state can be captured only between two entries');
  }

  #meta(): FrozenState['meta'] {
    return {
      index: this.#index,
      term: this.#term,
      pageCount: this.#main.store.pageCount,
      pageHash: this.#main.store.hash(),
      engine: this.engineName,
      wall: this.#cluster.wall,
      elapsed: this.#cluster.elapsed,
    };
  }

  freeze(sections: readonly string[]): FrozenState {
    assert(this.#failure === null, 'a failed state machine cannot be frozen');
    this.#assertBetweenEntries();
    return this.#checkpoints.freeze(this.#meta(), sections);
  }

  checkpointed(index: LogIndex): void {
    this.#checkpoints.checkpointed(index);
    this.skipped.forget(this.#checkpointAt);
    this.#checkpointAt = index;
  }

  openExport(): DatabaseExport {
    const pages = this.modules?.pause?.pages || undefined;
    return exportDatabase(this.#main.store, this.#index, this.#main.reads.pool, this.engine, pages);
  }

  dirtyBytes(): number {
    return this.#checkpoints.dirtyBytes();
  }

  stats(): { readonly [name: string]: number } {
    return {
      ...this.#main.sql.stats(),
      ...this.#main.store.stats?.(),
      sessions: this.#cluster.sessions.size,
      keys: this.#cluster.keys.size,
      ...this.modules?.stats(),
      readerBytes: this.#main.reads.pool.memoryBytes(),
      readerCrashes: this.#main.reads.pool.crashes,
    };
  }

  close(): void {
    this.#main.discardTrial();
    this.#slicer.stop();
    this.#main.close();
    this.#notifyWaiters(false);
  }
}
