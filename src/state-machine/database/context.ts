/**
 * What a command sees while it runs, and when it fails for returning too much (`resultRows`, `resultBytes` of
 * `settings.ts`). One object per state machine, set anew for every command.
 */

import { sha256 } from '@noble/hashes/sha2.js';
import { type EngineHost, SqlError, type Statement, type Writer } from '../../../wasm/engine.ts';
import { ByteReader, malformed } from '../../wire/bytes.ts';
import { SEED_BYTES } from '../../wire/command.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import { FLAG_DISTINCT } from '../../wire/operation.ts';
import {
  type Column,
  type OperationResult,
  repeatedColumn,
  type StatementResult,
} from '../../wire/result.ts';
import type { SqlValue } from '../../wire/value.ts';
import { withWholeReals } from '../../wire/whole-reals.ts';
import type { Capture } from '../capture/capture.ts';
import { rowBytes } from '../kept.ts';
import { refuseLongStatement } from '../long-statement.ts';
import type { Pace, Sliced } from '../pace.ts';
import { noAnswer, type Pragma, refuseMore } from '../pragmas.ts';
import { type ClusterSettings, DEFAULT_SETTINGS } from '../settings.ts';
import { endOfStatement, isLongerThan, skipBlank } from '../sql-text.ts';
import type { Effect } from './effect.ts';
import { ForeignKeys } from './foreign-keys.ts';
import { bindEncoded, RETAINED_BYTES, type RefReader } from './params.ts';
import { danglingKeysError } from './savepoint.ts';
import { TableSources } from './table-sources.ts';
import type { TableMarks } from './tables.ts';
import { columnsOf, isSchemaChange, type SqlText, SqlTexts, writtenBy } from './texts.ts';

/** What commands need of `Modules`. */
export interface CommandModules {
  restart(): void;
  run(body: ByteReader): StatementResult;
  prepare(ordinal: number, body: Uint8Array): void;
  answersOf(ordinal: number): readonly (StatementResult | undefined)[];
  settle(ok: boolean): void;
  enforceScope(
    writer: Writer,
    statement: Statement,
    tables: string,
    moment: number,
    level: number,
  ): void;
  runImport(context: CommandContext): Sliced<OperationResult>;
  runTranscript(context: CommandContext): Sliced<OperationResult>;
}

/** The value of `PRAGMA quorlite_counters`: the number of changed rows and the last inserted rowid. */
const COUNTERS = /^(\d{1,10}),(-?\d{1,19})$/;

const NO_ANSWERS: readonly never[] = [];

/** Statements whose tables are kept apart. */
const MANY_WRITES = 64;

/** See the file's comment. */
export class CommandContext {
  readonly texts: SqlTexts = new SqlTexts();
  readonly host: EntryHost = new EntryHost();
  readonly tables: TableMarks;
  readonly modules: () => CommandModules;
  /** What the operations of modules in this transaction answered, by their position. */
  answers: readonly (StatementResult | undefined)[] = NO_ANSWERS;
  /** Null until a command needs `keys`: single statements run with the defaults. */
  foreignKeys: ForeignKeys | null = null;
  #sources: { readonly schema: number; readonly known: TableSources } | null = null;
  /** Between two statements it is asked whether others have their turn. */
  readonly pace: Pace;
  writer!: Writer;
  /** Notes what changes, while the change feed is on. */
  capture: Capture | undefined;
  settings: ClusterSettings = DEFAULT_SETTINGS;
  /** The feature level in force: what a release does differently it does from a level on. */
  level = 1;
  /** The entry's payload; a command begins with `input.at` at its operation and ends at `end`. */
  input: ByteReader = new ByteReader(new Uint8Array(0));
  end = 0;
  /** Rows become objects: no two columns of a result may have one name. */
  #distinct = false;
  /** Where the text of an `execute` stands. */
  textAt = 0;
  /** The tables that the command may touch (`wire/scope.ts`); '' for all. */
  scope = '';
  index: LogIndex = 0;
  wall = 0;
  /** Statements or files of this command that are not run (again): they ended the transaction and failed. */
  skip: ReadonlyMap<number, QuorliteError> | null = null;
  /** The entry holds this command only, which is maintenance and was prepared for. */
  alone = false;
  /** The run whose limits decide the result. */
  canonical = false;
  /** The command ran before in this entry and succeeded: its guard held then, and is not asked again. */
  hasPassed = false;
  /** A thread applies the entry when it would take long here. */
  mayLeave = false;
  /** Set when a failed command has undone itself by its savepoint. */
  undone = false;
  /** Grows when the schema may be another one: what is known of texts then holds no longer. */
  schema = 0;
  /** Tables written by the statements of this command. */
  #written: (readonly string[])[] = [];
  /** Result rows and their bytes in this command. */
  #rows = 0;
  #bytes = 0;
  /** Rows that hold a REAL without a fraction, and which columns are REALs. */
  #wholeReals: Map<readonly SqlValue[], readonly number[]> | null = null;
  /** The text read last in this entry, and where it stands. */
  #text: SqlText | null = null;
  #textReadAt = 0;

  constructor(tables: TableMarks, pace: Pace, modules: () => CommandModules) {
    this.tables = tables;
    this.modules = modules;
    this.pace = pace;
  }

  /** Who enforces foreign keys, made for the first command. */
  get keys(): ForeignKeys {
    return (this.foreignKeys ??= new ForeignKeys(this));
  }

  /**
   * Applies a PRAGMA that SQLite does not see, and returns the SQL to run in its place. Returns null for any other. With
   * `quorlite_counters`, a script that spans several commands restores `last_insert_rowid()` and `changes()`.
   */
  obey(pragma: Pragma): string | null {
    const setsCounters = this.level > 2 && pragma.name === 'quorlite_counters';
    const counters = setsCounters ? COUNTERS.exec(pragma.value ?? '') : null;
    if (counters === null) return this.keys.obey(pragma);
    this.writer.setCounters(BigInt(counters[2]!), Number(counters[1]));
    return noAnswer();
  }

  /** What guards have to watch under the schema of now. */
  get sources(): TableSources {
    const { schema, writer } = this;
    if (this.#sources?.schema !== schema || this.#sources.known.level !== this.level)
      this.#sources = { schema, known: new TableSources(writer, this.level) };
    return this.#sources.known;
  }

  /** An entry begins; its commands stand in `input`. */
  begin(input: ByteReader): void {
    this.input = input;
    this.answers = NO_ANSWERS;
    this.#text = null;
  }

  /** The text of an `execute`, which stands where `input` is, or above it. */
  text(): SqlText {
    const { input, textAt } = this;
    const after = input.at;
    if (textAt === after) {
      this.#text = this.texts.read(input);
      this.#textReadAt = textAt;
    } else if (this.#text === null || this.#textReadAt !== textAt) {
      if (textAt === 0) throw malformed('no text above');
      input.at = textAt;
      this.#text = this.texts.read(input);
      this.#textReadAt = textAt;
      input.at = after;
    }
    return this.#text;
  }

  /** Of the last `execute`. */
  get lastSql(): string {
    return this.#text?.sql ?? '';
  }

  /** From here on `isWholeReal` is asked: references take values with their types. */
  rememberReals(): void {
    this.#wholeReals = new Map();
  }

  /** Whether a value that a statement returned since then is a REAL, though it has no fraction. */
  isWholeReal(row: readonly SqlValue[], column: number): boolean {
    return this.#wholeReals?.get(row)?.includes(column) === true;
  }

  /** Forgets what the command before left. */
  start(): void {
    this.capture?.next();
    this.#wholeReals = null;
    this.undone = false;
    if (this.#written.length > 0) this.#written = [];
    this.#distinct = false;
    this.#rows = 0;
    this.#bytes = 0;
  }

  /** What follows is an answer with bounds of its own, to an operation with these flags. */
  answerAnew(flags: number): void {
    this.#distinct = (flags & FLAG_DISTINCT) !== 0;
    this.#rows = 0;
    this.#bytes = 0;
  }

  /** Reads the flags of an operation. */
  flags(): number {
    const flags = this.input.u8();
    this.#distinct = this.level > 1 && (flags & FLAG_DISTINCT) !== 0;
    return flags;
  }

  /** Throws unless the operation was read to its end. */
  finish(): void {
    if (this.input.at === this.end) return;
    throw malformed('the operation has another length');
  }

  /**
   * Runs a bound statement to its end and tells what it did. `text` keeps what is known of a statement run before; a
   * statement of a script has none. `boundBytes`: size of its parameters.
   */
  run(
    statement: Statement,
    text: SqlText | null,
    boundBytes: number,
    effect: Effect = text?.effect ?? 'none',
  ): StatementResult {
    const { writer, schema } = this;
    if (this.scope)
      this.modules().enforceScope(writer, statement, this.scope, this.index, this.level);
    if (this.level > 1) writer.beginStatement();
    const written = text === null ? writtenBy(statement) : text.written(statement, schema);
    if (this.level > 2 && !statement.readonly && !statement.explain)
      this.foreignKeys?.noteWrite(statement, written);
    const before = writer.totalChanges();
    let rows: SqlValue[][] | undefined;
    this.capture?.before(statement, effect, this);
    try {
      while (statement.step()) this.#take(statement, (rows ??= []));
    } finally {
      statement.reset();
      if (boundBytes > RETAINED_BYTES) statement.clearBindings();
    }
    this.capture?.after(written, writer.totalChanges() !== before);
    const all = this.level === 1;
    const counts = (all || effect !== 'none') && writer.totalChanges() !== before;
    const rowsAffected = counts ? writer.changes() : 0;
    const lastInsertRowid = all || effect === 'inserts' ? writer.lastInsertRowid() : 0;
    const columns = statement.columnCount === 0 ? undefined : this.#columns(statement, text);
    if (written.length > 0) this.#wrote(written);
    // SQLite does not tell that it writes to the schema when it renames, or drops a column.
    if (!all && effect === 'none' && !statement.readonly) this.schema++;
    if (columns === undefined) return { rowsAffected, lastInsertRowid };
    return { rowsAffected, lastInsertRowid, columns, rows: rows ?? [] };
  }

  #take(statement: Statement, rows: SqlValue[][]): void {
    const row = statement.row();
    if (statement.explain) hideHistory(row);
    const { wholeReals } = statement;
    if (wholeReals !== undefined) this.#wholeReals?.set(row, wholeReals);
    // Results are kept in checkpoints, whose bytes at level 1 are those of the first release.
    if (this.level > 1) withWholeReals(row, wholeReals);
    this.#bytes += rowBytes(row);
    this.#rows++;
    const { resultRows, resultBytes } = this.settings;
    if (this.#rows > resultRows || this.#bytes > resultBytes) {
      throw new QuorliteError(
        'RESULT_TOO_LARGE',
        `a write may return ${resultRows} rows and ${resultBytes} bytes; this one returns more`,
        { hint: 'the cluster settings resultRows and resultBytes bound it' },
      );
    }
    rows.push(row);
  }

  #wrote(written: readonly string[]): void {
    // A hundred thousand statements tend to write the same few.
    if (!this.#written.includes(written)) this.#written.push(written);
    if (this.#written.length === MANY_WRITES) this.#written = [[...new Set(this.#written.flat())]];
    if (isSchemaChange(written)) this.schema++;
  }

  /** What the command wrote stays: its tables count as changed. */
  settle(): void {
    const written = this.#written;
    for (let i = 0; i < written.length; i++) {
      this.tables.changed(written[i]!, this.index);
      if (isSchemaChange(written[i]!)) this.tables.schemaChanged(this.index);
    }
    // There is usually one element, and `pop` is cheaper than setting `length`.
    while (written.length > 0) written.pop();
  }

  #columns(statement: Statement, text: SqlText | null): readonly Column[] | undefined {
    const columns = text === null ? columnsOf(statement) : text.columns(statement, this.schema);
    if (this.#distinct && columns !== undefined) refuseRepeated(columns);
    return columns;
  }
}

/** A program names virtual tables by their addresses, and counts how often its connection has loaded the schema. */
function hideHistory(instruction: SqlValue[]): void {
  const [, opcode, , , , operand] = instruction;
  if (opcode === 'Transaction' || /^vtab:/.test(`${operand}`)) instruction[5] = null;
}

function refuseRepeated(columns: readonly Column[]): void {
  const repeated = repeatedColumn(columns);
  if (repeated === null) return;
  throw new QuorliteError('BAD_REQUEST', `two columns are named "${repeated}"`, {
    hint: "name them apart with AS, or ask for arrays (format: 'arrays')",
  });
}

/** Characters of a statement that is compiled in a thread, where there is one: it would take some 20 ms. */
const LONG_TEXT = 131_072;

/** Runs an `execute` operation; `input` stands behind its op code. No savepoint: the caller checks what a failure left. */
export function runExecute(context: CommandContext): OperationResult {
  const { input } = context;
  context.flags();
  const text = context.text();
  if (text.maintenance !== null)
    return { type: 'statement', result: runMaintenance(context, text) };
  const statement = prepareText(context, text);
  const bound = bindEncoded(statement, text.shape(statement), input, null);
  context.finish();
  const result = context.run(statement, text, bound);
  if (!statement.readonly && context.writer.deferredForeignKeysPending()) throw danglingKeysError();
  return { type: 'statement', result };
}

/** The same in two slices, for a text that may take long to compile: the connection keeps what is compiled. */
export function* runLongExecute(context: CommandContext): Sliced<OperationResult> {
  const { input, pace } = context;
  const start = input.at;
  context.flags();
  const text = context.text();
  if (text.maintenance === null) prepareText(context, text);
  if (pace.due()) yield;
  input.at = start;
  return runExecute(context);
}

/** Binds and runs a statement of a transaction whose parameters stand at `input`. */
export function runBound(
  context: CommandContext,
  text: SqlText,
  statement: Statement,
  refs: RefReader,
): StatementResult {
  const bound = bindEncoded(statement, text.shape(statement), context.input, refs);
  return context.run(statement, text, bound);
}

/** Compiles a text that must hold one statement, or what answers it in its place. */
export function prepareText(context: CommandContext, text: SqlText): Statement {
  const { writer } = context;
  const mayBeLong = text.sql.length > Math.min(context.settings.sqlBytes, LONG_TEXT);
  if (mayBeLong || text.hasVerticalTab) refuseLong(context, text.sql, 0);
  if (context.level > 1) {
    const answer = text.pragma === null ? null : context.obey(text.pragma);
    if (answer !== null) {
      refuseMore(text.sql);
      return writer.privileged(() => writer.prepare(answer)!);
    }
    context.foreignKeys?.before(text.sql, 0);
  }
  const statement = writer.prepare(text.sql);
  if (statement === null) throw new QuorliteError('BAD_REQUEST', 'the text holds no statement');
  if (context.level > 2 && text.shape(statement).hasDelimiter) {
    throw new QuorliteError(
      'SQL_NOT_ALLOWED',
      'a parameter name must not contain a semicolon, quote or comment',
      {
        hint: 'rename the parameter',
      },
    );
  }
  return statement;
}

/**
 * Refuses a statement beyond `sqlBytes` (below feature level 2 SQLite does), or that would pass the limits of compiling. One that
 * takes long to compile is stopped like one that takes long to run, where a thread can do it.
 */
export function refuseLong(context: CommandContext, sql: string, from: number): void {
  if (context.level > 1) {
    refuseLongStatement(sql, from, context.settings.sqlBytes);
    refuseVerticalTab(sql, from);
  }
  if (!context.mayLeave || context.canonical || !isLongerThan(sql, from, LONG_TEXT)) return;
  throw new SqlError('steps', 9, 'SQLITE_INTERRUPT', 'compiling takes long');
}

/** ANALYZE and REINDEX anywhere, `PRAGMA optimize` and VACUUM when they are alone in their entry. */
function runMaintenance(context: CommandContext, text: SqlText): StatementResult {
  refuseUnlessAlone(context, text.maintenance!);
  return context.writer.privileged(() => {
    const statement = prepareText(context, text);
    bindEncoded(statement, text.shape(statement), context.input, null);
    context.finish();
    return context.run(statement, null, 0);
  });
}

/** VACUUM cannot run inside a transaction; what `PRAGMA optimize` does depends on what the connection did before. */
export function refuseUnlessAlone(context: CommandContext, maintenance: string): void {
  if (maintenance === 'analyze' || maintenance === 'reindex' || context.alone) return;
  const name = maintenance === 'vacuum' ? 'VACUUM' : 'PRAGMA optimize';
  throw new QuorliteError('SQL_NOT_ALLOWED', `${name} runs as a command of its own`, {
    hint: 'send it with execute, and again if other commands were put into the same log entry',
  });
}

/** First letters of those statements; all others cost one look. */
const INITIAL = /[cave]/i;

/**
 * Why a vertical tab behind other space is refused in CREATE, ALTER, VACUUM and EXPLAIN. SQLite takes it for
 * space. The engine, which looks at these words before it compiles, does not, and its limits would be passed. It cannot learn
 * to: entries below feature level 2 have to keep their results.
 */
function refuseVerticalTab(sql: string, from: number): void {
  if (!INITIAL.test(sql.charAt(skipBlank(sql, from, true)))) return;
  if (!/\s\v/.test(sql.slice(from, endOfStatement(sql, from)))) return;
  throw new QuorliteError('SQL_NOT_ALLOWED', 'a vertical tab is not allowed here');
}

/** The writer's clock and random source: the leader's timestamp and the entry's seed (rule C5). */
export class EntryHost implements EngineHost {
  entropy: CommandEntropy = new CommandEntropy();
  wall = 0;

  wallMs(): number {
    return this.wall;
  }

  random(out: Uint8Array): void {
    this.entropy.fill(out);
  }

  /** The writer has no deadlines (decision 0002): it may not see a clock that differs per node. */
  monotonicMs(): number {
    return 0;
  }
}

const BLOCK_BYTES = 32;

/**
 * What `random()` gives in a write: the same bytes on every replica, however often the write is run again. They follow
 * from the entry's seed and the command's place in it. Computed only when SQLite asks.
 */
export class CommandEntropy {
  readonly #input = new Uint8Array(SEED_BYTES + 8);
  readonly #view = new DataView(this.#input.buffer);
  #block = 0;

  /** Sets the seed of the entry that is applied from now on. */
  seed(seed: Uint8Array): void {
    this.#input.set(seed);
  }

  /** Starts the stream of command `ordinal` from its beginning. */
  start(ordinal: number): void {
    this.#view.setUint32(SEED_BYTES, ordinal, true);
    this.#block = 0;
  }

  /** Fills `out` with the next bytes of the stream. */
  fill(out: Uint8Array): void {
    for (let at = 0; at < out.length; at += BLOCK_BYTES) {
      this.#view.setUint32(SEED_BYTES + 4, this.#block++, true);
      const block = sha256(this.#input);
      out.set(out.length - at < BLOCK_BYTES ? block.subarray(0, out.length - at) : block, at);
    }
  }
}
