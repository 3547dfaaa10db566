/**
 * Runs queries on a snapshot of the database. `now` runs a query to completion if it fits in one
 * time slice. A longer one restarts as a cursor (`open`) or in a thread (`detach`).
 */
import {
  type EngineHost,
  type EngineLimits,
  type PageTrace,
  type Reader,
  SqlError,
  type Statement,
} from '../../../wasm/engine.ts';
import { Inspector } from '../../../wasm/sqlite/inspector.ts';
import { TOO_MANY_NAMES } from '../../sql/cost.ts';
import { DATE_FUNCTION, VIEW_WITH_ZONE } from '../../sql/local-time.ts';
import { QuorliteError } from '../../util/error.ts';
import { UNKNOWN_ZONE } from '../../util/time-zone.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Column } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import type { BoundValue, Params, SqlValue } from '../../wire/value.ts';
import { withWholeReals } from '../../wire/whole-reals.ts';
import type { DetachedRead, ReadCursor, ReadRequest, StateMachineOptions } from '../contract.ts';
import type { Database } from '../database/database.ts';
import { isCrash } from '../database/errors.ts';
import { bindValues, type ParamShape, RETAINED_BYTES, shapeOf } from '../database/params.ts';
import { type Pragma, pragmaAt } from '../database/pragmas.ts';
import { columnsOf } from '../database/statement-facts.ts';
import { WrongIndexes } from '../database/wrong-indexes.ts';
import { enforceReadScope } from '../scope/enforce.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { engineLimits } from '../settings/state.ts';
import type { ProbeSource, Tally } from '../statement-probe.ts';
import { Cursor } from './cursor.ts';
import { type LocalFunctions, localFunctionsOf } from './local-functions.ts';
import { type ReaderOptions, ReaderPool } from './pool.ts';
import { prepareRead, ThreadRequired, tablesOf } from './prepare.ts';
import { crashedTwice, readError, tooLarge } from './read-errors.ts';

/** Engine time that a read may use before it yields to the event loop. */
const READ_SLICE_MS = 20;

/**
 * A read that exceeds its slice restarts, which wastes the slice. After two consecutive misses, a
 * query gets only this much time until it fits again, except for a full slice every `RETRY_EVERY`
 * misses.
 */
const SHORT_SLICE_MS = 0.5;
const RETRY_EVERY = 32;

const CACHED_QUERIES = 1024;
/** Longer queries are not cached. */
const CACHED_SQL_LENGTH = 4096;
/** Even checking longer SQL takes milliseconds, so it goes straight to a thread if there is one. */
const INLINE_SQL_LENGTH = 131_072;
const NO_COLUMNS: readonly Column[] = [];

export interface ReadResult {
  readonly columns: readonly Column[];
  readonly rows: SqlValue[][];
  readonly index: LogIndex;
}

/** A read with a larger result counts as long, so that `maxRunningReads` bounds the memory of such results. */
const INSTANT_BYTES = 4 * 1024 * 1024;
/** Default engine heap limit for all reads together. */
const READ_MEMORY_BYTES = 256 * 1024 * 1024;

interface LoadedSchema {
  /** The database's count of changes. */
  readonly changes: number;
  /** SQLite's schema cookie. */
  readonly cookie: SqlValue;
  readonly wrongIndexes: WrongIndexes | null;
}

export type ReadsOptions = Pick<
  StateMachineOptions,
  'engine' | 'readHost' | 'readMemoryBytes' | 'functions' | 'monitor'
> &
  Pick<ReaderOptions, 'isTransient' | 'readMs'>;

export class Reads {
  readonly pool: ReaderPool;
  readonly functions: LocalFunctions | undefined;
  readonly #host: EngineHost;
  readonly #monitor: ProbeSource | undefined;
  readonly #database: Database;
  readonly #applied: () => LogIndex;
  readonly #limits: () => EngineLimits;
  readonly #queries = new Map<string, QueryInfo>();
  readonly #schemas = new WeakMap<Reader, LoadedSchema>();

  constructor(
    { engine, readHost, readMemoryBytes, functions, isTransient, readMs, monitor }: ReadsOptions,
    database: Database,
    settings: () => ClusterSettings,
    applied: () => LogIndex,
  ) {
    this.#host = readHost;
    this.#monitor = monitor;
    this.functions = localFunctionsOf({ readHost, functions });
    this.#database = database;
    this.#applied = applied;
    this.#limits = () => ({
      ...engineLimits(settings()),
      hasExtensions: database.context.level >= Since.extensions,
    });
    this.pool = new ReaderPool(engine, database.store, {
      host: readHost,
      limits: this.#limits,
      memoryBytes: readMemoryBytes ?? READ_MEMORY_BYTES,
      functions: this.functions,
      isTransient,
      readMs,
    });
  }

  /** See `StateMachine.readNow`. */
  now(request: ReadRequest): ReadResult | null {
    try {
      return this.#run(request);
    } catch (error) {
      return this.#retry(error, () => this.#run(request));
    }
  }

  #run(request: ReadRequest): ReadResult | null {
    const { sql, params, deadlineMs, maxRows, maxBytes, onPages } = request;
    const reader = onPages ? this.pool.traced() : this.pool.instant();
    const canContinue = deadlineMs > READ_SLICE_MS;
    let text: QueryInfo | undefined;
    let statement: Statement | undefined;
    let trace: PageTrace | undefined;
    let tally: Tally | undefined;
    let begun = 0;
    let bound = 0;
    try {
      text = this.#queries.get(sql);
      statement = this.#prepare(reader, request, text);
      text ??= this.#infoOf(statement, sql);
      bound = bindValues(statement, text.shape, params);
      reader.setDeadline(canContinue ? sliceFor(text) : deadlineMs);
      if (onPages) trace = reader.tracePages?.();
      tally = this.#tallyOf(request, text);
      if (tally) begun = tally.begin();
      const rows: SqlValue[][] = [];
      let bytes = 0;
      while (statement.step()) {
        if (maxBytes !== Infinity) bytes += statement.rowBytes();
        if (rows.length >= maxRows || bytes > maxBytes) throw tooLarge(request);
        if (bytes > INSTANT_BYTES && canContinue) return null;
        rows.push(withWholeReals(statement.row(), statement.wholeReals));
      }
      text.misses = 0;
      tally?.end(begun, rows.length);
      const columns = text.columns(statement, this.#database.context.schema);
      const pages = trace?.pages();
      if (pages) onPages!(pages);
      return { columns, rows, index: this.#applied() };
    } catch (error) {
      if (error instanceof SqlError && error.kind === 'timeout' && canContinue) {
        if (text) text.misses++;
        return null;
      }
      const failure = this.#publicError(error);
      if (failure instanceof QuorliteError) tally?.end(begun, 0, failure.code);
      throw failure;
    } finally {
      trace?.end();
      statement?.reset();
      if (bound > RETAINED_BYTES) statement?.clearBindings();
    }
  }

  /** `text` is absent if the statement has not been compiled. */
  #tallyOf({ countsIn, sql }: ReadRequest, text?: QueryInfo): Tally | undefined {
    if (countsIn === undefined) return undefined;
    if (text?.tally?.isDropped === false) return text.tally;
    const tally = this.#monitor?.statements?.tallyOf(countsIn, sql, text !== undefined);
    if (text) text.tally = tally;
    return tally;
  }

  #prepare(
    reader: Reader,
    request: Pick<ReadRequest, 'sql' | 'scope' | 'compileMode' | 'timeZone'>,
    text?: QueryInfo,
  ): Statement {
    const { sql, scope } = request;
    let { compileMode = 'ordinary' } = request;
    reader.timeZone = request.timeZone;
    if (request.timeZone === UNKNOWN_ZONE) refuseLocalTime(reader, sql);
    // No thread can take such a read over.
    if (this.functions?.areIn(sql)) compileMode = 'ordinary';
    if (sql.length > INLINE_SQL_LENGTH && compileMode === 'inline') throw new ThreadRequired();
    let schema = this.#schemas.get(reader);
    if (schema?.changes !== this.#database.context.schema) schema = this.#loadSchema(reader);
    reader.compileMode = compileMode;
    let statement: Statement;
    try {
      statement = prepareRead(reader, sql, text ? text.pragma : pragmaAt(sql), this.#limits);
    } catch (error) {
      throw compileMode === 'inline' && isTooLarge(error) ? new ThreadRequired() : error;
    } finally {
      reader.compileMode = 'ordinary';
    }
    if (scope) enforceReadScope(reader, statement, scope);
    if (schema.wrongIndexes !== null) {
      reader.setDeadline(Infinity);
      schema.wrongIndexes.check(statement);
    }
    return statement;
  }

  /** SQLite would notice a new schema only in a step, and then recompile without our limits. */
  #loadSchema(reader: Reader): LoadedSchema {
    const known = this.#schemas.get(reader);
    reader.setDeadline(Infinity);
    const cookie = new Inspector(reader).value('PRAGMA schema_version');
    if (cookie !== known?.cookie) {
      reader.clearStatements();
      reader.exec('SELECT 1 FROM sqlite_schema LIMIT 1');
    }
    const changes = this.#database.context.schema;
    const schema = { changes, cookie, wrongIndexes: WrongIndexes.of(reader) };
    this.#schemas.set(reader, schema);
    return schema;
  }

  /** Returns the cached facts about a query. The cache is emptied when it is full. */
  #infoOf(statement: Statement, sql: string): QueryInfo {
    const known = this.#queries.get(sql);
    if (known !== undefined) return known;
    const text = new QueryInfo(statement, sql);
    if (sql.length > CACHED_SQL_LENGTH) return text;
    if (this.#queries.size >= CACHED_QUERIES) this.#queries.clear();
    this.#queries.set(sql, text);
    return text;
  }

  /** See `StateMachine.openRead`. */
  open(request: ReadRequest): ReadCursor {
    try {
      return this.#open(request);
    } catch (error) {
      return this.#retry(error, () => this.#open(request));
    }
  }

  #open(request: ReadRequest): ReadCursor {
    const taken = this.pool.take();
    const { reader } = taken;
    let broken = false;
    try {
      // The read transaction pins the current snapshot, whose index is known.
      reader.exec('BEGIN');
      reader.exec('SELECT 1 FROM sqlite_schema LIMIT 1');
      const statement = this.#prepare(reader, request);
      const text = this.#infoOf(statement, request.sql);
      const bound = bindValues(statement, text.shape, request.params);
      const retained = bound <= RETAINED_BYTES;
      const { store } = this.#database;
      const index = this.#applied();
      const cursor = new Cursor(taken, statement, retained, request, this.#host, index, store);
      cursor.tally = this.#tallyOf(request, text);
      return cursor;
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
      return this.#retry(error, () => this.#detach(request));
    }
  }

  #detach(request: ReadRequest): DetachedRead {
    const read = this.#checked(request) ?? {
      ...uncheckedRead(request),
      tally: this.#tallyOf(request),
    };
    const pin = this.#database.store.pin('expirable');
    return {
      ...read,
      index: this.#applied(),
      pin,
      source: this.#database.store,
      limits: this.#limits(),
      release: () => pin.release(),
    };
  }

  /**
   * Compiles and binds locally, so that an invalid read fails here. The thread sees the same
   * commit. Returns null if only the thread may compile the statement.
   */
  #checked(request: ReadRequest): Pick<DetachedRead, 'sql' | 'values' | 'tally'> | null {
    if (request.compileMode === 'thread') return null;
    try {
      const statement = this.#prepare(this.pool.instant(), request);
      const text = this.#infoOf(statement, request.sql);
      const values = valuesOf(text.shape, request.params);
      // For a PRAGMA, the SQL may be its substitute.
      return { sql: statement.sql, values, tally: this.#tallyOf(request, text) };
    } catch (error) {
      if (error instanceof ThreadRequired) return null;
      throw error;
    }
  }

  /** Runs an internal schema query. Null if it takes too long or fails. */
  askSchema(sql: string, params: readonly SqlValue[]): readonly SqlValue[][] | null {
    const limits = { deadlineMs: READ_SLICE_MS, maxRows: Infinity, maxBytes: Infinity };
    try {
      return this.now({ sql, params, ...limits })?.rows ?? null;
    } catch (error) {
      if (error instanceof QuorliteError) return null;
      throw error;
    }
  }

  /** See `StateMachine.tablesRead`. */
  tablesRead(sql: string): string[] {
    try {
      const reader = this.pool.instant();
      return tablesOf(reader, this.#prepare(reader, { sql }));
    } catch (error) {
      if (isCrash(error)) this.pool.crashed();
      throw isCrash(error) ? crashedTwice(error) : readError(error);
    }
  }

  /**
   * A read that ran out of memory may have starved the instance, so later reads get a fresh one.
   */
  #publicError(error: unknown): unknown {
    if (error instanceof SqlError && error.kind === 'memory') this.pool.retire();
    return readError(error);
  }

  /** After a crash, retries once on a new instance. A second crash becomes the read's error. */
  #retry<T>(first: unknown, read: () => T): T {
    if (!isCrash(first)) throw readError(first);
    this.pool.crashed();
    try {
      return read();
    } catch (error) {
      if (!isCrash(error)) throw readError(error);
      this.pool.crashed();
      throw crashedTwice(error);
    }
  }

  close(): void {
    this.pool.retire();
  }
}

function isTooLarge(error: unknown): boolean {
  return error instanceof SqlError && (error.kind === 'memory' || error.message === TOO_MANY_NAMES);
}

function uncheckedRead({
  sql,
  params,
  scope,
  tables,
}: ReadRequest): Pick<DetachedRead, 'sql' | 'values' | 'unchecked'> {
  return { sql, values: [], unchecked: { params, scope, tables } };
}

function sliceFor({ misses, readsPages }: QueryInfo): number {
  if (readsPages) return 0;
  return misses < 2 || misses % RETRY_EVERY === 0 ? READ_SLICE_MS : SHORT_SLICE_MS;
}

/** Cached facts about a query. */
class QueryInfo {
  readonly shape: ParamShape;
  readonly pragma: Pragma | null;
  /** One step of `dbstat` can scan a whole table and cannot be interrupted, so such a query starts as a long read. */
  readonly readsPages: boolean;
  /** Consecutive runs that did not fit in their slice. */
  misses = 0;
  tally: Tally | undefined;
  #columns: readonly Column[] = NO_COLUMNS;
  #schema = -1;

  constructor(statement: Statement, sql: string) {
    this.shape = shapeOf(statement, sql);
    this.pragma = pragmaAt(sql);
    this.readsPages = /\bdbstat\b/i.test(sql);
  }

  /** The result columns, cached per `schema` version. Call it after the first step. */
  columns(statement: Statement, schema: number): readonly Column[] {
    if (this.#schema !== schema) {
      this.#schema = schema;
      this.#columns = columnsOf(statement) ?? NO_COLUMNS;
    }
    return this.#columns;
  }
}

/** The values of a statement's parameters by number, for a read in another thread. Throws `BAD_REQUEST`. */
function valuesOf(shape: ParamShape, params: Params<BoundValue> | undefined): BoundValue[] {
  const values = new Array<BoundValue>(shape.count).fill(null);
  const bind = (index: number, value: BoundValue): void => {
    values[index - 1] = value instanceof Uint8Array ? ownBytes(value) : value;
  };
  bindValues({ bind }, shape, params);
  return values;
}

/** Copies a view, because posting it would clone its whole buffer. */
function ownBytes(bytes: Uint8Array): Uint8Array {
  return bytes.length === bytes.buffer.byteLength ? bytes : bytes.slice();
}

function refuseLocalTime(reader: Reader, sql: string): void {
  reader.setDeadline(Infinity);
  if (!DATE_FUNCTION.test(sql) && !new Inspector(reader).value(VIEW_WITH_ZONE)) return;
  throw new QuorliteError(
    'NOT_SUPPORTED',
    "the node does not know this client's time zone, which the query may need",
    { hint: "update the node's runtime, or choose another zone for the client" },
  );
}
