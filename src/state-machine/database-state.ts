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
import type { PageStore } from '../../wasm/page-store.ts';
import type { CheckpointContent } from '../storage/contract.ts';
import type { LogIndex } from '../wire/entry.ts';
import { type Checkpoints, pagesOf } from './checkpoint.ts';
import type { ClusterState } from './cluster-state.ts';
import type { PageStorage, StateMachineOptions } from './contract.ts';
import { Database } from './database/database.ts';
import { TableMarks } from './database/table-marks.ts';
import type { Trial } from './database/trial.ts';
import { Modules } from './modules/dispatch.ts';
import { Reads } from './reads/reads.ts';
import type { AdmittedEntry } from './sessions/admission.ts';
import type { StateModule } from './state-module.ts';
import type { Sliced, TimeSlicer } from './time-slicing.ts';

export class DatabaseState {
  readonly store: PageStore;
  readonly tables: TableMarks = new TableMarks();
  readonly sql: Database;
  readonly reads: Reads;
  /** Null until a module is used, or a checkpoint has its records. */
  modules: Modules | null = null;
  readonly #cluster: ClusterState;
  readonly #sections: StateModule[];
  /** The latest trial, until an entry with SQL is applied. */
  #trial: Trial | null = null;

  /** Appends the owners of its checkpoint sections to `sections`, each module on first use. */
  constructor(
    options: StateMachineOptions,
    store: PageStore,
    cluster: ClusterState,
    sections: StateModule[],
    slicer: TimeSlicer,
    applied: () => LogIndex,
  ) {
    const { engine, thread } = options;
    const settings = () => cluster.settings.current;
    const modules = () => this.openModules();
    this.store = store;
    this.#cluster = cluster;
    this.#sections = sections;
    sections.push(this.tables);
    this.sql = new Database(engine, store, this.tables, settings(), slicer, modules, thread);
    this.reads = new Reads(options, this.sql, settings, applied);
  }

  openModules(): Modules {
    return (this.modules ??= new Modules(this.#cluster, this.#sections));
  }

  /** Runs the admitted commands. Returns whether the schema or the statistics changed. */
  run(entry: AdmittedEntry, index: LogIndex): Sliced<boolean> {
    if (this.modules !== null || entry.calls > 0) {
      const { seed, wall } = entry.header;
      this.openModules().begin(this.#cluster.elapsed, index, seed, wall);
    }
    const trial = entry.runs > 0 ? this.#trial : null;
    if (trial !== null) this.#trial = null;
    return this.sql.apply(entry, index, 'auto', trial?.take(entry));
  }

  /** Advances the restore in progress, after the entry's commands have run. */
  restore(entry: AdmittedEntry, engine: Engine, checkpoints: Checkpoints): Sliced<void> {
    this.discardTrial();
    const { sql: database, reads, store } = this;
    const { slicer } = database.context;
    return this.modules!.restore(entry, { database, reads, checkpoints, engine, slicer, store });
  }

  /** `index` is the next log index. */
  startTrial(trial: Trial, index: LogIndex): void {
    this.#trial = trial;
    this.sql.reopen();
    trial.start(this.sql.context, index);
  }

  discardTrial(): void {
    this.#trial?.discard();
  }

  /** Adopts the cluster's settings and feature level for the entries after `index`. */
  useSettings(index: LogIndex): void {
    const { current, level } = this.#cluster.settings;
    const modules = current.changeMs ? this.openModules() : this.modules;
    this.sql.setSettings(current, level, modules?.capture(index));
    this.reads.pool.retire();
  }

  setEngine(engine: Engine): void {
    // The leader would otherwise adopt pages that the old engine wrote.
    this.discardTrial();
    this.sql.setEngine(engine);
    this.reads.pool.setEngine(engine);
  }

  close(): void {
    this.reads.close();
    this.sql.close();
    this.store.close();
  }
}

/** Loads the pages of the checkpoint, if any. Throws `CORRUPT`, `STORAGE_FAILED`. */
export function openPageStore(options: StateMachineOptions): PageStore {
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
