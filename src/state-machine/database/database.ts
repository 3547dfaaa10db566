/**
 * The replicated SQL database. `apply` runs all writes of a log entry in one SQLite transaction.
 *
 * Each command first runs under the soft limits. If it reaches one, the result may depend on the connection's history,
 * so it runs again on a fresh engine instance under the hard limits. That attempt is *canonical*: every replica gets
 * the same result from it. An entry that would block the event loop moves to a thread.
 */
import { type Budget, type Engine, SqlError } from '../../../wasm/engine.ts';
import { hardStepLimit, PREPARE_BYTES } from '../../../wasm/limits.ts';
import type { PageStore } from '../../../wasm/page-store.ts';
import { malformed } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { Op, operationIsSlow } from '../../wire/operation.ts';
import type { CommandOutcome, OperationResult } from '../../wire/result.ts';
import { type AdmittedEntry, Verdict } from '../admission.ts';
import type { Capture } from '../capture/capture.ts';
import { atOnce, type Pace, type Sliced } from '../pace.ts';
import type { ClusterSettings } from '../settings.ts';
import type { Maintenance } from '../sql-text.ts';
import { runBatch } from './batch.ts';
import { startCalls } from './calls.ts';
import { CommandContext, type CommandModules, runExecute, runLongExecute } from './context.ts';
import { EntryTransaction, type Past } from './entry-transaction.ts';
import type { EntryThread } from './entry-work.ts';
import { isCrash, isLimit, PartFailed, publicError, TakesLong } from './errors.ts';
import { runMigrate } from './migrations.ts';
import { PartialFailures } from './partial-failure.ts';
import { slicedSavepoint } from './savepoint.ts';
import type { TableMarks } from './tables.ts';
import { runTxn } from './txn.ts';
import { vacuum } from './vacuum.ts';

/** An entry of so many bytes is left to a thread at once, where there is one. */
const LONG_ENTRY_BYTES = 4 * 1024 * 1024;
/** A larger database is vacuumed in a thread, where there is one. */
const VACUUM_PAGES = 256;

/** A statement of so many bytes is compiled and run in two slices. */
const LONG_BYTES = 16_384;
/** Steps of one statement, where a thread takes over what would take longer: some 10 to 30 ms. */
export const LOOP_STEPS = 200;
/** Statements that are run again, at most, since others of the same batch end the transaction: it could be half their square. */
const AGAIN_MAX = 100_000;

/** A run of a command that ended with an error. */
interface FailedAttempt {
  readonly error: unknown;
  readonly canonical: boolean;
  /** Changes that the connection had counted before. */
  readonly before: number;
}

/**
 * `auto` moves a long entry to a thread, if there is one. `local` never does. `fresh` also starts on a new engine
 * instance, so that every attempt is canonical.
 */
type ApplyMode = 'auto' | 'local' | 'fresh';

export class Database {
  readonly store: PageStore;
  readonly tables: TableMarks;
  readonly context: CommandContext;
  readonly #transaction: EntryTransaction;
  readonly #budget: { -readonly [K in keyof Budget]: Budget[K] } = { steps: 0, memoryBytes: 0 };
  readonly #partial = new PartialFailures();
  #admission: AdmittedEntry | null = null;
  /** Whether this entry changed the schema or the statistics. */
  #schemaChanged = false;
  /** Set after a failed COMMIT: see `#runCarefully`. */
  #careful = false;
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
    this.context = new CommandContext(this.tables, pace, modules);
    this.context.settings = settings;
    this.#transaction = new EntryTransaction(engine, store, this.context, settings, (past) =>
      this.#runAgain(past),
    );
  }

  /** Changed settings, the feature level and who notes changes, from the next entry on. */
  setSettings(settings: ClusterSettings, level: number, capture?: Capture): void {
    // What an instance has compiled depends on who hears of its rows.
    if (capture !== this.context.capture) this.#transaction.renewBare();
    this.context.capture = capture;
    this.context.settings = settings;
    this.context.level = level;
    this.#transaction.setSettings(settings);
  }

  /**
   * Runs the admitted commands in one transaction and writes their outcomes. Returns whether the schema or the
   * statistics changed. Throws `CannotApply` if the node must stop.
   */
  *apply(admission: AdmittedEntry, index: number, mode: ApplyMode = 'auto'): Sliced<boolean> {
    const { context } = this;
    this.#admission = admission;
    this.#schemaChanged = false;
    this.#careful = false;
    context.begin(admission.input);
    context.index = index;
    context.wall = context.host.wall = admission.header.wall;
    context.host.entropy.seed(admission.header.seed);
    context.mayLeave = mode === 'auto' && this.#thread?.isUsable === true;
    this.#transaction.start();
    this.tables.begin();
    try {
      if (admission.runs === 0) {
        if (admission.calls > 0) yield* this.#runCommands(admission);
      } else if (context.mayLeave && admission.input.bytes.length >= LONG_ENTRY_BYTES) {
        throw new TakesLong();
      } else {
        const maintenance = this.#loneMaintenance(admission);
        context.alone = maintenance !== null;
        // PRAGMA optimize depends on the connection's history, so every replica clears it first.
        if (maintenance === 'optimize') this.#reloadSchema();
        if (maintenance === 'vacuum') this.#vacuum(admission);
        else {
          this.#epoch = this.store.epoch;
          if (mode === 'fresh' || !this.#begin()) yield* this.#transaction.renew();
          for (;;) {
            yield* this.#runCommands(admission);
            const failure = this.#commit();
            if (failure === null || (yield* this.#commitFailed(admission, failure))) break;
          }
        }
      }
    } catch (error) {
      if (error instanceof TakesLong) return yield* this.#offload(admission, index);
      throw error;
    }
    if (this.#schemaChanged) {
      this.tables.schemaChanged(index);
      this.#reloadSchema();
    }
    this.#admission = null;
    return this.#schemaChanged;
  }

  /** Runs all commands that were admitted and writes their outcomes. */
  *#runCommands(admission: AdmittedEntry): Sliced<void> {
    const { count, verdicts, outcomes, starts, ends, input, calls } = admission;
    if (calls > 0) this.context.modules().restart();
    for (let ordinal = 0; ordinal < count; ordinal++) {
      if (verdicts[ordinal] !== Verdict.run) continue;
      const start = starts[ordinal]!;
      if (calls > 0 && admission.hasCalls(start)) {
        outcomes[ordinal] =
          startCalls(this.context, admission, ordinal) ?? (yield* this.#runWithCalls(ordinal));
        if (this.context.pace.due()) yield;
        continue;
      }
      const isShort = ends[ordinal]! - start < LONG_BYTES;
      const single = isShort && input.bytes[start] === Op.execute && !this.#careful;
      const tried = single ? this.#attemptShort(ordinal) : null;
      outcomes[ordinal] =
        tried !== null && 'ok' in tried ? tried : yield* this.#runWithRetries(ordinal, tried);
      if (this.context.pace.due()) yield;
    }
  }

  /** Runs the SQL of a transaction; what its operations of modules did stays when it succeeds. */
  *#runWithCalls(ordinal: number): Sliced<CommandOutcome> {
    const outcome = yield* this.#runWithRetries(ordinal, null);
    this.context.modules().settle(outcome.ok);
    return outcome;
  }

  /** Runs a command to its outcome, whatever attempts that takes; `failed` is one that was made. */
  *#runWithRetries(ordinal: number, failed: FailedAttempt | null): Sliced<CommandOutcome> {
    const transaction = this.#transaction;
    const ended = new Map<number, QuorliteError>();
    const mostAgain = this.context.level > 1 ? AGAIN_MAX : Infinity;
    let skip: typeof ended | null = null;
    let again = 0;
    for (let next = failed; ; next = null) {
      if (next === null && this.context.pace.due()) yield;
      const tried = next ?? (yield* this.#attempt(ordinal, skip));
      if ('ok' in tried) return tried;
      const { error, canonical, before } = tried;
      if (isCrash(error)) {
        transaction.crashed(error);
        yield* transaction.renew();
      } else if (isLimit(error) && !canonical) {
        if (this.context.mayLeave) throw new TakesLong();
        transaction.stats.canonicalRuns++;
        if (this.context.pace.due()) yield;
        yield* transaction.renew();
      } else if (error instanceof PartFailed && again < mostAgain) {
        skip = ended.set(error.part, error.error);
        again += ordinal + error.part;
        yield* this.#undo(canonical);
      } else {
        const failure = again < mostAgain ? publicError(error) : tooManyEnds(ended.size);
        if (
          isLimit(error) ||
          this.#leftSomething(before, error) ||
          this.#leftUncounted(ordinal, failure)
        ) {
          yield* this.#undo(canonical);
          transaction.leaveOut();
        } else {
          transaction.keep(ordinal, skip, false);
        }
        return { ok: false, index: this.context.index, error: failure };
      }
    }
  }

  /** One run of a command under its limits. */
  *#attempt(
    ordinal: number,
    skip: ReadonlyMap<number, QuorliteError> | null,
  ): Sliced<CommandOutcome | FailedAttempt> {
    const { pristine: canonical, writer } = this.#transaction;
    const before = writer.totalChanges();
    try {
      this.#beginAttempt(ordinal, skip, canonical);
      let result: OperationResult;
      try {
        result = yield* this.#run(ordinal);
      } catch (error) {
        if (!isCrash(error)) this.#endAttempt();
        throw error;
      }
      return this.#succeeded(ordinal, skip, result);
    } catch (error) {
      return { error, canonical, before };
    }
  }

  /** The first run of a single statement, nearly always the only one. It cannot be cut, and work in slices has its price. */
  #attemptShort(ordinal: number): CommandOutcome | FailedAttempt {
    const { pristine: canonical, writer } = this.#transaction;
    const before = writer.totalChanges();
    try {
      this.#beginAttempt(ordinal, null, canonical);
      let result: OperationResult;
      try {
        this.#seekCommand(ordinal);
        this.context.input.u8();
        result = runExecute(this.context);
      } catch (error) {
        if (!isCrash(error)) this.#endAttempt();
        throw error;
      }
      return this.#succeeded(ordinal, null, result);
    } catch (error) {
      return { error, canonical, before };
    }
  }

  /** Gives a command its seed and its limits. */
  #beginAttempt(
    ordinal: number,
    skip: ReadonlyMap<number, QuorliteError> | null,
    canonical: boolean,
  ): void {
    const { writer, host } = this.#transaction;
    const context = this.context;
    host.entropy.start(ordinal);
    context.skip = skip;
    context.canonical = canonical;
    context.hasPassed = false;
    writer.beginCommand(this.#budgetOf(ordinal, canonical));
  }

  #succeeded(
    ordinal: number,
    skip: ReadonlyMap<number, QuorliteError> | null,
    result: OperationResult,
  ): CommandOutcome {
    this.#endAttempt();
    this.context.settle();
    this.#transaction.keep(ordinal, skip, true);
    return { ok: true, index: this.context.index, result };
  }

  /** A run ended, well or not: a migration that failed leaves the files before it. */
  #endAttempt(): void {
    const { writer } = this.#transaction;
    writer.endCommand();
    if (writer.schemaOrStatisticsChanged()) this.#schemaChanged = true;
  }

  /** Runs a command again that is known to end. */
  *#runAgain({ ordinal, skip, ok }: Past): Sliced<void> {
    const context = this.context;
    context.skip = skip;
    context.canonical = true;
    context.hasPassed = ok;
    yield* this.#run(ordinal);
  }

  /** One run of a command, to which its limits were given. */
  #run(ordinal: number): Sliced<OperationResult> {
    this.#seekCommand(ordinal);
    return this.#careful ? this.#runCarefully() : this.#dispatch();
  }

  /** The command's operation stands where the context reads. */
  #seekCommand(ordinal: number): void {
    const { starts, ends, texts, scopes, calls } = this.#admission!;
    const context = this.context;
    context.start();
    if (calls > 0) context.answers = context.modules().answersOf(ordinal);
    context.scope = scopes[ordinal]!;
    context.textAt = texts[ordinal]!;
    context.end = ends[ordinal]!;
    context.input.at = starts[ordinal]!;
  }

  *#dispatch(): Sliced<OperationResult> {
    const op = this.context.input.u8() as Op;
    switch (op) {
      case Op.execute:
        return yield* runLongExecute(this.context);
      case Op.txn:
        return yield* runTxn(this.context);
      case Op.batch:
        return yield* runBatch(this.context);
      case Op.migrate:
        return yield* runMigrate(this.context);
      case Op.openSession:
      case Op.closeSession:
      case Op.tick:
      case Op.settings:
        throw malformed(`operation ${op}, which runs no SQL`);
      default:
        op satisfies never;
        throw malformed(`operation ${op}`);
    }
  }

  /** The limits of a first or of a canonical run. */
  #budgetOf(ordinal: number, canonical: boolean): Budget {
    const { starts, input } = this.#admission!;
    const { softSteps, hardSteps, slowSteps } = this.context.settings;
    const body = input.bytes;
    const start = starts[ordinal]!;
    const budget = this.#budget;
    const slow =
      (body[start] === Op.migrate || body[start + 1] !== 0) && operationIsSlow(body, start);
    if (slow) budget.steps = canonical ? hardStepLimit(slowSteps) : slowSteps;
    else budget.steps = canonical ? hardSteps : softSteps;
    budget.memoryBytes = this.#transaction.memoryLeft(canonical);
    budget.prepareBytes = canonical ? PREPARE_BYTES.hard : PREPARE_BYTES.soft;
    const mayLeave = this.context.mayLeave && !canonical;
    budget.statementSteps = mayLeave ? LOOP_STEPS : Infinity;
    budget.watch = mayLeave ? this.context.pace : undefined;
    return budget;
  }

  /** Whether a failed command ended the transaction or left rows behind. */
  #leftSomething(before: number, error: unknown): boolean {
    const { writer } = this.#transaction;
    const { undone, capture } = this.context;
    return (
      writer.autocommit() ||
      (!undone && (writer.totalChanges() !== before || capture?.forget(error) === false))
    );
  }

  /** The same for rows of triggers, which stay below feature level 2. All but single statements have a savepoint. */
  #leftUncounted(ordinal: number, { code }: QuorliteError): boolean {
    const { starts, input } = this.#admission!;
    const context = this.context;
    if (context.level === 1 || code !== 'SQL_CONSTRAINT') return false;
    return input.bytes[starts[ordinal]!] === Op.execute && this.#partial.mayHaveLeftRows(context);
  }

  /** A canonical run that failed may have left its instance short of memory. */
  #undo(canonical: boolean): Sliced<void> {
    return canonical ? this.#transaction.renew() : this.#transaction.redo(this.#schemaChanged);
  }

  /**
   * In careful mode a command also settles what it would leave to COMMIT: opening a savepoint makes FTS5 write what it
   * has gathered, so that a full database is the command's own failure.
   */
  #runCarefully(): Sliced<OperationResult> {
    const { writer } = this.#transaction;
    const dispatched = this.#dispatch();
    return slicedSavepoint(this.context, 'careful', function* () {
      const result = yield* dispatched;
      writer.exec('SAVEPOINT settled');
      writer.exec('RELEASE settled');
      return result;
    });
  }

  /** Abandons the local attempt and applies the entry in a thread, or locally if no thread can. */
  *#offload(admission: AdmittedEntry, index: number): Sliced<boolean> {
    // The instance's page cache is about to become stale.
    this.#transaction.renewBare();
    this.tables.revert();
    const result = yield* this.#thread!.apply(this.store, this.context, admission);
    if (result === null) return yield* this.apply(admission, index, 'local');
    this.#leftEntries++;
    return result.schemaChanged;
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
      } else if (!this.#careful) {
        this.#careful = true;
        // Below level 2 guards see what the first attempt has marked.
        if (this.context.level > 1) this.tables.revert();
        yield* transaction.restart(this.#schemaChanged);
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
    const { index } = this.context;
    if (calls > 0) this.context.modules().restart();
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
      return this.context.texts.read(input).maintenance;
    } catch (error) {
      if (error instanceof QuorliteError) return null;
      throw error;
    }
  }

  #vacuum(admission: AdmittedEntry): void {
    const { index, mayLeave } = this.context;
    if (mayLeave && this.store.pageCount > VACUUM_PAGES) throw new TakesLong();
    this.#schemaChanged = true;
    admission.outcomes[0] = vacuum({
      transaction: this.#transaction,
      store: this.store,
      index,
      memoryBytes: this.context.settings.hardMemoryBytes,
      attempt: (canonical) => this.#attemptVacuum(canonical),
    });
  }

  #attemptVacuum(canonical: boolean): OperationResult {
    const { writer, host } = this.#transaction;
    host.entropy.start(0);
    writer.beginCommand({ ...this.#budgetOf(0, canonical), memoryBytes: Infinity });
    try {
      return atOnce(this.#run(0));
    } finally {
      writer.endCommand();
    }
  }

  /** Pages were changed behind the writer's back. */
  reopen(): void {
    this.#transaction.renewBare();
  }

  #reloadSchema(): void {
    this.context.schema++;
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

function tooManyEnds(count: number): QuorliteError {
  return new QuorliteError(
    'TRANSACTION_TOO_LARGE',
    `${count} statements of this batch failed with ROLLBACK, and each made those before it run again`,
    { hint: 'send fewer at once, or use ABORT, which undoes a failed statement as well' },
  );
}
