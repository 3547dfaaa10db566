/** Implements `ClusterMachine`, and `StateMachine` for each database, over its own state and that of the cluster. */

import type { Engine } from '../../wasm/engine.ts';
import { ScratchPages } from '../../wasm/page-store/scratch.ts';
import {
  type CommitListener,
  onCommittedPages,
} from '../../wasm/page-store/volumes/committed-pages.ts';
import { PAGE_SIZE, type PageStore, type Pin, type PinKind } from '../../wasm/page-store.ts';
import type { CheckpointCut } from '../storage/contract.ts';
import { assert } from '../util/assert.ts';
import { QuorliteError } from '../util/error.ts';
import type { IdempotencyKey } from '../wire/command.ts';
import {
  type DatabaseId,
  type DatabaseInfo,
  type DatabaseLimits,
  MAIN_ID,
} from '../wire/databases.ts';
import type { Entry, LogIndex, Term } from '../wire/entry.ts';
import type { Membership } from '../wire/membership.ts';
import { LIST } from '../wire/modules/databases.ts';
import { isClusterOperation, moduleOperation } from '../wire/modules/operations.ts';
import * as Since from '../wire/since.ts';
import type { SqlValue } from '../wire/value.ts';
import { absenceOf } from './catalog/availability.ts';
import type { Catalog } from './catalog/catalog.ts';
import { withExceededLimits } from './catalog/exceeded-limits.ts';
import type { Checkpoints } from './checkpoint.ts';
import type {
  ChargeListener,
  ClusterMachine,
  Databases,
  DetachedRead,
  FrozenState,
  OutcomeListener,
  ReadCursor,
  ReadRequest,
  SchemaSource,
  SkippedCommands,
  StateMachine,
} from './contract.ts';
import { LONG_ENTRY_BYTES } from './database/database.ts';
import { inProcessThread } from './database/offload-worker.ts';
import { Trial, type TrialEnd, type TrialRequest } from './database/trial.ts';
import type { TrialThreads } from './database/trial-threads.ts';
import type { DatabaseHost, DatabaseState } from './database-state.ts';
import type { Features } from './features.ts';
import { indexCheckError } from './index-check-error.ts';
import { type DatabaseRecord, DRAFT, infoOf } from './modules/databases.ts';
import type { Modules } from './modules/dispatch.ts';
import { stagedCommit } from './pages/staged.ts';
import { type DatabaseExport, exportDatabase } from './reads/export.ts';
import type { ReadResult, Reads } from './reads/reads.ts';
import type { Admission } from './sessions/admission.ts';
import type { StateModule } from './state-module.ts';
import type { StepChain } from './steps/chain.ts';
import { validateOperation } from './validation/validate.ts';

/** The part of the state machine that concerns the whole cluster (`state-machine.ts`). */
export interface MachineCore
  extends DatabaseHost,
    Pick<
      StateMachine,
      | 'engineName'
      | 'lacksEngine'
      | 'failure'
      | 'setEngine'
      | 'apply'
      | 'skipTo'
      | 'betweenEntries'
      | 'cut'
      | 'checkpointed'
      | 'close'
    > {
  readonly store: PageStore;
  readonly catalog: Catalog;
  readonly admission: Admission;
  readonly checkpoints: Checkpoints;
  readonly skipped: SkippedCommands;
  readonly trialThreads: TrialThreads | undefined;
  index: LogIndex;
  term: Term;
  /** Set by an owner that changes the state itself. No entry can be applied afterwards. */
  hasLeftLog: boolean;
  /** The replicated time of the last applied entry. */
  readonly appliedAt: number;
  readonly steps: StepChain;
  useSettings(index: LogIndex): void;
  freeze(pin: Pin, modules: readonly StateModule[], names: readonly string[]): FrozenState;
}

export class DatabaseViews implements Databases {
  readonly whole: ClusterMachine;
  readonly main: StateMachine;
  readonly #core: MachineCore;
  readonly #views = new WeakMap<DatabaseState, DatabaseView>();

  constructor(core: MachineCore) {
    this.#core = core;
    this.whole = new WholeMachine(core, this);
    this.main = this.#viewOf(core.catalog.main);
  }

  #viewOf(state: DatabaseState): DatabaseView {
    let view = this.#views.get(state);
    if (view === undefined) {
      view = new DatabaseView(this.#core, state, this);
      this.#views.set(state, view);
    }
    return view;
  }

  get count(): number {
    return this.#core.catalog.count;
  }

  get openCount(): number {
    return this.#core.open.size;
  }

  get storedBytes(): number {
    return this.#core.catalog.storedBytes;
  }

  get oldPageBytes(): number {
    const { occupiedBytes, pageCount, pageSize } = this.#core.store;
    return occupiedBytes - pageCount * pageSize;
  }

  get hasPageTables(): boolean {
    return this.#core.catalog.main.store.hasTable;
  }

  get entries(): Databases['entries'] {
    return this.#core.catalog.entries;
  }

  get changed(): readonly DatabaseId[] {
    return this.#core.catalog.changedIds;
  }

  get awaitingIndexCheck(): readonly DatabaseId[] {
    const { awaitingIndexCheck } = this.#core;
    for (const state of awaitingIndexCheck)
      if (!state.awaitsIndexCheck) awaitingIndexCheck.delete(state);
    return Array.from(awaitingIndexCheck, ({ record }) => record.id);
  }

  get applying(): DatabaseId {
    return this.#core.admission.database;
  }

  step<S>(type: new (host: never) => S): S {
    return this.#core.steps.get(type);
  }

  get(id: DatabaseId): StateMachine | undefined {
    return this.#ifPresent(this.#core.catalog.get(id));
  }

  #ifPresent(state: DatabaseState | undefined): StateMachine | undefined {
    return state?.isAbsent === false ? this.#viewOf(state) : undefined;
  }

  recordOf(database: DatabaseId | string): DatabaseRecord | undefined {
    const { catalog } = this.#core;
    return (typeof database === 'number' ? catalog.get(database) : catalog.find(database))?.record;
  }

  infoOf(record: DatabaseRecord): DatabaseInfo {
    return infoOf(record, this.#core);
  }

  absence(id: DatabaseId): QuorliteError {
    return absenceOf(this.recordOf(id));
  }

  isDeleted(id: DatabaseId): boolean {
    return this.#core.catalog.isDeleted(id);
  }

  find(name: string): StateMachine | undefined {
    return this.#ifPresent(name === DRAFT ? undefined : this.#core.catalog.find(name));
  }

  all(): StateMachine[] {
    return this.#core.catalog.all().map((state) => this.#viewOf(state));
  }

  nextExpiry(): number {
    return this.#core.catalog.nextExpiry();
  }

  expiring(until: number): ReturnType<Databases['expiring']> {
    return this.#core.catalog.expiring(until);
  }

  watchOldPages(): () => boolean {
    return this.#core.catalog.watchOldPages();
  }

  *wipeScratch(): Iterator<void> {
    yield* this.#core.store.wipeScratch?.() ?? [];
  }

  hash(): string {
    const { catalog } = this.#core;
    return this.#viewOf(catalog.main).databaseHash() + catalog.digest();
  }

  freeze(sections: readonly string[]): FrozenState {
    return this.#core.freeze(
      this.#core.store.pin('expirable'),
      this.#core.catalog.sections,
      sections,
    );
  }

  closeIdle(now: number): void {
    this.#core.open.closeIdle(now);
  }
}

class WholeMachine implements ClusterMachine {
  readonly databases: DatabaseViews;
  readonly #core: MachineCore;

  constructor(core: MachineCore, databases: DatabaseViews) {
    this.#core = core;
    this.databases = databases;
  }

  get main(): StateMachine {
    return this.databases.main;
  }

  get features(): Features {
    return this.#core.options.features;
  }

  get applied(): StateMachine['applied'] {
    return { index: this.#core.index, term: this.#core.term };
  }

  get wall(): number {
    return this.#core.cluster.wall;
  }

  get corrections(): StateMachine['corrections'] {
    return this.#core.cluster.corrections;
  }

  get elapsed(): number {
    return this.#core.cluster.elapsed;
  }

  get level(): number {
    return this.#core.cluster.settings.level;
  }

  get failure(): Error | null {
    return this.#core.failure ?? this.#core.store.failure ?? null;
  }

  get engine(): Engine {
    return this.#core.engine;
  }

  get engineName(): string {
    return this.#core.engineName;
  }

  get lacksEngine(): boolean {
    return this.#core.lacksEngine;
  }

  get skipped(): SkippedCommands {
    return this.#core.skipped;
  }

  get hasThread(): boolean {
    return (
      this.#core.options.thread?.isUsable === true && this.#core.trialThreads?.isUsable !== false
    );
  }

  get isApplyingLong(): boolean {
    return this.#core.slicer.busy && this.#core.admission.long !== null;
  }

  setEngine(name: string): void {
    this.#core.setEngine(name);
  }

  apply(entry: Entry, listener: OutcomeListener | null, done: (error: Error | null) => void): void {
    this.#core.apply(entry, listener, done);
  }

  skipTo(end: Parameters<StateMachine['skipTo']>[0]): void {
    this.#core.skipTo(end);
  }

  betweenEntries(run: (open: boolean) => void): void {
    this.#core.betweenEntries(run);
  }

  expectEntry(bytes: number): void {
    if (bytes >= LONG_ENTRY_BYTES && this.hasThread) this.#core.options.thread!.prepare?.();
  }

  get keys(): StateMachine['keys'] {
    return this.#core.cluster.keys;
  }

  get sessions(): StateMachine['sessions'] {
    return this.#core.cluster.sessions;
  }

  hasPredecessorRun(key: IdempotencyKey, database: DatabaseId): boolean {
    return this.#core.cluster.hasPredecessorRun(key, database);
  }

  hasSession(id: number): boolean {
    return this.#core.cluster.sessions.has(id);
  }

  cut(since: LogIndex, membership: Membership, isThorough?: boolean): CheckpointCut {
    return this.#core.cut(since, membership, isThorough);
  }

  checkpointed(index: LogIndex): void {
    this.#core.checkpointed(index);
  }

  dirtyBytes(): number {
    return this.#core.checkpoints.dirtyBytes();
  }

  close(): void {
    this.#core.close();
  }
}

export class DatabaseView extends WholeMachine implements StateMachine {
  readonly #core: MachineCore;
  readonly #state: DatabaseState;
  #schema: SchemaSource | undefined;

  constructor(core: MachineCore, state: DatabaseState, databases: DatabaseViews) {
    super(core, databases);
    this.#core = core;
    this.#state = state;
  }

  get database(): DatabaseRecord {
    return this.#state.record;
  }

  get wasCold(): boolean {
    return this.#state.sqlEntries === 1;
  }

  get isDeleted(): boolean {
    return this.#state.isAbsent;
  }

  get awaitsIndexCheck(): boolean {
    return this.#state.awaitsIndexCheck;
  }

  #readsFor({ awaitsIndexCheck }: ReadRequest): Reads {
    if (awaitsIndexCheck && this.awaitsIndexCheck) throw indexCheckError();
    return this.#state.reads;
  }

  get #existing(): DatabaseState {
    if (this.#state.isAbsent) throw this.#state.absence();
    return this.#state;
  }

  get schema(): SchemaSource {
    const state = this.#state;
    const betweenEntries = (run: () => void): void => this.betweenEntries(() => run());
    this.#schema ??= {
      // The writer and the readers see the same schema only between entries.
      ask: (sql, params) =>
        this.#core.slicer.busy || state.isAbsent ? null : state.reads.askSchema(sql, params),
      changedAt: () => state.tables.schemaChangedAt,
      ownLimit: (setting) => {
        const isSize = setting === 'maxPageCount';
        const limit =
          state.record.limits[isSize ? 'maxBytes' : (setting as keyof DatabaseLimits)] ?? Infinity;
        const value = isSize ? Math.floor(limit / PAGE_SIZE) : limit;
        return value === this.settings()[setting] ? limit : undefined;
      },
      betweenEntries,
    };
    return this.#schema;
  }

  get modules(): Modules | null {
    const { modules } = this.#state;
    // The entries of other databases advance the time too.
    if (modules !== null) modules.committedAt = this.#core.appliedAt;
    return modules;
  }

  section(name: string): StateModule | undefined {
    return this.#state.section(name);
  }

  databaseHash(): string {
    const { store, settings, modules } = this.#state;
    if (this.level < Since.featureLevels) return store.hash();
    return store.hash() + settings.digest() + (modules?.digest() ?? '');
  }

  settings(): { readonly [name: string]: number } {
    return this.#state.settings.current;
  }

  trial(request: TrialRequest, done: (end: TrialEnd) => void): () => void {
    const { slicer, options, index, trialThreads } = this.#core;
    const state = this.#state;
    assert(!slicer.busy, 'a trial starts between two entries');
    state.discardTrial();
    const error = state.isAbsent
      ? state.absence()
      : state.refusal(request.body[0]!, request.isMaintenance);
    if (error !== undefined) {
      done({ error, steps: 0 });
      return () => {};
    }
    const own = this.databases.hasPageTables
      ? trialThreads?.lease(state.record.id)
      : options.thread;
    const thread =
      (this.hasThread && own) ||
      inProcessThread(this.engine, this.features, options.scheduler ?? null);
    const trial = new Trial(thread, state.store, request, this.#countingFailure(request, done));
    state.startTrial(trial, index + 1);
    return () => trial.discard();
  }

  /** A trial that fails or is stopped has no log entry that would count it. */
  #countingFailure({ body }: TrialRequest, done: (end: TrialEnd) => void): (end: TrialEnd) => void {
    const { monitor, readHost } = this.#core.options;
    const probe = monitor?.statements;
    if (probe === undefined) return done;
    const startedAt = readHost.monotonicMs();
    return (end) => {
      const error = end ? end.error : new QuorliteError('ABORTED', 'the trial was stopped');
      const ms = readHost.monotonicMs() - startedAt;
      if (error) probe.wrote(this.database.id, body, ms, { ok: false, index: 0, error });
      done(end);
    };
  }

  /** Only for a state machine that leaves the log: see `MachineCore.hasLeftLog`. */
  static coreOf(machine: StateMachine): MachineCore {
    return (machine as DatabaseView).#core;
  }

  validate(body: Uint8Array, level: number = this.level): void {
    validateOperation(this.features, body, this.#state.settings.current, level);
  }

  nextExpiry(): number {
    const own = this.#state.modules?.nextExpiry() ?? Infinity;
    return this.database.id === MAIN_ID ? Math.min(this.#core.cluster.nextExpiry(), own) : own;
  }

  readNow(request: ReadRequest): ReadResult | null {
    return this.#readsFor(request).now(request);
  }

  readModule(
    name: string,
    args: unknown,
    mayLag?: boolean,
  ): ReturnType<StateMachine['readModule']> {
    const { index, catalog, appliedAt, steps } = this.#core;
    const ofStep = steps.read(name, args);
    if (ofStep !== undefined) return ofStep;
    const isOfCluster = isClusterOperation(moduleOperation(name)?.code ?? 0);
    const modules = (isOfCluster ? catalog.main : this.#existing).openModules();
    modules.committedAt = appliedAt;
    const result = modules.read(name, args, index, this.wall, mayLag);
    const { columns = [], rows = [], pending } = result;
    const checksLimits = name === LIST.name && (args as unknown[])[3];
    const scan = checksLimits ? withExceededLimits(this.#core, result) : result.scan;
    return { columns, rows: rows as SqlValue[][], index, pending, scan };
  }

  openRead(request: ReadRequest): ReadCursor {
    return this.#readsFor(request).open(request);
  }

  get isOutOfReaders(): boolean {
    return !this.isDeleted && this.#state.reads.pool.isExhausted;
  }

  detachRead(request: ReadRequest): DetachedRead {
    return this.#readsFor(request).detach(request);
  }

  scratch(kind?: PinKind): ScratchPages {
    return new ScratchPages(this.#existing.store.pin(kind));
  }

  pinPages(): Pin {
    return this.#existing.pin('expirable');
  }

  onPageWrite(listener: (page: number) => void): () => void {
    return this.#state.store.onWrite(listener);
  }

  onCommittedPages(listener: CommitListener): () => void {
    return onCommittedPages(this.#state.store, listener);
  }

  branch(): ReturnType<StateMachine['branch']> {
    const { store, settings, tables } = this.#existing;
    return { pin: store.pin(), settings: settings.current, tables: tables.all() };
  }

  pageCount(): number {
    return this.#existing.store.pageCount;
  }

  lastChangedAt(): LogIndex {
    return this.#state.tables.lastChangedAt;
  }

  onCharge(listener: ChargeListener): void {
    this.#state.chargeListener = listener;
  }

  tableChangedAt(table: string): LogIndex {
    return this.#state.tables.changedAt(table);
  }

  callsLocalFunction(sql: string): boolean {
    return this.#core.catalog.main.reads.functions?.areIn(sql) === true;
  }

  tablesRead(sql: string): string[] {
    return this.#state.reads.tablesRead(sql);
  }

  freeze(names: readonly string[]): FrozenState {
    const state = this.#existing;
    const { store, settings, sections } = state;
    // Staged pages are of use only with their record.
    const pin = (names.includes(stagedCommit.section) ? store : state).pin('expirable');
    return this.#core.freeze(pin, [...new Set([settings, ...sections])], names);
  }

  openExport(): DatabaseExport {
    const { store, reads, pageCount } = this.#state;
    const binding = this.settings()['numberBinding'] ?? 0;
    return exportDatabase(store, this.#core.index, reads.pool, this, binding, pageCount);
  }

  stats(): { readonly [name: string]: number } {
    if (this.isDeleted) return {};
    const { sql, reads, modules } = this.#state;
    const { store, cluster } = this.#core;
    return {
      ...sql.stats(),
      ...store.stats?.(),
      pages: this.#state.pageCount,
      sessions: cluster.sessions.size,
      evictedSessions: cluster.sessions.evicted,
      keys: cluster.keys.size,
      shortKeyBytes: cluster.shortKeys.bytes,
      ...modules?.stats(),
      readerBytes: reads.pool.memoryBytes(),
      readerCrashes: reads.pool.crashes,
    };
  }

  expireSnapshots(maxBytes: number): void {
    this.#state.store.expirePins(maxBytes);
  }
}
