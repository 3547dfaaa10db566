/**
 * Runs each write of a log entry to its outcome, in as many attempts as its limits of steps take (`softSteps`,
 * `hardSteps`, `slowSteps`); what takes long moves to a thread.
 */
import type { Budget } from '../../../wasm/engine.ts';
import { hardStepLimit, PREPARE_BYTES } from '../../../wasm/limits.ts';
import { malformed } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import { Op, operationIsSlow } from '../../wire/operation.ts';
import type { CommandOutcome, OperationResult } from '../../wire/result.ts';
import { type AdmittedEntry, Verdict } from '../admission.ts';
import type { Sliced } from '../pace.ts';
import { runBatch } from './batch.ts';
import { startCalls } from './calls.ts';
import type { CommandContext } from './context.ts';
import type { EntryTransaction, Past } from './entry-transaction.ts';
import { isCrash, isLimit, PartFailed, publicError, TakesLong } from './errors.ts';
import { runExecute, runLongExecute } from './execute.ts';
import { runMigrate } from './migrations.ts';
import { PartialFailures } from './partial-failure.ts';
import { slicedSavepoint } from './savepoint.ts';
import { runTxn } from './txn.ts';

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

/** See the file's comment. */
export class Commands {
  /** The schema or the statistics changed in this entry. */
  schemaChanged = false;
  /** Second way of committing: every command settles what it leaves to COMMIT by itself. */
  careful = false;
  readonly #context: CommandContext;
  readonly #transaction: EntryTransaction;
  readonly #budget: { -readonly [K in keyof Budget]: Budget[K] } = { steps: 0, memoryBytes: 0 };
  readonly #partial = new PartialFailures();
  #admission: AdmittedEntry | null = null;

  constructor(context: CommandContext, transaction: EntryTransaction) {
    this.#context = context;
    this.#transaction = transaction;
  }

  /** An entry begins. */
  begin(admission: AdmittedEntry): void {
    this.#admission = admission;
    this.schemaChanged = false;
    this.careful = false;
  }

  /** The entry has ended. */
  end(): void {
    this.#admission = null;
  }

  /** Runs all commands that were admitted and writes their outcomes. */
  *runAll(admission: AdmittedEntry): Sliced<void> {
    const { count, verdicts, outcomes, starts, ends, input, calls } = admission;
    if (calls > 0) this.#context.modules().restart();
    for (let ordinal = 0; ordinal < count; ordinal++) {
      if (verdicts[ordinal] !== Verdict.run) continue;
      const start = starts[ordinal]!;
      if (calls > 0 && admission.hasCalls(start)) {
        outcomes[ordinal] =
          startCalls(this.#context, admission, ordinal) ?? (yield* this.#runBesideCalls(ordinal));
        if (this.#context.pace.due()) yield;
        continue;
      }
      const isShort = ends[ordinal]! - start < LONG_BYTES;
      const single = isShort && input.bytes[start] === Op.execute && !this.careful;
      const tried = single ? this.#tryStatement(ordinal) : null;
      outcomes[ordinal] =
        tried !== null && 'ok' in tried ? tried : yield* this.#runOne(ordinal, tried);
      if (this.#context.pace.due()) yield;
    }
  }

  /** Runs the SQL of a transaction; what its operations of modules did stays when it succeeds. */
  *#runBesideCalls(ordinal: number): Sliced<CommandOutcome> {
    const outcome = yield* this.#runOne(ordinal, null);
    this.#context.modules().settle(outcome.ok);
    return outcome;
  }

  /** Runs a command to its outcome, whatever attempts that takes; `failed` is one that was made. */
  *#runOne(ordinal: number, failed: FailedAttempt | null): Sliced<CommandOutcome> {
    const transaction = this.#transaction;
    const ended = new Map<number, QuorliteError>();
    const mostAgain = this.#context.level > 1 ? AGAIN_MAX : Infinity;
    let skip: typeof ended | null = null;
    let again = 0;
    for (let next = failed; ; next = null) {
      if (next === null && this.#context.pace.due()) yield;
      const tried = next ?? (yield* this.#attempt(ordinal, skip));
      if ('ok' in tried) return tried;
      const { error, canonical, before } = tried;
      if (isCrash(error)) {
        transaction.crashed(error);
        yield* transaction.renew();
      } else if (isLimit(error) && !canonical) {
        if (this.#context.mayLeave) throw new TakesLong();
        transaction.stats.canonicalRuns++;
        if (this.#context.pace.due()) yield;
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
        return { ok: false, index: this.#context.index, error: failure };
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
      this.#allow(ordinal, skip, canonical);
      let result: OperationResult;
      try {
        result = yield* this.run(ordinal);
      } catch (error) {
        if (!isCrash(error)) this.#ended();
        throw error;
      }
      return this.#succeeded(ordinal, skip, result);
    } catch (error) {
      return { error, canonical, before };
    }
  }

  /** The first run of a single statement, nearly always the only one. It cannot be cut, and work in slices has its price. */
  #tryStatement(ordinal: number): CommandOutcome | FailedAttempt {
    const { pristine: canonical, writer } = this.#transaction;
    const before = writer.totalChanges();
    try {
      this.#allow(ordinal, null, canonical);
      let result: OperationResult;
      try {
        this.#enter(ordinal);
        this.#context.input.u8();
        result = runExecute(this.#context);
      } catch (error) {
        if (!isCrash(error)) this.#ended();
        throw error;
      }
      return this.#succeeded(ordinal, null, result);
    } catch (error) {
      return { error, canonical, before };
    }
  }

  /** Gives a command its seed and its limits. */
  #allow(
    ordinal: number,
    skip: ReadonlyMap<number, QuorliteError> | null,
    canonical: boolean,
  ): void {
    const { writer, host } = this.#transaction;
    const context = this.#context;
    host.entropy.start(ordinal);
    context.skip = skip;
    context.canonical = canonical;
    context.hasPassed = false;
    writer.beginCommand(this.budgetOf(ordinal, canonical));
  }

  #succeeded(
    ordinal: number,
    skip: ReadonlyMap<number, QuorliteError> | null,
    result: OperationResult,
  ): CommandOutcome {
    this.#ended();
    this.#context.settle();
    this.#transaction.keep(ordinal, skip, true);
    return { ok: true, index: this.#context.index, result };
  }

  /** A run ended, well or not: a migration that failed leaves the files before it. */
  #ended(): void {
    const { writer } = this.#transaction;
    writer.endCommand();
    if (writer.schemaOrStatisticsChanged()) this.schemaChanged = true;
  }

  /** Runs a command again that is known to end. */
  *runAgain({ ordinal, skip, ok }: Past): Sliced<void> {
    const context = this.#context;
    context.skip = skip;
    context.canonical = true;
    context.hasPassed = ok;
    yield* this.run(ordinal);
  }

  /** One run of a command, to which its limits were given. */
  run(ordinal: number): Sliced<OperationResult> {
    this.#enter(ordinal);
    return this.careful ? this.#runCarefully() : this.#dispatch();
  }

  /** The command's operation stands where the context reads. */
  #enter(ordinal: number): void {
    const { starts, ends, texts, scopes, calls } = this.#admission!;
    const context = this.#context;
    context.start();
    if (calls > 0) context.answers = context.modules().answersOf(ordinal);
    context.scope = scopes[ordinal]!;
    context.textAt = texts[ordinal]!;
    context.end = ends[ordinal]!;
    context.input.at = starts[ordinal]!;
  }

  *#dispatch(): Sliced<OperationResult> {
    const op = this.#context.input.u8() as Op;
    switch (op) {
      case Op.execute:
        return yield* runLongExecute(this.#context);
      case Op.txn:
        return yield* runTxn(this.#context);
      case Op.batch:
        return yield* runBatch(this.#context);
      case Op.migrate:
        return yield* runMigrate(this.#context);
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
  budgetOf(ordinal: number, canonical: boolean): Budget {
    const { starts, input } = this.#admission!;
    const { softSteps, hardSteps, slowSteps } = this.#context.settings;
    const body = input.bytes;
    const start = starts[ordinal]!;
    const budget = this.#budget;
    const slow =
      (body[start] === Op.migrate || body[start + 1] !== 0) && operationIsSlow(body, start);
    if (slow) budget.steps = canonical ? hardStepLimit(slowSteps) : slowSteps;
    else budget.steps = canonical ? hardSteps : softSteps;
    budget.memoryBytes = this.#transaction.memoryLeft(canonical);
    budget.prepareBytes = canonical ? PREPARE_BYTES.hard : PREPARE_BYTES.soft;
    const mayLeave = this.#context.mayLeave && !canonical;
    budget.statementSteps = mayLeave ? LOOP_STEPS : Infinity;
    budget.watch = mayLeave ? this.#context.pace : undefined;
    return budget;
  }

  /** Whether a failed command ended the transaction or left rows behind. */
  #leftSomething(before: number, error: unknown): boolean {
    const { writer } = this.#transaction;
    const { undone, capture } = this.#context;
    return (
      writer.autocommit() ||
      (!undone && (writer.totalChanges() !== before || capture?.forget(error) === false))
    );
  }

  /** The same for rows of triggers, which stay below feature level 2. All but single statements have a savepoint. */
  #leftUncounted(ordinal: number, { code }: QuorliteError): boolean {
    const { starts, input } = this.#admission!;
    const context = this.#context;
    if (context.level === 1 || code !== 'SQL_CONSTRAINT') return false;
    return input.bytes[starts[ordinal]!] === Op.execute && this.#partial.mayHaveLeftRows(context);
  }

  /** A canonical run that failed may have left its instance short of memory. */
  #undo(canonical: boolean): Sliced<void> {
    return canonical ? this.#transaction.renew() : this.#transaction.redo(this.schemaChanged);
  }

  /**
   * In careful mode a command also settles what it would leave to COMMIT: opening a savepoint makes FTS5 write what it
   * has gathered, so that a full database is the command's own failure.
   */
  #runCarefully(): Sliced<OperationResult> {
    const { writer } = this.#transaction;
    const dispatched = this.#dispatch();
    return slicedSavepoint(this.#context, 'careful', function* () {
      const result = yield* dispatched;
      writer.exec('SAVEPOINT settled');
      writer.exec('RELEASE settled');
      return result;
    });
  }
}

function tooManyEnds(count: number): QuorliteError {
  return new QuorliteError(
    'TRANSACTION_TOO_LARGE',
    `${count} statements of this batch failed with ROLLBACK, and each made those before it run again`,
    { hint: 'send fewer at once, or use ABORT, which undoes a failed statement as well' },
  );
}
