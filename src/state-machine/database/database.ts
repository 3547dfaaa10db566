/**
 * Applies the writes of a log entry in one SQLite transaction; from which size on a thread does it, and what happens
 * when COMMIT fails.
 */
import { type Engine, SqlError } from '../../../wasm/engine.ts';
import type { PageStore } from '../../../wasm/page-store.ts';
import { QuorliteError } from '../../wire/error.ts';
import { Op } from '../../wire/operation.ts';
import type { OperationResult } from '../../wire/result.ts';
import { type AdmittedEntry, Verdict } from '../admission.ts';
import type { Capture } from '../capture/capture.ts';
import { atOnce, type Pace, type Sliced } from '../pace.ts';
import type { ClusterSettings } from '../settings.ts';
import type { Maintenance } from '../sql-text.ts';
import { Commands } from './commands.ts';
import { CommandContext, type CommandModules } from './context.ts';
import { EntryTransaction } from './entry-transaction.ts';
import type { EntryThread } from './entry-work.ts';
import { isCrash, publicError, TakesLong } from './errors.ts';
import type { TableMarks } from './tables.ts';
import { vacuum } from './vacuum.ts';

/** An entry of so many bytes is left to a thread at once, where there is one. */
const LONG_ENTRY_BYTES = 4 * 1024 * 1024;
/** A larger database is vacuumed in a thread, where there is one. */
const VACUUM_PAGES = 256;

/** The module of SQL. */
export class Database {
  readonly store: PageStore;
  readonly tables: TableMarks;
  readonly #context: CommandContext;
  readonly #transaction: EntryTransaction;
  /** Made with the first entry that has commands. */
  #made: Commands | null = null;
  /** Applies what would take long here. */
  readonly #thread: EntryThread | undefined;
  /** The store's epoch before the entry. */
  #epoch = 0;
  /** Entries that a thread applied. */
  #leftEntries = 0;

  constructor(
    engine: Engine,
    store: PageStore,
    tables: TableMarks,
    settings: ClusterSettings,
    pace: Pace,
    modules: () => CommandModules,
    thread?: EntryThread,
  ) {
    this.#thread = thread;
    this.store = store;
    this.tables = tables;
    this.#context = new CommandContext(this.tables, pace, modules);
    this.#context.settings = settings;
    this.#transaction = new EntryTransaction(
      engine,
      store,
      this.#context.host,
      this.#context,
      settings,
      (past) => this.#commands.runAgain(past),
    );
  }

  get #commands(): Commands {
    return (this.#made ??= new Commands(this.#context, this.#transaction));
  }

  /** Changed settings, the feature level and who notes changes, from the next entry on. */
  setSettings(settings: ClusterSettings, level: number, capture?: Capture): void {
    // What an instance has compiled depends on who hears of its rows.
    if (capture !== this.#context.capture) this.#transaction.renewBare();
    this.#context.capture = capture;
    this.#context.settings = settings;
    this.#context.level = level;
    this.#transaction.setSettings(settings);
  }

  /**
   * Runs the commands that were admitted for the database and writes their outcomes. Returns whether schema or
   * statistics changed. Throws `CannotApply` when this node cannot go on.
   */
  *apply(admission: AdmittedEntry, index: number): Sliced<boolean> {
    const context = this.#context;
    context.mayLeave = this.#thread?.isUsable === true;
    try {
      return yield* this.#applyHere(admission, index, false);
    } catch (error) {
      if (!(error instanceof TakesLong)) throw error;
    }
    // What the instance knows of pages will be outdated.
    this.#transaction.renewBare();
    this.tables.revert();
    const result = yield* this.#thread!.apply(this.store, context, admission);
    if (result !== null) {
      this.#leftEntries++;
      return result.schemaChanged;
    }
    context.mayLeave = false;
    return yield* this.#applyHere(admission, index, false);
  }

  /** The same on a fresh instance, without a thread: each run is canonical. */
  applyAnew(admission: AdmittedEntry, index: number): Sliced<boolean> {
    return this.#applyHere(admission, index, true);
  }

  *#applyHere(admission: AdmittedEntry, index: number, anew: boolean): Sliced<boolean> {
    const { header } = admission;
    const commands = this.#commands;
    commands.begin(admission);
    const context = this.#context;
    context.begin(admission.input);
    context.index = index;
    context.wall = header.wall;
    this.#transaction.host.wall = header.wall;
    this.#transaction.host.entropy.seed(header.seed);
    this.#transaction.start();
    this.tables.begin();
    if (admission.runs > 0) yield* this.#applyCommands(admission, anew);
    else if (admission.calls > 0) yield* commands.runAll(admission);
    if (commands.schemaChanged) this.#reload(index);
    commands.end();
    return commands.schemaChanged;
  }

  *#applyCommands(admission: AdmittedEntry, anew: boolean): Sliced<void> {
    const { mayLeave } = this.#context;
    if (mayLeave && admission.input.bytes.length >= LONG_ENTRY_BYTES) throw new TakesLong();
    const maintenance = this.#loneMaintenance(admission);
    if (maintenance === 'vacuum') {
      if (mayLeave && this.store.pageCount > VACUUM_PAGES) throw new TakesLong();
      this.#vacuum(admission);
      return;
    }
    // What PRAGMA optimize does depends on what the connection has run before: on all replicas nothing.
    if (maintenance === 'optimize') this.#reloadSurviving();
    this.#context.alone = maintenance !== null;
    this.#epoch = this.store.epoch;
    if (anew || !this.#begin()) yield* this.#transaction.renew();
    for (;;) {
      yield* this.#commands.runAll(admission);
      const failure = this.#commit();
      if (failure === null || (yield* this.#commitFailed(admission, failure))) return;
    }
  }

  /** Begins the transaction; false when it needs a fresh instance for that. */
  #begin(): boolean {
    try {
      this.#transaction.begin();
      return true;
    } catch (error) {
      if (!isCrash(error)) throw error;
      this.#transaction.crashed(error);
      return false;
    }
  }

  /** Commits; returns what went wrong, or null. */
  #commit(): SqlError | null {
    try {
      this.#transaction.writer.exec('COMMIT');
      return null;
    } catch (error) {
      if (error instanceof SqlError) return error;
      throw error;
    }
  }

  /** Ends the entry after a COMMIT failed; false when the commands must run again, in careful mode. */
  *#commitFailed(admission: AdmittedEntry, first: SqlError): Sliced<boolean> {
    const transaction = this.#transaction;
    for (let error: SqlError | null = first; error !== null; error = this.#commit()) {
      if (isCrash(error)) {
        // A crash behind the commit point looks like a failure; the store knows better.
        if (this.store.epoch !== this.#epoch) {
          transaction.renewBare();
          return true;
        }
        transaction.crashed(error);
        yield* transaction.renew();
      } else if (!this.#commands.careful) {
        this.#commands.careful = true;
        // Below level 2 guards see what the first attempt has marked.
        if (this.#context.level > 1) this.tables.revert();
        yield* transaction.restart(this.#commands.schemaChanged);
        return false;
      } else {
        this.#failAll(admission, publicError(error));
        transaction.rollback();
        return true;
      }
    }
    return true;
  }

  #failAll({ calls, count, verdicts, outcomes }: AdmittedEntry, error: QuorliteError): void {
    const { index } = this.#context;
    if (calls > 0) this.#context.modules().restart();
    for (let ordinal = 0; ordinal < count; ordinal++) {
      if (verdicts[ordinal] === Verdict.run) outcomes[ordinal] = { ok: false, index, error };
    }
  }

  /** Which maintenance the entry consists of, or null. */
  #loneMaintenance({ count, verdicts, starts, input }: AdmittedEntry): Maintenance | null {
    const start = starts[0]!;
    if (count !== 1 || verdicts[0] !== Verdict.run || input.bytes[start] !== Op.execute)
      return null;
    input.at = start + 2;
    try {
      return this.#context.texts.read(input).maintenance;
    } catch (error) {
      if (error instanceof QuorliteError) return null;
      throw error;
    }
  }

  #vacuum(admission: AdmittedEntry): void {
    const { index } = this.#context;
    this.#commands.schemaChanged = true;
    this.#context.alone = true;
    admission.outcomes[0] = vacuum({
      transaction: this.#transaction,
      store: this.store,
      index,
      memoryBytes: this.#context.settings.hardMemoryBytes,
      attempt: (canonical) => this.#attemptVacuum(canonical),
    });
  }

  #attemptVacuum(canonical: boolean): OperationResult {
    const { writer, host } = this.#transaction;
    host.entropy.start(0);
    writer.beginCommand({ ...this.#commands.budgetOf(0, canonical), memoryBytes: Infinity });
    try {
      return atOnce(this.#commands.run(0));
    } finally {
      writer.endCommand();
    }
  }

  /** Pages were changed behind the writer's back. */
  reopen(): void {
    this.#transaction.renewBare();
  }

  #reload(index: number): void {
    this.tables.schemaChanged(index);
    this.#reloadSurviving();
  }

  #reloadSurviving(): void {
    this.#context.schema++;
    try {
      this.#transaction.writer.reloadSchema();
    } catch (error) {
      if (!isCrash(error)) throw error;
      // A fresh instance loads it.
      this.#transaction.renewBare();
    }
  }

  stats(): { readonly [name: string]: number } {
    return {
      ...this.#transaction.stats,
      leftEntries: this.#leftEntries,
      engineBytes: this.#transaction.engineBytes,
      pageBytes: this.store.bytesHeld,
      pages: this.store.pageCount,
    };
  }

  /** Incremented whenever the schema may have changed. */
  get schema(): number {
    return this.#context.schema;
  }

  close(): void {
    this.#thread?.close();
    this.#transaction.close();
  }
}
