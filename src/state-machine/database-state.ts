/**
 * The replicated state of one database: its pages and schema, the marks of its tables, and the records of its modules.
 * It also owns the connections to those pages. It reads the cluster's state, which never refers to a database.
 */

import type { Engine } from '../../wasm/engine.ts';
import {
  type CachedPageStoreOptions,
  copyIntoCachedPageStore,
  createCachedPageStore,
  openCachedPageStore,
} from '../../wasm/page-store/cached/store.ts';
import { createMemoryPageStore, restoreMemoryPageStore } from '../../wasm/page-store/memory.ts';
import type { VersionedPageStore } from '../../wasm/page-store/versions.ts';
import type { Volume } from '../../wasm/page-store/volumes/volume.ts';
import type { PageStore, Pin, PinKind } from '../../wasm/page-store.ts';
import type { CheckpointContent } from '../storage/contract.ts';
import type { QuorliteError } from '../util/error.ts';
import { ByteReader } from '../wire/bytes.ts';
import { type DatabaseId, databaseProtected, MAIN_ID } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';
import { isImportRequest, Op } from '../wire/operation.ts';
import * as Since from '../wire/since.ts';
import type { Capture } from './capture/capture.ts';
import { absenceOf, isHidden, readOnlyRefusal, refusesWrites } from './catalog/availability.ts';
import type { OpenDatabase, OpenDatabases } from './catalog/open-databases.ts';
import { replacesData } from './catalog/protection.ts';
import { type Checkpoints, pagesOf } from './checkpoint.ts';
import type { ClusterState } from './cluster-state.ts';
import type { PageStorage, StateMachineOptions } from './contract.ts';
import { Database } from './database/database.ts';
import { startCalls } from './database/module-calls.ts';
import { TableMarks } from './database/table-marks.ts';
import type { Trial } from './database/trial.ts';
import type { DatabaseRecord } from './modules/databases.ts';
import { Modules, type ModulesHost } from './modules/dispatch.ts';
import { type CommitTarget, PageCommits } from './pages/commits.ts';
import { EXPIRED, firstPages, type StagedCommit, stagedCommit } from './pages/staged.ts';
import { localFunctionsOf } from './reads/local-functions.ts';
import { Reads } from './reads/reads.ts';
import { type AdmittedEntry, Verdict } from './sessions/admission.ts';
import type { Settings } from './settings/state.ts';
import {
  grownAllowance,
  type ImportAllowance,
  importAllowance,
  NO_ALLOWANCE,
} from './staging/allowance.ts';
import { endsImport } from './staging/run-import.ts';
import type { StateModule } from './state-module.ts';
import type { Sliced, TimeSlicer } from './time-slicing.ts';

/** What all databases of a state machine share. */
export interface DatabaseHost {
  readonly options: Omit<StateMachineOptions, 'checkpoint'>;
  readonly cluster: ClusterState;
  readonly slicer: TimeSlicer;
  readonly open: OpenDatabases;
  readonly engine: Engine;
  /** The last applied entry. */
  readonly index: LogIndex;
  readonly databaseBytes: (id: DatabaseId) => number;
  readonly databaseHash: (id: DatabaseId) => string;
  readonly exceededLimits: ModulesHost['exceededLimits'];
  /** Set once a database has had `writeSteps`. */
  hasTenants: boolean;
}

export class DatabaseState implements OpenDatabase, ModulesHost, CommitTarget {
  record: DatabaseRecord;
  readonly store: Volume;
  readonly tables: TableMarks = new TableMarks();
  /** The owners of its checkpoint sections. A module is appended on first use. */
  readonly sections: StateModule[];
  /** The cluster's settings, lowered to this database's limits. */
  settings: Settings;
  /** Null until a module is used, or a checkpoint has its records. */
  modules: Modules | null = null;
  isDeleted = false;
  isApplying = false;
  /** An import has changed or exceeded the limit that observers apply. `useSettings` clears it. */
  hasOutgrownSettings = false;
  wasUsed = false;
  /** The entries with SQL that it has run since it was opened. */
  sqlEntries = 0;
  capture: Capture | undefined;
  /** What this node has sent to the current run of a move (`steps/move/reads.ts`). It is not replicated. */
  sending: { readonly run: LogIndex } | null = null;
  readonly #host: DatabaseHost;
  /** Null while the database is closed. */
  #connections: { readonly sql: Database; readonly reads: Reads } | null = null;
  readonly #pageCommits: PageCommits;
  /** The latest trial, until an entry with SQL is applied. */
  #trial: Trial | null = null;

  constructor(host: DatabaseHost, record: DatabaseRecord, store: Volume, sections: StateModule[]) {
    this.#host = host;
    this.record = record;
    this.store = store;
    this.settings = host.cluster.settings;
    this.sections = sections;
    this.#pageCommits = new PageCommits(this, host);
    sections.push(this.tables);
  }

  get tokens(): ModulesHost['tokens'] {
    return this.#host.cluster.tokens;
  }

  get databaseBytes(): ModulesHost['databaseBytes'] {
    return this.#host.databaseBytes;
  }

  get databaseHash(): ModulesHost['databaseHash'] {
    return this.#host.databaseHash;
  }

  get exceededLimits(): ModulesHost['exceededLimits'] {
    return this.#host.exceededLimits;
  }

  /** Whether it was deleted, has moved away, or has not arrived yet. */
  get isAbsent(): boolean {
    return this.isDeleted || isHidden(this.record);
  }

  /** The error for a call while it is absent. */
  absence(): QuorliteError {
    return absenceOf(this.isDeleted ? undefined : this.record);
  }

  /** Whether it refuses some writes, because it is read-only or being restored. */
  get isRestricted(): boolean {
    return refusesWrites(this.record) || this.modules?.pause !== undefined;
  }

  /** The error for an operation that it refuses. */
  refusal(code: number, isMaintenance?: boolean): QuorliteError | undefined {
    const duringRestore = this.modules?.pause && this.modules.refusal(code);
    return readOnlyRefusal(this.record, code, isMaintenance) ?? duringRestore;
  }

  /** The error for an operation that it refuses while it is protected. */
  protectionRefusal(operation: Uint8Array): QuorliteError | undefined {
    return replacesData(operation, this.store) ? databaseProtected(this.record.name) : undefined;
  }

  get staged(): StagedCommit | undefined {
    return this.modules?.recordsIfAny(stagedCommit)?.get('');
  }

  /** Excludes the pages that a restore or a page commit has staged. */
  get pageCount(): number {
    return this.staged?.basePages ?? (this.modules?.pause?.pages || this.store.pageCount);
  }

  /** Excludes the same pages. */
  pin(kind?: PinKind): Pin {
    return firstPages(this.store.pin(kind), this.pageCount, this.staged?.baseHash);
  }

  get sql(): Database {
    return this.#connect().sql;
  }

  get reads(): Reads {
    return this.#connect().reads;
  }

  #connect(): { readonly sql: Database; readonly reads: Reads } {
    this.wasUsed = true;
    if (this.#connections !== null) return this.#connections;
    if (this.isAbsent) throw this.absence();
    const host = this.#host;
    const { engine, options, slicer } = host;
    // Opening may close the database whose read is running.
    localFunctionsOf(options)?.refuseNestedRead();
    const isTransient = this.record.id !== MAIN_ID;
    if (isTransient) host.open.opened(this);
    const settings = () => this.settings.current;
    const modules = () => this.openModules();
    const sql = new Database(
      engine,
      this.store,
      this.tables,
      settings(),
      slicer,
      modules,
      options.thread,
    );
    sql.setSettings(settings(), this.settings.level, this.capture);
    const readMs = () => this.record.limits.readMs;
    const reads = new Reads(
      { ...options, engine, isTransient, readMs },
      sql,
      settings,
      () => host.index,
    );
    this.#connections = { sql, reads };
    return this.#connections;
  }

  /** Closes the engine instances until the next use. Open cursors continue. */
  disconnect(): void {
    this.#connections?.reads.close();
    this.#connections?.sql.close();
    this.#connections = null;
    this.sqlEntries = 0;
    this.capture?.detach();
    this.#host.open.closed(this);
  }

  get isWriting(): boolean {
    return this.isApplying || this.#trial?.isActive === true;
  }

  get engineBytes(): number {
    const open = this.#connections;
    return open === null ? 0 : open.sql.engineBytes + open.reads.pool.memoryBytes();
  }

  openModules(): Modules {
    return (this.modules ??= new Modules(this, this.sections));
  }

  /** Undefined if no module owns the section. */
  section(name: string): StateModule | undefined {
    return name === this.tables.section ? this.tables : this.openModules().section(name);
  }

  /** Runs the admitted commands. Returns whether the schema or the statistics changed. */
  run(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    const isOfPages =
      entry.runs === 1 && entry.input.bytes[entry.starts[0]!] === Op.pages && entry.count === 1;
    if (this.modules !== null || entry.calls > 0) {
      const { seed, wall } = entry.header;
      this.openModules().begin(this.#host.cluster.elapsed, index, seed, wall);
    }
    if (isOfPages) return this.#pageCommits.apply(entry, index);
    const { staged } = this;
    const dropsStaged = staged !== undefined && (entry.runs > 0 || staged.endsAt === EXPIRED);
    return dropsStaged ? this.#dropAndRun(entry, index) : this.#runCommands(entry, index);
  }

  *#dropAndRun(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    yield* this.#pageCommits.dropStaged();
    return yield* this.#runCommands(entry, index);
  }

  #runCommands(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    if (entry.runs === 0)
      return this.#connections?.sql.apply(entry, index) ?? this.#runCalls(entry, index);
    this.sqlEntries++;
    const trial = this.#trial;
    this.#trial = null;
    const running = this.sql.apply(entry, index, 'auto', trial?.take(entry));
    const isExempt = entry.count === 1 && this.#isExempt(entry.input.bytes, entry.starts[0]!);
    return isExempt ? this.#runImport(running, entry) : running;
  }

  /** Whether the operation at `start` may exceed the database's `maxBytes` and `schemaSteps`, or must end an allowance. */
  #isExempt(bytes: Uint8Array, start: number): boolean {
    return (
      isImportRequest(bytes, start) &&
      this.settings.level >= Since.unlimitedImports &&
      (this.settings !== this.#host.cluster.settings || this.#allowance !== NO_ALLOWANCE)
    );
  }

  get #allowance(): ImportAllowance {
    return this.modules?.recordsIfAny(importAllowance)?.get('') ?? NO_ALLOWANCE;
  }

  *#runImport(running: Sliced<boolean>, entry: AdmittedEntry): Sliced<boolean> {
    const [pagesBefore, before] = [this.store.pageCount, this.#allowance];
    const restore = this.#liftSizeLimits();
    const hasSchemaChanged = yield* running;
    restore();
    const { pageCount } = this.store;
    const { maxPageCount } = this.settings.current;
    const request = new ByteReader(entry.input.bytes, entry.starts[0]! + 2, entry.ends[0]);
    const growth = pageCount - pagesBefore;
    if (before !== NO_ALLOWANCE && endsImport(request, entry.outcomes[0]!))
      this.openModules().setImportAllowance(null);
    else if (growth > 0)
      this.openModules().setImportAllowance(
        grownAllowance(before, growth, pageCount, maxPageCount),
      );
    this.hasOutgrownSettings =
      (growth > 0 && pageCount > maxPageCount) ||
      this.#allowance.allowed !== before.allowed ||
      (hasSchemaChanged && (yield* this.#pageCommits.exceedsSchemaSteps()));
    return hasSchemaChanged;
  }

  /** Returns a function that puts the limits back in force. */
  #liftSizeLimits(): () => void {
    const { sql, capture } = this;
    const { current, level } = this.settings;
    const { maxPageCount, schemaSteps } = this.#host.cluster.settings.current;
    sql.setSettings({ ...current, maxPageCount, schemaSteps }, level, capture);
    return () => sql.setSettings(current, level, capture);
  }

  /** Runs an entry without SQL while the database is closed. Opening it could evict another one. */
  *#runCalls(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    const context = { index, modules: () => this.openModules() };
    if (entry.calls > 0) context.modules().restart();
    for (let ordinal = 0; ordinal < entry.count; ordinal++) {
      if (entry.verdicts[ordinal] !== Verdict.run) continue;
      entry.outcomes[ordinal] = startCalls(context, entry, ordinal)!;
      if (this.#host.slicer.due()) yield;
    }
    return false;
  }

  /** Advances the restore in progress, after the entry's commands have run. */
  *restore(entry: AdmittedEntry | null, checkpoints: Checkpoints): Sliced<void> {
    this.discardTrial();
    yield* this.#pageCommits.dropStaged();
    const { sql: database, reads, store } = this;
    const { engine, slicer } = this.#host;
    yield* this.modules!.restore(entry, { database, reads, checkpoints, engine, slicer, store });
  }

  /** For an entry of another database that has advanced this one's records. */
  *dropExpiredPages(): Sliced<void> {
    if (this.staged?.endsAt === EXPIRED) yield* this.#pageCommits.dropStaged();
  }

  closeWriter(): void {
    this.discardTrial();
    this.#connections?.sql.reopen();
  }

  /** New readers then load the schema and the statistics again. */
  retireReaders(): void {
    this.#connections?.reads.pool.retire();
  }

  /** `index` is the next log index. */
  startTrial(trial: Trial, index: LogIndex): void {
    this.sql.reopen();
    this.#trial = trial;
    const restore = this.#isExempt(trial.body, 0) ? this.#liftSizeLimits() : undefined;
    trial.start(this.sql.context, index);
    restore?.();
  }

  discardTrial(): void {
    this.#trial?.discard();
  }

  /** Adopts the cluster's settings and feature level, and its own limits, for the entries after `index`. */
  useSettings(index: LogIndex): void {
    this.discardTrial();
    this.hasOutgrownSettings = false;
    const { allowed } = this.#allowance;
    this.settings = this.#host.cluster.settings.limitedTo(this.record.limits, allowed);
    // The feed of an incoming database is that of its source.
    if (isHidden(this.record)) return;
    if (this.record.limits.writeSteps !== undefined) this.#host.hasTenants = true;
    const { current, level } = this.settings;
    const modules = current.changeMs ? this.openModules() : this.modules;
    this.capture = modules?.capture(index);
    this.#connections?.sql.setSettings(current, level, this.capture);
    this.retireReaders();
  }

  setEngine(engine: Engine): void {
    // The leader would otherwise adopt pages that the old engine wrote.
    this.discardTrial();
    this.#connections?.sql.setEngine(engine);
    this.#connections?.reads.pool.setEngine(engine);
  }

  close(): void {
    this.#connections?.reads.close();
    this.#connections?.sql.close();
    this.store.close();
  }
}

/** Loads the pages of the checkpoint, if any. Throws `CORRUPT`, `STORAGE_FAILED`. */
export function openPageStore(options: StateMachineOptions): PageStore & VersionedPageStore {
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
): PageStore & VersionedPageStore {
  const images = pages.images();
  const { index, pageCount, pageHash } = checkpoint.meta;
  if (images?.meta.index !== index) return copyIntoCachedPageStore(pagesOf(checkpoint), cached);
  return openCachedPageStore({ ...images, pageCount, hash: pageHash }, cached);
}
