/**
 * How long a read may run before others have their turn, and how much memory the reads of a node may take together.
 * A read runs on a snapshot, at once where it fits into a slice, else by a cursor.
 */
import {
  type EngineHost,
  type EngineLimits,
  type Reader,
  SqlError,
  type Statement,
} from '../../../wasm/engine.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import { FEATURE_LEVELS } from '../../wire/feature-level.ts';
import type { Column } from '../../wire/result.ts';
import type { SqlValue } from '../../wire/value.ts';
import { withWholeReals } from '../../wire/whole-reals.ts';
import type { DetachedRead, ReadCursor, ReadRequest, StateMachineOptions } from '../contract.ts';
import type { Database } from '../database/database.ts';
import { isCrash } from '../database/errors.ts';
import { selectAllOf } from '../database/names.ts';
import { bindValues, type ParamShape, RETAINED_BYTES, shapeOf } from '../database/params.ts';
import { isRefusal, TableSources } from '../database/table-sources.ts';
import { columnsOf } from '../database/texts.ts';
import { answerAlone, type Pragma, pragmaAt, refuseMore } from '../pragmas.ts';
import type { ClusterSettings } from '../settings.ts';
import { engineLimits } from '../settings-module.ts';
import { Cursor } from './cursor.ts';
import { valuesOf } from './detached.ts';
import { ReaderPool } from './pool.ts';
import { endedTwice, readError, tooLarge } from './read-errors.ts';
import { readTables } from './reads.ts';

/** Engine time that a read may take before others have their turn, milliseconds. */
export const READ_SLICE_MS = 20;

/**
 * What does not fit into its slice starts anew, so the slice is lost. A text that missed twice in a row gets only this, milliseconds,
 * until it fits again; every `RETRY_EVERY` misses it gets the whole slice.
 */
const GLANCE_MS = 0.5;
const RETRY_EVERY = 32;

/** A finished read. */
export interface ReadResult {
  readonly columns: readonly Column[];
  readonly rows: SqlValue[][];
  readonly index: LogIndex;
}

/** Engine heap that the reads of a node may take together when it does not say. */
const READ_MEMORY_BYTES = 256 * 1024 * 1024;

/** What reads need of what the state machine was opened with. */
export type ReadsOptions = Pick<StateMachineOptions, 'engine' | 'readHost' | 'readMemoryBytes'>;

/** See the file's comment. */
export class Reads {
  readonly pool: ReaderPool;
  readonly #host: EngineHost;
  readonly #database: Database;
  readonly #applied: () => LogIndex;
  readonly #limits: () => EngineLimits;
  readonly #texts = new Map<string, ReadText>();
  /** By what the engine says of a statement, which is another object under another schema. */
  readonly #tables = new WeakMap<object, string[]>();

  constructor(
    { engine, readHost, readMemoryBytes }: ReadsOptions,
    database: Database,
    settings: () => ClusterSettings,
    applied: () => LogIndex,
  ) {
    this.#host = readHost;
    this.#database = database;
    this.#applied = applied;
    this.#limits = () => engineLimits(settings());
    this.pool = new ReaderPool(engine, database.store, {
      host: readHost,
      limits: this.#limits,
      memoryBytes: readMemoryBytes ?? READ_MEMORY_BYTES,
    });
  }

  /** See `StateMachine.readNow`. */
  now(request: ReadRequest): ReadResult | null {
    try {
      return this.#run(this.pool.instant(), request);
    } catch (error) {
      if (!isCrash(error)) throw error;
      this.pool.crashed();
      return this.#retry(() => this.#run(this.pool.instant(), request));
    }
  }

  #run(reader: Reader, request: ReadRequest): ReadResult | null {
    const { sql, params, deadlineMs, maxRows, maxBytes } = request;
    const mayGoOn = deadlineMs > READ_SLICE_MS;
    let text: ReadText | undefined;
    let statement: Statement | undefined;
    let bound = 0;
    try {
      text = this.#texts.get(sql);
      statement = this.#prepare(reader, request, text);
      text ??= this.#textOf(statement, sql);
      bound = bindValues(statement, text.shape, params);
      reader.setDeadline(mayGoOn ? patienceWith(text) : deadlineMs);
      const rows: SqlValue[][] = [];
      let bytes = 0;
      while (statement.step()) {
        if (maxBytes !== Infinity) bytes += statement.rowBytes();
        if (rows.length >= maxRows || bytes > maxBytes) throw tooLarge(request);
        rows.push(withWholeReals(statement.row(), statement.wholeReals));
      }
      text.misses = 0;
      const columns = text.columns(statement, this.#database.context.schema);
      return { columns, rows, index: this.#applied() };
    } catch (error) {
      if (error instanceof SqlError && error.kind === 'timeout' && mayGoOn) {
        if (text) text.misses++;
        return null;
      }
      throw this.#publicError(error);
    } finally {
      statement?.reset();
      if (bound > RETAINED_BYTES) statement?.clearBindings();
    }
  }

  #prepare(reader: Reader, { sql, scope }: ReadRequest, text?: ReadText): Statement {
    const statement = prepareRead(reader, sql, text ? text.pragma : pragmaAt(sql), this.#limits);
    if (scope) this.#modules().enforceReadScope(reader, statement, scope);
    return statement;
  }

  /** Returns the cached facts about a query. The cache is emptied when it is full. */
  #textOf(statement: Statement, sql: string): ReadText {
    const known = this.#texts.get(sql);
    if (known !== undefined) return known;
    const text = new ReadText(statement, sql);
    if (sql.length > KEPT_UNITS) return text;
    if (this.#texts.size >= KEPT_TEXTS) this.#texts.clear();
    this.#texts.set(sql, text);
    return text;
  }

  /** See `StateMachine.openRead`. */
  open(request: ReadRequest): ReadCursor {
    try {
      return this.#open(request);
    } catch (error) {
      if (!isCrash(error)) throw error;
      this.pool.crashed();
      return this.#retry(() => this.#open(request));
    }
  }

  #open(request: ReadRequest): ReadCursor {
    const taken = this.pool.take();
    const { reader } = taken;
    let broken = false;
    try {
      // The read transaction keeps the snapshot of this moment, whose index is known.
      reader.exec('BEGIN');
      reader.exec('SELECT 1 FROM sqlite_schema LIMIT 1');
      const statement = this.#prepare(reader, request);
      const { shape } = this.#textOf(statement, request.sql);
      const bound = bindValues(statement, shape, request.params);
      const retained = bound <= RETAINED_BYTES;
      return new Cursor(taken, statement, retained, request, this.#host, this.#applied());
    } catch (error) {
      broken = isCrash(error);
      if (!broken) reader.exec('ROLLBACK');
      taken.give(broken);
      throw readError(error);
    }
  }

  /** See `StateMachine.detachRead`. */
  detach(request: ReadRequest): DetachedRead {
    try {
      return this.#detach(request);
    } catch (error) {
      if (!isCrash(error)) throw readError(error);
      this.pool.crashed();
      return this.#retry(() => this.#detach(request));
    }
  }

  /** Compiled and bound here, what is wrong with a read is told here; the newest commit is what both see. */
  #detach(request: ReadRequest): DetachedRead {
    const { sql, params } = request;
    const statement = this.#prepare(this.pool.instant(), request);
    const { shape } = this.#textOf(statement, sql);
    const values = valuesOf(shape, params);
    const pin = this.#database.store.pin();
    return {
      index: this.#applied(),
      pin,
      source: this.#database.store,
      // Not always the text that was sent.
      sql: statement.sql,
      values,
      limits: this.#limits(),
      release: () => pin.release(),
    };
  }

  /** Asks the schema; null when that takes long or fails. */
  askSchema(sql: string, params: readonly SqlValue[]): readonly SqlValue[][] | null {
    const limits = { deadlineMs: READ_SLICE_MS, maxRows: Infinity, maxBytes: Infinity };
    try {
      return this.now({ sql, params, ...limits })?.rows ?? null;
    } catch (error) {
      if (error instanceof QuorliteError) return null;
      throw error;
    }
  }

  /** Tables that a read of `sql` touches; for an EXPLAIN '' and the tables that the statement would change. */
  tablesRead(sql: string): string[] {
    try {
      const reader = this.pool.instant();
      const statement = prepareRead(reader, sql, pragmaAt(sql), this.#limits);
      const named = statement.tables();
      if (statement.explain) return ['', ...named.written];
      const tables = this.#tables.get(named) ?? readTables(reader, statement.sql, named.read);
      this.#tables.set(named, tables);
      return tables;
    } catch (error) {
      if (isCrash(error)) this.pool.crashed();
      throw isCrash(error) ? endedTwice(error) : readError(error);
    }
  }

  /** A read that ran out of memory may have left others without; the next ones get a fresh instance. */
  #publicError(error: unknown): unknown {
    if (error instanceof SqlError && error.kind === 'memory') this.pool.retire();
    return readError(error);
  }

  /** A second try on a new instance; what crashes that, too, is an answer. */
  #retry<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      if (!isCrash(error)) throw error;
      this.pool.crashed();
      throw endedTwice(error);
    }
  }

  close(): void {
    this.pool.retire();
  }
}

function patienceWith({ misses }: ReadText): number {
  return misses < 2 || misses % RETRY_EVERY === 0 ? READ_SLICE_MS : GLANCE_MS;
}

/** Texts kept. */
const KEPT_TEXTS = 1024;
/** Longer texts are not kept. */
const KEPT_UNITS = 4096;
const NO_COLUMNS: readonly Column[] = [];

/** A text that was read with. */
class ReadText {
  readonly shape: ParamShape;
  readonly pragma: Pragma | null;
  /** Reads in a row that were not answered at once. */
  misses = 0;
  #columns: readonly Column[] = NO_COLUMNS;
  #schema = -1;

  constructor(statement: Statement, sql: string) {
    this.shape = shapeOf(statement, sql);
    this.pragma = pragmaAt(sql);
  }

  /** Columns, as of the schema with the number `schema`. Asked after the first step. */
  columns(statement: Statement, schema: number): readonly Column[] {
    if (this.#schema !== schema) {
      this.#schema = schema;
      this.#columns = columnsOf(statement) ?? NO_COLUMNS;
    }
    return this.#columns;
  }
}

/** Compiles a text that must be one statement that only reads; for many a PRAGMA a text that answers it. */
function prepareRead(
  reader: Reader,
  sql: string,
  pragma: Pragma | null,
  limits: () => EngineLimits,
): Statement {
  if (pragma?.name === 'optimize') throw writes();
  const answer = pragma === null ? null : answerToRead(pragma, limits);
  if (answer !== null) refuseMore(sql);
  const statement = reader.prepare(answer ?? sql);
  if (statement === null) throw new QuorliteError('BAD_REQUEST', 'the SQL contains no statement');
  if (statement.readonly || statement.explain) return statement;
  throw writes();
}

/** Which modules a connection lists depends on what it did before: only reads may know. */
function answerToRead(pragma: Pragma, limits: () => EngineLimits): string | null {
  const { name, value } = pragma;
  return name === 'module_list' && value === null
    ? 'PRAGMA module_list'
    : answerAlone(pragma, limits());
}

function writes(): QuorliteError {
  return new QuorliteError('SQL_READ_ONLY', 'this statement writes: send it with execute', {
    sqliteCode: 'SQLITE_READONLY',
  });
}

/** Lower case; the authorizer has `named` some of them. */
function readTables(reader: Reader, sql: string, named: readonly string[]): string[] {
  reader.setDeadline(Infinity);
  // SQLite names common table expressions, too, when a statement reads no column of them.
  return new TableSources(reader, FEATURE_LEVELS[1])
    .of(sql, named)
    .filter((name) => exists(reader, name));
}

function exists(reader: Reader, name: string): boolean {
  try {
    return reader.prepare(selectAllOf(name)) !== null;
  } catch (error) {
    if (isRefusal(error)) return false;
    throw error;
  }
}
