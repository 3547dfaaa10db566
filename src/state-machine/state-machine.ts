/**
 * The replicated state machine. Applying a log entry has four steps, in `#applyEntry`:
 *
 * 1. Advance the replicated clock, and expire sessions and idempotency keys.
 * 2. Admit the commands: separate new ones from retries (`admission.ts`).
 * 3. Run the new commands in one SQLite transaction (`database/database.ts`).
 * 4. Retain the outcomes for retries, and put changed settings in force.
 *
 * The state is the database's pages plus one checkpoint section per `StateModule`.
 */
import type { Engine } from '../../wasm/engine.ts';
import {
  type CachedPageStoreOptions,
  copyIntoCachedPageStore,
  createCachedPageStore,
  openCachedPageStore,
} from '../../wasm/page-store/cached/store.ts';
import { createMemoryPageStore, restoreMemoryPageStore } from '../../wasm/page-store/memory.ts';
import { ScratchPages } from '../../wasm/page-store/scratch.ts';
import type { PageStore, PinKind } from '../../wasm/page-store.ts';
import type { CheckpointContent, CheckpointCut } from '../storage/contract.ts';
import { assert } from '../util/assert.ts';
import { decodeEngineChange } from '../wire/engine-change.ts';
import { type Entry, EntryKind, entryPayload, type LogIndex, type Term } from '../wire/entry.ts';
import { decodeLevelChange } from '../wire/feature-level.ts';
import type { Membership } from '../wire/membership.ts';
import * as Since from '../wire/since.ts';
import type { SqlValue } from '../wire/value.ts';
import { Checkpoints, pagesOf, restoreModules } from './checkpoint.ts';
import type {
  DetachedRead,
  FrozenState,
  HeldEngines,
  OutcomeListener,
  PageStorage,
  ReadCursor,
  ReadRequest,
  SchemaSource,
  StateMachine,
  StateMachineOptions,
} from './contract.ts';
import { Database } from './database/database.ts';
import { engineOf, findEngine, missingEngine, needsEngine } from './database/engines.ts';
import type { EntryThread } from './database/offload.ts';
import { inProcessThread } from './database/offload-worker.ts';
import { TableMarks } from './database/table-marks.ts';
import { Trial, type TrialEnd, type TrialRequest } from './database/trial.ts';
import { Modules } from './modules/dispatch.ts';
import { type DatabaseExport, exportDatabase } from './reads/export.ts';
import { type ReadResult, Reads } from './reads/reads.ts';
import { Admission, Verdict } from './sessions/admission.ts';
import { Keys } from './sessions/idempotency-keys.ts';
import { RetainedResults } from './sessions/result-sizes.ts';
import { Sessions } from './sessions/sessions.ts';
import { SkippedCommandLog } from './sessions/skipped-commands.ts';
import { Settings } from './settings/state.ts';
import type { StateModule } from './state-module.ts';
import { type ApplyScheduler, Pace, type Sliced } from './time-slicing.ts';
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
  readonly #store: PageStore;
  readonly #settings = new Settings();
  readonly #tables = new TableMarks();
  readonly #sessions: Sessions;
  readonly #keys: Keys;
  readonly #database: Database;
  readonly #admission: Admission;
  readonly #checkpoints: Checkpoints;
  readonly #reads: Reads;
  /** The owners of checkpoint sections. Feature modules are appended on first use. */
  readonly #all: StateModule[];
  acting: Modules | null = null;
  readonly schema: SchemaSource = {
    // The writer and the readers see the same schema only between entries.
    ask: (sql, params) => (this.#pace.busy ? null : this.#reads.askSchema(sql, params)),
    changedAt: () => this.#tables.schemaChangedAt,
    whenStill: (run) => this.whenStill(() => run()),
  };
  readonly #pace: Pace;
  readonly #turns: ApplyScheduler | null;
  readonly #thread: EntryThread | undefined;
  /** The latest trial, until an entry with SQL is applied. */
  #trial: Trial | null = null;
  readonly skipped: SkippedCommandLog;
  /** The newest durable checkpoint. The log reaches back to the one before it. */
  #checkpointAt: LogIndex = 0;
  #index: LogIndex = 0;
  #term: Term = 0;
  #wall = 0;
  #elapsed = 0;
  /** No session or key expires before this replicated time. */
  #expiryAt = -Infinity;
  #failure: Error | null = null;
  /** Callbacks of `whenStill`. */
  readonly #waiters: ((open: boolean) => void)[] = [];

  constructor(options: StateMachineOptions, store: PageStore) {
    const { engine, extraEngines, checkpoint, pages, turns, thread } = options;
    this.#turns = turns ?? null;
    this.#pace = new Pace(this.#turns);
    this.#thread = thread;
    this.#held = { engine, extraEngines };
    this.engine = engine;
    this.engineName = engineOf(engine);
    this.#store = store;
    const settings = () => this.#settings.current;
    const kept = new RetainedResults();
    this.#sessions = new Sessions(kept, this.#settings);
    this.#keys = new Keys(kept, this.#settings);
    const [sessions, keys] = [this.#sessions, this.#keys];
    const acting = (): Modules => this.#modules;
    this.#admission = new Admission({ sessions, keys, settings: this.#settings, acting });
    const modules = [this.#settings, sessions, keys, this.#tables];
    this.#all = modules;
    if (checkpoint !== null)
      restoreModules(checkpoint, modules, (name) => this.#modules.section(name));
    this.#database = new Database(
      engine,
      store,
      this.#tables,
      settings(),
      this.#pace,
      acting,
      thread,
    );
    this.#useSettings(0);
    this.#checkpoints = new Checkpoints(store, modules, pages?.images);
    this.#reads = new Reads(options, this.#database, settings, () => this.#index);
    this.skipped = new SkippedCommandLog(checkpoint?.meta.index ?? 0);
    if (checkpoint === null) return;
    const { index, term, wall, elapsed } = checkpoint.meta;
    this.setEngine(checkpoint.meta.engine);
    this.#index = index;
    this.#term = term;
    this.#wall = wall;
    this.#elapsed = elapsed;
    if (this.acting !== null) this.acting.seen = elapsed;
    this.#checkpoints.restored(index);
  }

  /** Created for the first module operation, or for a checkpoint with module records. */
  get #modules(): Modules {
    return (this.acting ??= new Modules(this.#settings, this.#all));
  }

  get applied(): { readonly index: LogIndex; readonly term: Term } {
    return { index: this.#index, term: this.#term };
  }

  get wall(): number {
    return this.#wall;
  }

  get elapsed(): number {
    return this.#elapsed;
  }

  get failure(): Error | null {
    return this.#failure ?? this.#store.failure ?? null;
  }

  databaseHash(): string {
    const pages = this.#store.hash();
    if (this.level < Since.featureLevels) return pages;
    return pages + this.#settings.digest() + (this.acting?.digest() ?? '');
  }

  settings(): { readonly [name: string]: number } {
    return this.#settings.current;
  }

  get level(): number {
    return this.#settings.level;
  }

  apply(entry: Entry, listener: OutcomeListener | null, done: (error: Error | null) => void): void {
    this.#pace.run(this.#applyEntry(entry), (error) => {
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

    const { wall, elapsed, seed } = admission.header;
    this.#wall = wall;
    this.#elapsed = Math.max(this.#elapsed, elapsed);
    if (this.#elapsed >= this.#expiryAt) this.#expire(this.#elapsed);

    admission.pause = this.acting?.pause ? this.acting : null;
    admission.admitAll(this.#elapsed);
    if (this.acting !== null || admission.calls > 0) {
      this.#modules.begin(this.#elapsed, index, seed, wall);
    }
    if (admission.skips > 0) {
      this.skipped.note(index, admission.verdicts, admission.count, Verdict.refused);
    }

    const trial = this.#trial !== null && admission.runs > 0 ? this.#takeTrial(this.#trial) : null;
    const schemaChanged = yield* this.#database.apply(admission, index, 'auto', trial);
    if (this.acting?.pause) {
      this.#trial?.discard();
      yield* this.acting.restore(admission, {
        database: this.#database,
        reads: this.#reads,
        checkpoints: this.#checkpoints,
        engine: this.engine,
        pace: this.#pace,
        store: this.#store,
      });
    }
    this.acting?.commit(wall);

    admission.settle();
    const settingsChanged = this.#settings.next !== this.#settings.current;
    if (settingsChanged) this.#useSettings(index);
    // New readers pick up the new limits and statistics.
    if (settingsChanged || schemaChanged) this.#reads.pool.retire();
  }

  get hasThread(): boolean {
    return this.#thread?.isUsable === true;
  }

  get isApplyingLong(): boolean {
    return this.#pace.busy && this.#admission.long !== null;
  }

  trial(request: TrialRequest, done: (end: TrialEnd) => void): () => void {
    assert(!this.#pace.busy, 'a trial starts between two entries');
    this.#trial?.discard();
    if (this.acting?.pause) {
      done({ error: this.acting.refusal(request.body[0]!)!, steps: 0 });
      return () => {};
    }
    const thread = this.hasThread ? this.#thread! : inProcessThread(this.engine, this.#turns);
    const trial = new Trial(thread, this.#store, request, done);
    this.#trial = trial;
    this.#database.reopen();
    trial.start(this.#database.context, this.#index + 1);
    return () => trial.discard();
  }

  #takeTrial(trial: Trial): ReturnType<Trial['take']> {
    this.#trial = null;
    return trial.take(this.#admission);
  }

  #expire(now: number): void {
    this.#sessions.expire(now);
    this.#keys.expire(now);
    const { sessionMs, keyMs } = this.#settings.current;
    const ofExisting = Math.min(this.#sessions.nextExpiry(), this.#keys.nextExpiry());
    const ofNew = now + Math.min(sessionMs, keyMs);
    // Checking early is harmless, and the margin absorbs rounding.
    this.#expiryAt = Math.min(ofExisting, ofNew) - 1;
  }

  /** Applies a `level` or `engine` entry, and refuses an entry whose engine this node lacks. */
  #reconfigure(entry: Entry): void {
    if (entry.kind === EntryKind.level) this.#raiseLevel(entry);
    else if (entry.kind === EntryKind.engine) {
      const { to, schemaAt } = decodeEngineChange(entryPayload(entry));
      if (this.#tables.schemaChangedAt <= schemaAt) this.setEngine(to);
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
    // The leader would otherwise adopt pages that the old engine wrote.
    this.#trial?.discard();
    this.#database.setEngine(this.engine);
    this.#reads.pool.setEngine(this.engine);
  }

  #raiseLevel(entry: Entry): void {
    this.#settings.raise(decodeLevelChange(entryPayload(entry)));
    this.#useSettings(entry.index);
    this.#reads.pool.retire();
  }

  /** Puts pending settings in force for the entries after `index`. */
  #useSettings(index: LogIndex): void {
    this.#trial?.discard();
    this.#settings.commit();
    this.#expiryAt = -Infinity;
    const { current, level } = this.#settings;
    const modules = current.changeMs ? this.#modules : this.acting;
    this.#database.setSettings(current, level, modules?.capture(index));
  }

  whenStill(run: (open: boolean) => void): void {
    if (this.#pace.busy) this.#waiters.push(run);
    else run(true);
  }

  #notifyWaiters(open: boolean): void {
    for (const run of this.#waiters.splice(0)) run(open);
  }

  validate(body: Uint8Array): void {
    validateOperation(body, this.#settings.current, this.#settings.level);
  }

  nextExpiry(): number {
    const acting = this.acting?.nextExpiry() ?? Infinity;
    return Math.min(this.#sessions.nextExpiry(), this.#keys.nextExpiry(), acting);
  }

  hasSession(id: number): boolean {
    return this.#sessions.has(id);
  }

  readNow(request: ReadRequest): ReadResult | null {
    return this.#reads.now(request);
  }

  readModule(name: string, args: unknown): ReturnType<StateMachine['readModule']> {
    const {
      columns = [],
      rows = [],
      pending,
      scan,
    } = this.#modules.read(name, args, this.#index, this.wall);
    return { columns, rows: rows as SqlValue[][], index: this.#index, pending, scan };
  }

  openRead(request: ReadRequest): ReadCursor {
    return this.#reads.open(request);
  }

  get isOutOfReaders(): boolean {
    return this.#reads.pool.isExhausted;
  }

  detachRead(request: ReadRequest): DetachedRead {
    return this.#reads.detach(request);
  }

  scratch(kind?: PinKind): ScratchPages {
    return new ScratchPages(this.#store.pin(kind));
  }

  expireSnapshots(maxBytes: number): void {
    this.#store.expirePins?.(maxBytes);
  }

  branch(): ReturnType<StateMachine['branch']> {
    return { pin: this.#store.pin(), settings: this.#settings.current, tables: this.#tables.all() };
  }

  tableChangedAt(table: string): LogIndex {
    return this.#tables.changedAt(table);
  }

  callsLocalFunction(sql: string): boolean {
    return this.#reads.functions?.areIn(sql) === true;
  }

  tablesRead(sql: string): string[] {
    return this.#reads.tablesRead(sql);
  }

  cut(since: LogIndex, membership: Membership): CheckpointCut {
    assert(this.#failure === null, 'a failed state machine cannot take a checkpoint');
    this.#assertBetweenEntries();
    return this.#checkpoints.cut({ ...this.#meta(), membership }, since);
  }

  #assertBetweenEntries(): void {
    assert(!this.#pace.busy, 'the state can be captured only between two entries');
  }

  #meta(): FrozenState['meta'] {
    return {
      index: this.#index,
      term: this.#term,
      pageCount: this.#store.pageCount,
      pageHash: this.#store.hash(),
      engine: this.engineName,
      wall: this.#wall,
      elapsed: this.#elapsed,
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
    const pages = this.acting?.pause?.pages || undefined;
    return exportDatabase(this.#store, this.#index, this.#reads.pool, this.engine, pages);
  }

  dirtyBytes(): number {
    return this.#checkpoints.dirtyBytes();
  }

  stats(): { readonly [name: string]: number } {
    return {
      ...this.#database.stats(),
      ...this.#store.stats?.(),
      sessions: this.#sessions.size,
      keys: this.#keys.size,
      ...this.acting?.stats(),
      readerBytes: this.#reads.pool.memoryBytes(),
      readerCrashes: this.#reads.pool.crashes,
    };
  }

  close(): void {
    this.#trial?.discard();
    this.#pace.stop();
    this.#reads.close();
    this.#database.close();
    this.#store.close();
    this.#notifyWaiters(false);
  }
}

/** Loads the pages of the checkpoint, if any. Throws `CORRUPT`, `STORAGE_FAILED`. */
function openPageStore(options: StateMachineOptions): PageStore {
  const { engine, checkpoint, maxPageBytes, pages } = options;
  if (pages !== undefined) {
    const { cacheBytes, shared } = pages;
    const cached = { cacheBytes, shared, backing: pages.openBacking(), hash: engine.pageHash };
    return checkpoint === null
      ? createCachedPageStore(cached)
      : openOver(checkpoint, pages, cached);
  }
  const bounds = { maxBytes: maxPageBytes };
  if (checkpoint === null) return createMemoryPageStore(bounds);
  return restoreMemoryPageStore(pagesOf(checkpoint), bounds);
}

/**
 * Reads from the checkpoint's files if they allow random access, and copies its pages otherwise.
 */
function openOver(
  checkpoint: CheckpointContent,
  pages: PageStorage,
  cached: CachedPageStoreOptions,
): PageStore {
  const images = pages.images();
  const { index, pageCount, pageHash } = checkpoint.meta;
  if (images?.meta.index !== index) return copyIntoCachedPageStore(pagesOf(checkpoint), cached);
  return openCachedPageStore({ ...images, pageCount, hash: pageHash }, cached);
}
