/**
 * The `connection` operation: runs the writes of a drop-in driver's transaction with that connection's settings.
 *
 * It has no savepoint. After a failure it rolls back the entry's transaction instead, which is cheap to redo: had an
 * earlier command of the entry written anything, this one would have conflicted before it began.
 */
import { SqlError, type Statement } from '../../../wasm/engine.ts';
import { HOST_FUEL } from '../../../wasm/limits.ts';
import { forgetHistory } from '../../../wasm/sqlite/trusted.ts';
import { WriterSettings } from '../../../wasm/sqlite/writer-settings.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { malformed } from '../../wire/bytes.ts';
import { Digest } from '../../wire/digest.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { LoggedStatements } from '../../wire/logged-statements.ts';
import type { OperationResult } from '../../wire/result.ts';
import { PARAMS_POSITIONAL } from '../../wire/value.ts';
import { CommandEntropy } from '../database/entropy.ts';
import { isCrash, isLimit, publicError } from '../database/errors.ts';
import {
  type CommandContext,
  refuseHidingNames,
  refuseOversized,
  refuseUnlessAlone,
} from '../database/executor.ts';
import { bindOne, RETAINED_BYTES } from '../database/params.ts';
import { refuseDanglingKeys } from '../database/savepoint.ts';
import type { SqlText } from '../database/statement-facts.ts';
import { allowTemp, dropTemp } from '../database/temp-objects.ts';
import { enforceScope } from '../scope/enforce.ts';
import { rowBytes } from '../sessions/result-sizes.ts';
import type { Sliced } from '../time-slicing.ts';
import { refuseBeyondScope } from './rights.ts';

/** Statements between two clock checks. One may take only a microsecond. */
const RUNS_PER_CLOCK_CHECK = 4;

/** `context.input` is positioned after the op code. */
export function* runConnectionLog(context: CommandContext): Sliced<OperationResult> {
  const { host, input, writer } = context;
  const log = new LoggedStatements(input, () => context.texts.read(input));
  checkBase(context, log.base);
  const { wall, entropy } = host;
  const run = new LogRun(context, log);
  host.entropy = new CommandEntropy();
  host.entropy.seed(log.seed);
  try {
    yield* run.all();
  } catch (error) {
    // After a crash or a limit, the instance is replaced.
    if (!isCrash(error) && !isLimit(error)) {
      writer.useFuel(HOST_FUEL.failure);
      run.abandon();
    }
    throw error;
  } finally {
    host.wall = wall;
    host.entropy = entropy;
  }
  return { type: 'done' };
}

function checkBase({ index, tables, isRedo }: CommandContext, base: LogIndex): void {
  if (base >= index)
    throw badRequest(`the base index ${base} is beyond the log, which ends at ${index - 1}`);
  if (isRedo || tables.lastChangedAt <= base) return;
  throw new QuorliteError(
    'CONFLICT',
    `the database changed at index ${tables.lastChangedAt}, after ${base}, and nothing was applied`,
    { hint: 'run the transaction again' },
  );
}

class LogRun {
  readonly #context: CommandContext;
  readonly #log: LoggedStatements<SqlText>;
  readonly #settings: WriterSettings;
  /** The previous statement, while it can be run again without being prepared. */
  #last: { readonly text: SqlText; readonly statement: Statement } | null = null;

  constructor(context: CommandContext, log: LoggedStatements<SqlText>) {
    this.#context = context;
    this.#log = log;
    this.#settings = new WriterSettings(context.writer);
  }

  *all(): Sliced<void> {
    const context = this.#context;
    allowTemp(context);
    for (let i = 0; i < this.#log.count; i++) {
      try {
        this.#next();
      } catch (error) {
        throw isCrash(error) || isLimit(error) ? error : publicError(error, i);
      }
      if (i % RUNS_PER_CLOCK_CHECK === 0 && context.slicer.due()) yield;
    }
    context.finish();
    refuseDanglingKeys(context);
    this.#restore();
  }

  abandon(): void {
    const { writer } = this.#context;
    if (!writer.autocommit()) writer.exec('ROLLBACK');
    this.#restore();
  }

  #restore(): void {
    this.#settings.restore();
    this.#context.schema++;
    dropTemp(this.#context);
  }

  #next(): void {
    const context = this.#context;
    const log = this.#log;
    log.next();
    const { text } = log;
    if (context.scope) refuseBeyondScope(context, log, this.#settings.current);
    if (log.settings !== this.#settings.current) this.#use(log.settings);
    if (this.#last?.text === text) this.#run(this.#last.statement);
    else if (text.maintenance === null) this.#run(this.#prepare(text));
    else {
      refuseUnlessAlone(context, text.maintenance);
      context.writer.privileged(() => this.#run(this.#prepare(text)));
    }
  }

  #use(settings: number): void {
    this.#settings.set(settings);
    this.#last = null;
    // Settings change which tables a statement writes.
    this.#context.schema++;
  }

  #prepare(text: SqlText): Statement {
    const context = this.#context;
    refuseOversized(context, text.sql, 0);
    const statement = context.writer.prepare(text.sql);
    if (statement === null) throw badRequest('the text holds no statement');
    refuseHidingNames(text, statement);
    if (statement.explain || (statement.readonly && statement.columnCount > 0))
      throw badRequest('a connection log must not contain reads');
    this.#last = text.effect === 'none' ? null : { text, statement };
    return statement;
  }

  #run(statement: Statement): void {
    const context = this.#context;
    const log = this.#log;
    const { writer, host, capture } = context;
    const { text, counters } = log;
    const boundBytes = this.#bind(statement);
    if (context.scope) enforceScope(writer, statement, context.scope, context.index, context.level);
    const written = text.written(statement, context.schema);
    capture?.before(statement, text.effect, context);
    const captured = capture?.count ?? 0;
    if (counters !== null)
      writer.setCounters(BigInt(counters.lastInsertRowid), counters.changes, counters.totalChanges);
    host.wall = log.wallMs;
    host.entropy.start(log.position);
    forgetHistory(writer, log.position);
    const before = writer.totalChanges();
    let digest: Digest | undefined;
    let failure: SqlError | null = null;
    try {
      while (statement.step()) {
        const row = statement.row();
        writer.useFuel(rowBytes(row) * HOST_FUEL.byte);
        (digest ??= new Digest(log.seed)).add(row);
      }
    } catch (error) {
      if (!(error instanceof SqlError) || error.kind !== 'sql' || !log.hasOutcome) throw error;
      failure = error;
    } finally {
      statement.reset();
      if (boundBytes > RETAINED_BYTES) statement.clearBindings();
    }
    const changes = writer.changes();
    if (log.hasOutcome) this.#compare(failure, changes, digest?.value ?? 0);
    if (failure === null) capture?.after(written, writer.totalChanges() !== before);
    else capture?.afterFailure(failure, captured, written, changes);
    if (!statement.readonly) context.recordWrites(written);
    if (text.effect === 'none') context.schema++;
  }

  /** Binds by number. Missing values are NULL. Returns the size of the values. */
  #bind(statement: Statement): number {
    const { input } = this.#context;
    const start = input.at;
    if (input.u8() !== PARAMS_POSITIONAL) throw malformed('the parameters of a statement');
    const count = input.uint();
    if (count > statement.parameterCount)
      throw badRequest(`the statement has ${statement.parameterCount} parameters, ${count} given`);
    if (count < statement.parameterCount) {
      this.#context.writer.useFuel(statement.parameterCount * HOST_FUEL.byte);
      statement.clearBindings();
    }
    for (let index = 1; index <= count; index++) bindOne(statement, index, input, null);
    return input.at - start;
  }

  #compare(failure: SqlError | null, changes: number, digest: number): void {
    const log = this.#log;
    if (failure !== null && (failure.code !== log.errorCode || this.#context.writer.autocommit()))
      throw differentResult(`it failed: ${publicError(failure).message}`, failure.codeName);
    if (failure === null && log.errorCode !== 0) throw differentResult('it did not fail');
    if (log.changes >= 0 && changes !== log.changes)
      throw differentResult(`it changed ${changes} rows instead of ${log.changes}`);
    if (digest !== log.digest) throw differentResult('it returned other rows');
  }
}

function differentResult(how: string, sqliteCode: string = 'SQLITE_ERROR'): QuorliteError {
  return new QuorliteError(
    'SQL_ERROR',
    `the statement gave a different result on the cluster, and nothing was applied: ${how}`,
    {
      sqliteCode,
      hint: "a write must not depend on the application's own functions or collations; pass such values as parameters",
    },
  );
}
