/**
 * The `connection` operation: runs the writes of a drop-in driver's transaction with that connection's settings.
 *
 * It has no savepoint. After a failure it rolls back the entry's transaction instead, which is cheap to redo: had an
 * earlier command of the entry written anything, this one would have conflicted before it began.
 */
import { SqlError, type Statement } from '../../../../wasm/engine.ts';
import { HOST_FUEL } from '../../../../wasm/limits.ts';
import { forgetHistory, Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { ORDINARY_SETTINGS, WriterSettings } from '../../../../wasm/sqlite/writer-settings.ts';
import { CommandEntropy } from '../../../state-machine/database/entropy.ts';
import { isCrash, isLimit, publicError } from '../../../state-machine/database/errors.ts';
import {
  type CommandContext,
  refuseHidingNames,
  refuseOversized,
  refuseUnlessAlone,
} from '../../../state-machine/database/executor.ts';
import { bindOne, RETAINED_BYTES } from '../../../state-machine/database/params.ts';
import { refuseMore } from '../../../state-machine/database/pragmas.ts';
import { refuseDanglingKeys } from '../../../state-machine/database/savepoint.ts';
import { firstTokens } from '../../../state-machine/database/sql-text.ts';
import type { SqlText } from '../../../state-machine/database/statement-facts.ts';
import { allowTemp, dropTemp } from '../../../state-machine/database/temp-objects.ts';
import type { Evasion } from '../../../state-machine/scope/conflict-clauses.ts';
import { enforceScope } from '../../../state-machine/scope/enforce.ts';
import { refusePartialTrigger, runStrictly } from '../../../state-machine/scope/strict-run.ts';
import { rowBytes } from '../../../state-machine/sessions/result-sizes.ts';
import type { Sliced } from '../../../state-machine/time-slicing.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import { malformed } from '../../../wire/bytes.ts';
import { Setting } from '../../../wire/connection-log.ts';
import { Digest } from '../../../wire/digest.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import { LoggedStatements } from '../../../wire/logged-statements.ts';
import type { OperationResult } from '../../../wire/result.ts';
import { PARAMS_POSITIONAL, readParams } from '../../../wire/value.ts';
import { readDefinitions, type Token, tokensIn } from './definitions.ts';
import { QuotedStrings } from './quoted-strings.ts';
import { refuseBeyondScope } from './rights.ts';
import { editSchema, isRefusedSchemaEdit } from './schema-edits.ts';

const MAY_USE_LIKE = "type IN ('table', 'index') AND instr(lower(sql), 'like')";

/** Statements between two clock checks. One may take only a microsecond. */
const RUNS_PER_CLOCK_CHECK = 4;
const SQLITE_CORRUPT = 11;
/** Fuel for a change of settings, which compiles a few PRAGMAs. */
const SETTINGS_FUEL = 50_000;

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
  readonly #trusted: Trusted;
  /** The previous statement, while it can be run again without being prepared. */
  #last: { readonly text: SqlText; readonly statement: Statement } | null = null;
  /** The schema cookie before the first statement that may add or change a definition. */
  #cookie: number | null = null;
  /** Set by the first such statement that allows double-quoted strings. */
  #quoted: QuotedStrings | null = null;
  /** Of the rows that the running statement has returned. */
  #digest: Digest | undefined;

  constructor(context: CommandContext, log: LoggedStatements<SqlText>) {
    this.#context = context;
    this.#log = log;
    this.#settings = new WriterSettings(context.writer);
    this.#trusted = new Trusted(context.writer);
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
    context.hooks?.check();
    refuseDanglingKeys(context);
    const hasDefined = this.#cookie !== null && this.#cookie !== context.writer.schemaVersion();
    if (hasDefined && this.#quoted !== null) {
      this.#use(ORDINARY_SETTINGS | Setting.doubleQuotedStrings | Setting.trustedSchema);
      // A TEMP table could hide the one that a view means.
      dropTemp(context);
      this.#quoted.rewrite('all');
    }
    this.#restore();
    // Every other connection must be able to load it.
    if (hasDefined) this.#trusted.checkSchema();
  }

  abandon(): void {
    const { writer } = this.#context;
    if (!writer.autocommit()) writer.exec('ROLLBACK');
    if (this.#cookie !== null) writer.reloadSchema();
    this.#restore();
  }

  #restore(): void {
    this.#settings.restore();
    this.#trusted.doubtSchema(false);
    this.#context.schema++;
    dropTemp(this.#context);
  }

  #next(): void {
    const context = this.#context;
    const log = this.#log;
    log.next();
    const { text, settings } = log;
    if (context.scope) refuseBeyondScope(context, log, this.#settings.current);
    if (text.effect === 'none') {
      this.#runOther(text, settings);
      return;
    }
    this.#use(settings);
    let statement: Statement;
    try {
      statement = this.#last?.text === text ? this.#last.statement : this.#prepare(text);
    } catch (error) {
      if (!(settings & Setting.writableSchema) || !isRefusedSchemaEdit(error)) throw error;
      this.#edit(() => {
        const edit = this.#prepare(text);
        if (edit.tables().written.some((table) => table !== 'sqlite_master')) throw error;
        this.#run(edit);
      });
      return;
    }
    if (this.#last?.text !== text) this.#last = { text, statement };
    this.#run(statement);
  }

  /** Runs a statement other than INSERT, UPDATE and DELETE. */
  #runOther(text: SqlText, settings: number): void {
    const context = this.#context;
    const [verb] = firstTokens(text.sql, 0, 1);
    this.#last = null;
    // The statements with which SQLite implements ALTER TABLE need the usual LIKE.
    this.#use(verb === 'ALTER' ? settings & ~Setting.caseSensitiveLike : settings);
    if (text.maintenance !== null) {
      refuseUnlessAlone(context, text.maintenance);
      context.writer.privileged(() => this.#run(this.#prepare(text)));
    } else if (text.pragma?.name === 'schema_version' && settings & Setting.writableSchema) {
      // The cookie only ever advances by one. An earlier value would make a connection keep a stale schema.
      refuseMore(text.sql);
      readParams(context.input);
      this.#edit(() => context.recordWrites([]));
    } else if (
      text.pragma?.name === 'defer_foreign_keys' &&
      !(settings & Setting.deferForeignKeys)
    ) {
      // It makes SQLite forget the pending violations, on which table rebuilds rely.
      refuseMore(text.sql);
      readParams(context.input);
      if (context.scope) refuseDanglingKeys(context);
      context.writer.useFuel(SETTINGS_FUEL);
      context.writer.exec('PRAGMA defer_foreign_keys = OFF');
    } else if (verb === 'CREATE' || verb === 'ALTER') {
      // A new column could take the name of a string in an index.
      if (verb === 'ALTER') this.#rewriteStored();
      this.#define(() => this.#run(this.#prepare(text)));
    } else this.#run(this.#prepare(text));
  }

  #edit(run: () => void): void {
    this.#last = null;
    this.#rewriteStored();
    this.#define(() => editSchema(this.#context, run));
  }

  #define(run: () => void): void {
    const { settings } = this.#log;
    if (settings & Setting.doubleQuotedStrings) this.#quoted ??= new QuotedStrings(this.#context);
    this.#cookie ??= this.#context.writer.schemaVersion();
    this.#trusted.doubtSchema(true);
    run();
    if (settings & Setting.caseSensitiveLike) refuseIndexedLike(this.#context);
  }

  #rewriteStored(): void {
    if (this.#quoted === null) return;
    const { current } = this.#settings;
    this.#use(current | Setting.doubleQuotedStrings);
    this.#quoted.rewrite('stored');
    this.#use(current);
  }

  #use(settings: number): void {
    const { current } = this.#settings;
    if (settings === current) return;
    if (settings & ~current & Setting.caseSensitiveLike) refuseIndexedLike(this.#context);
    this.#context.writer.useFuel(SETTINGS_FUEL);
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
    return statement;
  }

  #run(statement: Statement): void {
    const context = this.#context;
    const log = this.#log;
    const { writer, capture, scope } = context;
    const { text, counters } = log;
    const boundBytes = this.#bind(statement);
    const evasion = scope
      ? enforceScope(writer, statement, scope, context.index, context.level)
      : null;
    const written = text.written(statement, context.schema);
    const hooks = statement.readonly ? undefined : context.hooks;
    hooks?.before(statement, text, written, text.effect);
    capture?.before(statement, text.effect, context);
    const captured = capture?.count ?? 0;
    if (counters !== null) {
      // FTS5 writes its pending rows at a savepoint. Inside the statement, that would change the counters.
      writer.exec('SAVEPOINT flush');
      writer.exec('RELEASE flush');
      writer.setCounters(BigInt(counters.lastInsertRowid), counters.changes, counters.totalChanges);
    }
    const before = writer.totalChanges();
    let failure: SqlError | null = null;
    const step = (): void => {
      if (evasion === null || evasion.clause === 'FAIL') this.#step(statement, boundBytes);
      else this.#stepStrictly(evasion, statement, boundBytes);
    };
    try {
      if (context.markedIndexes.exist) context.markedIndexes.run(statement, written, step);
      else step();
    } catch (error) {
      if (!(error instanceof SqlError) || error.kind !== 'sql' || !log.hasOutcome) throw error;
      if ((error.code & 0xff) === SQLITE_CORRUPT) throw error;
      failure = error;
    }
    if (failure !== null && evasion !== null) refusePartialTrigger(evasion, failure);
    const changes = writer.changes();
    if (log.hasOutcome) this.#compare(failure, changes, this.#digest?.value ?? 0);
    const hasChangedRows = writer.totalChanges() !== before;
    if (failure === null) capture?.after(written, hasChangedRows);
    else capture?.afterFailure(failure, captured, written, changes);
    if (!statement.readonly) context.recordWrites(written);
    hooks?.after(hasChangedRows);
    if (text.effect === 'none') context.schema++;
  }

  #stepStrictly(evasion: Evasion, given: Statement, boundBytes: number): void {
    given.clearBindings();
    this.#last = null;
    this.#digest = undefined;
    runStrictly(this.#context, evasion, (statement) => {
      this.#context.input.at -= boundBytes;
      this.#step(statement, this.#bind(statement));
    });
  }

  /** Runs a bound statement to completion. */
  #step(statement: Statement, boundBytes: number): void {
    const { writer, host } = this.#context;
    const log = this.#log;
    host.wall = log.wallMs;
    host.entropy.start(log.position);
    forgetHistory(writer, log.position);
    this.#digest = undefined;
    try {
      while (statement.step()) {
        const row = statement.row();
        writer.useFuel(rowBytes(row) * HOST_FUEL.byte);
        (this.#digest ??= new Digest(log.seed)).add(row);
      }
    } finally {
      statement.reset();
      if (boundBytes > RETAINED_BYTES) statement.clearBindings();
    }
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
    if (failure?.codeName === 'SQLITE_TOOBIG') throw failure;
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
    `the statement gave a different result on the cluster: ${how}`,
    {
      sqliteCode,
      hint: "a write must not depend on the application's own functions or collations; pass such values as parameters",
    },
  );
}

/**
 * Throws if an index, or a table with generated columns, uses LIKE. It would be corrupt if connections disagreed about
 * `case_sensitive_like`.
 */
function refuseIndexedLike({ writer }: CommandContext): void {
  for (const { type, name, sql } of readDefinitions(writer, MAY_USE_LIKE)) {
    const tokens = tokensIn(sql!);
    const isCall = (at: number): boolean => tokens[at + 1]?.text === '(';
    const isLike = ({ word }: Token, at: number): boolean =>
      word === 'LIKE' || (word.slice(1, -1) === 'LIKE' && isCall(at));
    const isStored = type === 'index' || tokens.some(({ word }, at) => word === 'AS' && isCall(at));
    if (!isStored || !tokens.some(isLike)) continue;
    throw new QuorliteError(
      'SQL_NOT_ALLOWED',
      `a write with PRAGMA case_sensitive_like = ON is not allowed, because the ${type} ${name} depends on LIKE`,
      { sqliteCode: 'SQLITE_AUTH', hint: 'use GLOB, which is always case-sensitive' },
    );
  }
}
