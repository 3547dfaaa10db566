/**
 * The replicated state of one database: its pages and schema, the marks of its tables, and the records of its modules.
 * It also owns the connections to those pages. It reads the cluster's state, which never refers to a database.
 *
 * An entry reaches it three times. Admission asks which commands it refuses, `run` executes the others, and `commit` makes
 * the changed records visible. Connections open on first use, and an idle database closes them again.
 */

import type { Engine } from '../../wasm/engine.ts';
import type { Volume } from '../../wasm/page-store/volumes/volume.ts';
import type { Pin, PinKind } from '../../wasm/page-store.ts';
import type { QuorliteError } from '../util/error.ts';
import type { IdempotencyKey } from '../wire/command.ts';
import { type DatabaseId, databaseProtected, MAIN_ID } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';
import { Op, runsSql } from '../wire/operation.ts';
import * as Since from '../wire/since.ts';
import type { Capture } from './capture/capture.ts';
import { absenceOf, isHidden, readOnlyRefusal } from './catalog/availability.ts';
import type { OpenDatabase, OpenDatabases } from './catalog/open-databases.ts';
import { replacesData } from './catalog/protection.ts';
import type { ClusterState } from './cluster-state.ts';
import type { ChargeListener, StateMachineOptions } from './contract.ts';
import { Database } from './database/database.ts';
import { startCalls } from './database/module-calls.ts';
import { TableMarks } from './database/table-marks.ts';
import type { Trial } from './database/trial.ts';
import { type Features, featureOperationAt, type SizeExemption } from './features.ts';
import type { DatabaseRecord } from './modules/databases.ts';
import { Modules, type ModulesHost } from './modules/dispatch.ts';
import { type CommitTarget, PageCommits } from './pages/commits.ts';
import { EXPIRED, firstPages, type StagedCommit, stagedCommit } from './pages/staged.ts';
import { localFunctionsOf } from './reads/local-functions.ts';
import { Reads } from './reads/reads.ts';
import {
  type AdmissionTarget,
  type AdmittedEntry,
  operationOf,
  Verdict,
} from './sessions/admission.ts';
import { postponed } from './sessions/deferral.ts';
import type { Settings } from './settings/state.ts';
import type { StateModule } from './state-module.ts';
import type { Sliced, TimeSlicer } from './time-slicing.ts';

/** What a database asks the steps. `steps/contract.ts` describes each hook. */
export interface DatabaseHooks {
  refuseOperation(database: DatabaseState, code: number): QuorliteError | undefined;
  checkKey(database: DatabaseState, key: IdempotencyKey): void;
  rejectCommand(
    database: DatabaseState,
    entry: AdmittedEntry,
    ordinal: number,
  ): QuorliteError | undefined;
  holdsSql(database: DatabaseState): boolean;
  pageCount(database: DatabaseState): number | undefined;
}

/** What all databases of a state machine share. */
export interface DatabaseHost {
  readonly options: Omit<StateMachineOptions, 'checkpoint'>;
  readonly cluster: ClusterState;
  readonly steps: DatabaseHooks;
  readonly slicer: TimeSlicer;
  readonly open: OpenDatabases;
  /** The databases that this replica has found to be held. Some may have been released since. */
  readonly awaitingIndexCheck: Set<DatabaseState>;
  readonly engine: Engine;
  /** The last applied entry. */
  readonly index: LogIndex;
  readonly databaseBytes: (id: DatabaseId) => number;
  readonly databaseHash: (id: DatabaseId) => string;
  readonly exceededLimits: ModulesHost['exceededLimits'];
  /** Set once a database has had `writeSteps`. */
  hasTenants: boolean;
}

interface Connections {
  readonly sql: Database;
  readonly reads: Reads;
}

export class DatabaseState implements AdmissionTarget, OpenDatabase, ModulesHost, CommitTarget {
  /** See `StateMachine.onCharge`. */
  chargeListener: ChargeListener | undefined;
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
  /** An exempt operation has changed or exceeded the limit that observers apply. `useSettings` clears it. */
  hasOutgrownSettings = false;
  wasUsed = false;
  /** The entries with SQL that it has run since it was opened. */
  sqlEntries = 0;
  capture: Capture | undefined;
  readonly #host: DatabaseHost;
  /** Null while the database is closed. */
  #connections: Connections | null = null;
  readonly #pageCommits: PageCommits;
  /** The latest trial, until an entry with SQL is applied. */
  #trial: Trial | null = null;
  /** The last entry that would have discarded a trial, or that of the checkpoint. */
  #changedAt: LogIndex = 0;

  constructor(host: DatabaseHost, record: DatabaseRecord, store: Volume, sections: StateModule[]) {
    this.#host = host;
    this.record = record;
    this.store = store;
    this.settings = host.cluster.settings;
    this.sections = sections;
    this.#pageCommits = new PageCommits(this, host);
    sections.push(this.tables);
  }

  // Admission.

  /** Whether it was deleted, or the catalog hides it. */
  get isAbsent(): boolean {
    return this.isDeleted || isHidden(this.record);
  }

  /** The error for a call while it is absent. */
  absence(): QuorliteError {
    return absenceOf(this.isDeleted ? undefined : this.record);
  }

  protectionRefusal(entry: AdmittedEntry, ordinal: number): QuorliteError | undefined {
    if (!this.record.protected) return undefined;
    const isForbidden = replacesData(this.features, operationOf(entry, ordinal), this.store);
    return isForbidden ? databaseProtected(this.record.name) : undefined;
  }

  refusal(code: number, isMaintenance?: boolean): QuorliteError | undefined {
    const readOnly = readOnlyRefusal(this.record, code, isMaintenance);
    const refusal = readOnly ?? this.#host.steps.refuseOperation(this, code);
    // The pages of a commit are already computed.
    const usesIndexes = runsSql(code) && code !== Op.pages && !isMaintenance;
    return refusal ?? (usesIndexes && this.awaitsIndexCheck ? postponed() : undefined);
  }

  /** See `StateMachine.awaitsIndexCheck`. */
  get awaitsIndexCheck(): boolean {
    const { steps, awaitingIndexCheck } = this.#host;
    const awaitsIndexCheck = !this.isAbsent && steps.holdsSql(this);
    if (awaitsIndexCheck) awaitingIndexCheck.add(this);
    return awaitsIndexCheck;
  }

  checkKey(key: IdempotencyKey): void {
    this.#host.steps.checkKey(this, key);
  }

  rejection(entry: AdmittedEntry, ordinal: number): QuorliteError | undefined {
    return this.#host.steps.rejectCommand(this, entry, ordinal);
  }

  // Applying an entry.

  /** Runs the admitted commands. Returns whether the schema or the statistics changed. */
  run(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    const usesModules = this.modules !== null || entry.calls > 0;
    if (usesModules) {
      const { seed, wall } = entry.header;
      this.openModules().begin(this.#host.cluster.elapsed, index, seed, wall);
    }
    if (isPageCommit(entry)) return this.#pageCommits.apply(entry, index);

    // The pages of an unfinished commit follow the database's last page, where SQL would overwrite them.
    const { staged } = this;
    const dropsStaged = staged !== undefined && (entry.runs > 0 || staged.endsAt === EXPIRED);
    if (dropsStaged) return this.#dropAndRun(entry, index);
    return this.#runCommands(entry, index);
  }

  *#dropAndRun(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    yield* this.dropStagedPages();
    return yield* this.#runCommands(entry, index);
  }

  #runCommands(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    if (entry.runs > 0) return this.#runSql(entry, index);
    if (this.#connections === null) return this.#runCalls(entry, index);
    return this.#connections.sql.apply(entry, index);
  }

  #runSql(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    this.sqlEntries++;
    const trial = this.#trial?.isOf(entry) ? this.#trial : null;
    if (trial === null) this.discardTrial();
    const running = trial ? this.#adopt(trial, entry, index) : this.sql.apply(entry, index);
    if (entry.count !== 1) return running;
    const exemption = this.#exemptionAt(entry.input.bytes, entry.starts[0]!);
    return exemption === undefined ? running : this.#runExempt(running, entry, exemption);
  }

  *#adopt(trial: Trial, entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    const prepared = yield* trial.take(this.#host.slicer);
    this.discardTrial();
    return yield* this.sql.apply(entry, index, 'auto', prepared);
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

  /** Finishes the entry at `index`, after its commands and the steps have run. */
  commit(index: LogIndex, hasSchemaChanged: boolean): void {
    const { wall, settings } = this.#host.cluster;
    this.modules?.commit(wall);
    if (this.modules?.isCaptureOutdated) this.useSettings(index);
    const hasObsoleteMarks = this.tables.schemaChangedAt === index;
    if (hasObsoleteMarks && settings.level >= Since.boundedNames) this.tables.prune();
    if (hasSchemaChanged) this.retireReaders();
  }

  // Operations that may exceed the database's own limits.

  get hasOwnLimits(): boolean {
    return this.settings !== this.#host.cluster.settings;
  }

  /** Defined if the operation at `start` is exempt from the database's `maxBytes` and `schemaSteps`. */
  #exemptionAt(bytes: Uint8Array, start: number): SizeExemption | undefined {
    const exemption = featureOperationAt(this.features, bytes, start)?.sizeExemption;
    return exemption?.applies(this) ? exemption : undefined;
  }

  /** Runs an entry under the cluster's limits. */
  *#runExempt(
    running: Sliced<boolean>,
    entry: AdmittedEntry,
    exemption: SizeExemption,
  ): Sliced<boolean> {
    const pagesBefore = this.store.pageCount;
    const extraPagesBefore = this.features.extraPages(this);
    const resetLimits = this.#liftSizeLimits();
    const hasSchemaChanged = yield* running;
    resetLimits();

    const { pageCount } = this.store;
    const growth = pageCount - pagesBefore;
    exemption.record(this, entry, growth);

    const hasExceededSize = growth > 0 && pageCount > this.settings.current.maxPageCount;
    const hasNewLimit = this.features.extraPages(this) !== extraPagesBefore;
    this.hasOutgrownSettings = hasExceededSize || hasNewLimit;
    if (hasSchemaChanged && !this.hasOutgrownSettings)
      this.hasOutgrownSettings = yield* this.#pageCommits.exceedsSchemaSteps();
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

  // Trial runs of long writes.

  /** `index` is the next log index. */
  startTrial(trial: Trial, index: LogIndex): void {
    // Its result could differ from that of the leader's trial.
    if (trial.after < this.#changedAt) {
      trial.discard();
      return;
    }
    this.sql.reopen();
    this.#trial = trial;
    const isExempt = this.#exemptionAt(trial.body, 0) !== undefined;
    const resetLimits = isExempt ? this.#liftSizeLimits() : undefined;
    trial.start(this.sql.context, index);
    resetLimits?.();
  }

  discardTrial(): void {
    const trial = this.#trial;
    this.#trial = null;
    const { index, slicer } = this.#host;
    if (slicer.busy) this.#changedAt = index + 1;
    trial?.discard();
  }

  /** For a state that was loaded, and is that of the entry at `index`. */
  resumeAt(index: LogIndex): void {
    this.#changedAt = index;
  }

  // Settings and engine.

  /** Adopts the cluster's settings and feature level, and its own limits, for the entries after `index`. */
  useSettings(index: LogIndex): void {
    this.discardTrial();
    this.hasOutgrownSettings = false;
    const extraPages = this.features.extraPages(this);
    this.settings = this.#host.cluster.settings.limitedTo(this.record.limits, extraPages);
    // A hidden database runs nothing, and its change feed must stay as it is.
    if (isHidden(this.record)) return;
    const isTenant = this.record.limits.writeSteps !== undefined;
    if (isTenant) this.#host.hasTenants = true;
    const { current, level } = this.settings;
    const hasChangeFeed = current.changeMs > 0;
    if (hasChangeFeed) this.openModules();
    this.capture = this.modules?.capture(index);
    this.#connections?.sql.setSettings(current, level, this.capture);
    this.retireReaders();
  }

  setEngine(engine: Engine): void {
    // The leader would otherwise adopt pages that the old engine wrote.
    this.discardTrial();
    this.#connections?.sql.setEngine(engine);
    this.#connections?.reads.pool.setEngine(engine);
  }

  // Pages.

  get staged(): StagedCommit | undefined {
    return this.modules?.recordsIfAny(stagedCommit)?.get('');
  }

  /** Excludes the pages that a page commit or a step has staged. */
  get pageCount(): number {
    return this.staged?.basePages ?? this.#host.steps.pageCount(this) ?? this.store.pageCount;
  }

  /** Excludes the same pages. */
  pin(kind?: PinKind): Pin {
    return firstPages(this.store.pin(kind), this.pageCount, this.staged?.baseHash);
  }

  /** Abandons the page commit that is being staged, if any. */
  dropStagedPages(): Sliced<void> {
    return this.#pageCommits.dropStaged();
  }

  /** For an entry of another database that has advanced this one's records. */
  *dropExpiredPages(): Sliced<void> {
    if (this.staged?.endsAt === EXPIRED) yield* this.#pageCommits.dropStaged();
  }

  // Modules, and what they read of the cluster.

  openModules(): Modules {
    this.modules ??= new Modules(this, this.sections);
    return this.modules;
  }

  /** Undefined if no module owns the section. */
  section(name: string): StateModule | undefined {
    return name === this.tables.section ? this.tables : this.openModules().section(name);
  }

  get features(): Features {
    return this.#host.options.features;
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

  // Connections.

  get sql(): Database {
    return this.#connect().sql;
  }

  get reads(): Reads {
    return this.#connect().reads;
  }

  #connect(): Connections {
    this.wasUsed = true;
    this.#connections ??= this.#openConnections();
    return this.#connections;
  }

  #openConnections(): Connections {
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
      options.features,
      this.store,
      this.tables,
      settings(),
      slicer,
      modules,
      options.thread,
    );
    sql.context.charge = (account, steps) => this.chargeListener?.(account, steps);
    sql.setSettings(settings(), this.settings.level, this.capture);
    const readMs = () => this.record.limits.readMs;
    const reads = new Reads(
      { ...options, engine, isTransient, readMs },
      sql,
      settings,
      () => host.index,
    );
    return { sql, reads };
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

  closeWriter(): void {
    this.discardTrial();
    this.#connections?.sql.reopen();
  }

  /** New readers then load the schema and the statistics again. */
  retireReaders(): void {
    this.#connections?.reads.pool.retire();
  }

  close(): void {
    this.#connections?.reads.close();
    this.#connections?.sql.close();
    this.store.close();
  }
}

function isPageCommit({ count, runs, input, starts }: AdmittedEntry): boolean {
  const isAlone = count === 1 && runs === 1;
  return isAlone && input.bytes[starts[0]!] === Op.pages;
}
