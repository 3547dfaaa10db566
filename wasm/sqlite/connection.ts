/**
 * The base of writer and reader connections: opens the database, caches compiled statements, and
 * runs internal SQL.
 */

import {
  hasTooManyNames,
  NAME_WORK_MIN_LENGTH,
  TOO_MANY_NAMES,
  withoutLists,
} from '../../src/sql/cost.ts';
import { endOfStatement } from '../../src/sql/statements.ts';
import { skipBlank, Tokens } from '../../src/sql/tokenizer.ts';
import { assert } from '../../src/util/assert.ts';
import * as Since from '../../src/wire/since.ts';
import {
  type Connection as Contract,
  type EngineLimits,
  SqlError,
  type SqlValue,
  type Statement,
} from '../engine.ts';
import { installExtensions } from '../functions/extensions.ts';
import { LARGE_STATEMENT_BYTES, NAMED_PARAMETERS_MAX, STEP_UNIT } from '../limits.ts';
import { AUTHORIZER_MASK } from './authorizer.ts';
import { SQLITE } from './codes.ts';
import { applyLimits } from './compile-limits.ts';
import type { Compiled } from './compiler.ts';
import { NO_HEAP_LIMIT, WORD } from './control.ts';
import { D1Compiler } from './d1-compiler.ts';
import { plainError, refusedError } from './errors.ts';
import type { Pointer } from './exports.ts';
import { createFunctions, registerFunctions } from './functions.ts';
import type { Instance } from './instance.ts';
import { compileLimitedWrite } from './limited-writes.ts';
import type { LinkedInstance } from './linked-instance.ts';
import { numberNames } from './numbered-parameters.ts';
import { Script } from './script.ts';
import { installSearchFunctions } from './search-functions.ts';
import { isBlank } from './sql-text.ts';
import type { CompiledStatement } from './statement.ts';
import { StatementCache } from './statement-cache.ts';
import { DATABASE_NAME } from './vfs.ts';

/** From this many named parameters on, they are compiled as numbered ones. */
const NUMBERED_MIN = 500;
/** Lists of values with fewer characters fit within `INLINE_PREPARE_BYTES`. */
const LONG_LISTS = 2048;
const NOT_DROPPED = /^table (\w+) may not be dropped$/;

export abstract class Connection extends D1Compiler implements Contract {
  readonly linked: LinkedInstance;
  /** Set while internal SQL runs, which no limit may stop. */
  protected unlimited = false;
  /** Whether a temporary pre-update hook is installed. SQLite compiles a DELETE differently then. */
  isWatched = false;
  readonly #id: number;
  readonly #cache = new StatementCache();
  /** Internal statements such as BEGIN, COMMIT and savepoints. */
  readonly #internal = new StatementCache();
  /**
   * Owns the statements that `prepare` never reuses until they are finalized. Privileged ones are among
   * them, so that privileges are checked again.
   */
  readonly #transient = new StatementCache();
  /** Whether `dropTransientStatements` has anything to drop. */
  protected hasTransientStatements = false;
  /** The value of `schemaGeneration` when no transaction was open. Later changes may be rolled back. */
  protected committedGeneration = 0;
  #sqlBytes = 0;
  #isRecursive = false;
  #script: Script | null = null;
  #closed = false;

  protected constructor(linked: LinkedInstance, role: 'reader' | 'writer', limits: EngineLimits) {
    super(linked.instance, openDatabase(linked.instance, role));
    this.linked = linked;
    this.#id = linked.register(this);
    this.#registerCallbacks();
    if (limits.hasExtensions) (linked.registerExtensions ??= installExtensions(linked))(this.db);
    // The build without table functions has no FTS5 either.
    if (limits.hasSearchInSchema && linked.tables)
      (linked.registerSearch ??= installSearchFunctions(linked))(this.db);
  }

  #registerCallbacks(): void {
    const { instance, db, linked } = this;
    const { x } = instance;
    x.sqlite3_progress_handler(db, STEP_UNIT, instance.callback('progress'), 0);
    x.sqlite3_set_authorizer(db, instance.callback('authorizer'), this.#id);
    if (linked.functions.length === 0) {
      const changed = () => this.changedInCommand();
      linked.functions.push(...createFunctions(linked, changed, () => this.insertedInCommand()));
    }
    registerFunctions(instance, db);
  }

  /** The result of SQL's `total_changes()`. */
  protected changedInCommand(): number {
    return 0;
  }

  /** The result of SQL's `last_insert_rowid()`. */
  protected insertedInCommand(): bigint {
    return 0n;
  }

  /**
   * Whether many named parameters may be compiled as numbered ones. That is faster, but uses
   * slightly different memory.
   */
  protected get mayNumberParameters(): boolean {
    return true;
  }

  /** Whether `NAME_WORK_MAX` applies. */
  protected get limitsNames(): boolean {
    return this.featureLevel >= Since.nameLimits;
  }

  /** One of `INLINE_PREPARE_BYTES` if a thread can take a larger statement over, otherwise Infinity. */
  protected abstract get inlineBytes(): number;

  /** Whether the result of `withoutLists` is known to compile quickly. */
  protected abstract isQuick(outline: string): boolean;

  /** Applies the limits that keep the compile time of the statement at `from` short. */
  #limitCompileTime(sql: string, from: number): void {
    this.compileBytesMax = this.inlineBytes;
    if (sql.length - from <= LONG_LISTS) return;
    // SQLite stops at `sqlBytes`.
    const until = Math.min(sql.length, from + this.#sqlBytes);
    const text = sql.slice(from, endOfStatement(sql, from, until));
    if (text.length >= NAME_WORK_MIN_LENGTH && this.limitsNames && hasTooManyNames(text))
      throw refusedError(TOO_MANY_NAMES);
    if (text.length <= LONG_LISTS || this.compileBytesMax === Infinity) return;
    // Long lists of values take much heap but little time, and are too common to wait for a thread.
    const outline = withoutLists(text);
    if (text.length - outline.length >= LONG_LISTS && this.isQuick(outline))
      this.compileBytesMax = Infinity;
  }

  /** Applies the size limits for values and statements. */
  protected applyTextLimits(limits: EngineLimits): void {
    applyLimits(this.instance, this.db, limits);
    this.#sqlBytes = limits.sqlBytes;
  }

  /**
   * `compile` gets statements in which REPLACE fires DELETE triggers. They are not cached. `PRAGMA recursive_triggers` would
   * expire all other statements. It must be off.
   */
  withRecursiveTriggers<T>(compile: () => T): T {
    const toggle = (): void => {
      this.#isRecursive = !this.#isRecursive;
      this.instance.i32[(this.db >> 2) + FLAGS_WORD]! ^= RECURSIVE_TRIGGERS;
    };
    toggle();
    try {
      return compile();
    } finally {
      toggle();
    }
  }

  prepare(sql: string): Statement | null {
    this.instance.alive();
    const cached = this.#cache.take(sql);
    // After a schema change, compile again here. A refusal must not come from SQLite's automatic
    // recompilation during a step.
    const isCurrent = cached !== undefined && cached.generation === this.schemaGeneration;
    const isReusable = isCurrent && cached.isWatched === this.isWatched && !this.#isRecursive;
    if (isReusable && !this.#isOutdated(cached)) return cached;
    this.#limitCompileTime(sql, 0);
    const script = new Script(this.instance, sql);
    let compiled: Compiled | null = null;
    try {
      const { named } = script;
      if (named >= NUMBERED_MIN && named <= NAMED_PARAMETERS_MAX && this.mayNumberParameters) {
        compiled = this.#compileNumbered(sql);
      }
      compiled ??= this.compile(script, 0, false, true);
    } catch (error) {
      compiled = this.#compileRewritten(sql, 0, error);
    } finally {
      script.free();
    }
    const { statement, next } = compiled;
    if (statement === null) return null;
    if (!isBlank(sql, next)) {
      statement.finalize();
      throw plainError(
        SQLITE.ERROR,
        'more than one statement: send a batch or a transaction',
        next,
      );
    }
    statement.isWatched = this.isWatched;
    // After a rollback SQLite recompiles a statement by itself, but a rewrite would still fit the undone schema.
    // Likewise, it would not take the name of an undone column for a string.
    const dependsOnSchema = statement.text.rewritten?.columns || statement.isD1;
    const isTransient =
      statement.rights.unchecked ||
      statement.isSingleUse ||
      this.#isRecursive ||
      (dependsOnSchema && this.schemaGeneration !== this.committedGeneration);
    (isTransient ? this.#transient : this.#cache).put(statement);
    if (isTransient || statement.compileBytes > LARGE_STATEMENT_BYTES)
      this.hasTransientStatements = true;
    return statement;
  }

  /** Whether the statement was rewritten by the rules of an earlier feature level. */
  #isOutdated({ text }: CompiledStatement): boolean {
    if (text.rewritten?.checksJoin === false && this.featureLevel >= Since.limitedJoins)
      return true;
    return text.rewritten?.checksCount === false && this.featureLevel >= Since.limitedViews;
  }

  /** Compiles a statement that SQLite rejected with `error`, if it is one that Quorlite rewrites. Otherwise throws `error`. */
  #compileRewritten(sql: string, from: number, error: unknown): Compiled {
    if (this.featureLevel < Since.rewrittenStatements) throw error;
    return (
      this.#compileNeedlessDrop(sql, from, error) ??
      compileLimitedWrite(this, { sql, from, maxLength: this.#sqlBytes }, error)
    );
  }

  /**
   * SQLite rejects `DROP TABLE IF EXISTS` with the name of a table-valued function. Programs may use
   * that name for a table of their own, so the statement does nothing instead.
   */
  #compileNeedlessDrop(given: string, from: number, error: unknown): Compiled | null {
    const name = error instanceof SqlError ? NOT_DROPPED.exec(error.message)?.[1] : undefined;
    if (name === undefined || !this.linked.tables?.has(name)) return null;
    const tokens = new Tokens(given, skipBlank(given, from, true));
    if (!tokens.take('DROP', 'TABLE', 'IF') && !tokens.take('DROP', 'VIEW', 'IF')) return null;
    const sql = 'DROP VIEW IF EXISTS quorlite_nothing';
    const statement = this.compileText(sql, false, { sql, given, from, names: [], columns: [] });
    return { statement, next: endOfStatement(given, from) };
  }

  /**
   * Returns null if the numbers would be visible in a column name or an error. The caller then
   * compiles the original.
   */
  #compileNumbered(sql: string): Compiled | null {
    const numbered = numberNames(sql);
    if (numbered === null) return null;
    const script = new Script(this.instance, numbered.sql, numbered);
    try {
      const compiled = this.compile(script, 0, false, true);
      if (!compiled.statement?.columnNames().some(showsNumbers)) return compiled;
      compiled.statement.finalize();
    } catch (error) {
      if (!(error instanceof SqlError) || !showsNumbers(error.message)) throw error;
    } finally {
      script.free();
    }
    return null;
  }

  prepareNext(sql: string, from: number): { statement: Statement | null; next: number } {
    this.#limitCompileTime(sql, from);
    if (this.#script === null || !this.#script.continues(sql, from)) {
      this.#dropScript();
      this.#script = new Script(this.instance, sql);
    }
    const script = this.#script;
    let compiled: Compiled | undefined;
    try {
      return (compiled = this.compile(script, from, false, false));
    } catch (error) {
      return (compiled = this.#compileRewritten(sql, from, error));
    } finally {
      if (compiled === undefined || compiled.next === sql.length) this.#dropScript();
    }
  }

  #dropScript(): void {
    this.#script?.free();
    this.#script = null;
  }

  exec(sql: string): void {
    const cached = this.#internal.take(sql);
    if (cached !== undefined) {
      this.#runInternal(cached);
      return;
    }
    const script = new Script(this.instance, sql);
    try {
      for (let from = 0; ;) {
        const { statement, next } = this.compile(script, from, true, false);
        if (statement === null) return;
        try {
          this.#runInternal(statement);
        } finally {
          if (from === 0 && isBlank(sql, next)) this.#internal.put(statement);
          else statement.finalize();
        }
        from = next;
      }
    } finally {
      script.free();
    }
  }

  rowsOf(sql: string): SqlValue[][] {
    const statement = this.compileText(sql, true)!;
    const rows: SqlValue[][] = [];
    try {
      this.#runInternal(statement, rows);
      return rows;
    } finally {
      statement.finalize();
    }
  }

  /** Runs an internal statement without the progress handler or memory limit. */
  #runInternal(statement: CompiledStatement, rows?: SqlValue[][]): void {
    const { instance } = this;
    const at = instance.control >> 2;
    let words = instance.i32;
    const armed = words[at + WORD.armed]!;
    const limit = words[at + WORD.heapLimit]!;
    this.unlimited = true;
    words[at + WORD.armed] = 0;
    words[at + WORD.heapLimit] = NO_HEAP_LIMIT;
    try {
      while (statement.step()) rows?.push(statement.row());
    } finally {
      this.unlimited = false;
      // The memory may have grown.
      words = instance.i32;
      words[at + WORD.armed] = armed;
      words[at + WORD.heapLimit] = limit;
    }
  }

  clearStatements(): void {
    this.#cache.clear();
    this.#internal.clear();
    this.#transient.clear();
    this.#dropScript();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.instance.dead) return;
    this.clearStatements();
    this.instance.x.sqlite3_close_v2(this.db);
    this.linked.unregister(this.#id);
  }

  /**
   * Drops cached statements whose memory would make a warm connection behave differently from a
   * fresh one.
   */
  protected dropTransientStatements(): void {
    this.hasTransientStatements = false;
    this.#cache.dropLarge(LARGE_STATEMENT_BYTES);
    this.#transient.clear();
  }
}

function showsNumbers(text: string): boolean {
  return text.includes('?');
}

/** The word of `sqlite3.flags`, and `SQLITE_RecTriggers` in it. */
const FLAGS_WORD = 8;
const RECURSIVE_TRIGGERS = 0x2000;

/** Options of `sqlite3_db_config` and their values. */
const SWITCHES: readonly (readonly [option: number, value: number])[] = [
  [1002, 1], // ENABLE_FKEY
  [1007, 1], // ENABLE_QPSG: plans do not depend on bound values
  [1010, 1], // DEFENSIVE
  [1013, 0], // DQS_DML
  [1014, 0], // DQS_DDL
  [1017, 0], // TRUSTED_SCHEMA
];
/**
 * The virtual table modules that stay registered. Others, such as sqlite_dbpage, expose pages or the
 * process. The writer has no dbstat, which can scan the whole database in one step.
 */
const MODULES: readonly string[] = ['fts5', 'fts5vocab', 'rtree', 'json_each', 'json_tree'];
/** `SQLITE_OPEN_READONLY`; `SQLITE_OPEN_READWRITE` with `SQLITE_OPEN_CREATE`. */
const FLAGS = { reader: 1, writer: 6 } as const;

/**
 * Opens the database with options that are safe for untrusted SQL. The caller registers callbacks.
 */
function openDatabase(instance: Instance, role: keyof typeof FLAGS): Pointer {
  const { x } = instance;
  const name = instance.allocateText(DATABASE_NAME).pointer;
  const open = (): number => x.sqlite3_open_v2(name, instance.scratch, FLAGS[role], 0);
  // FTS5 draws a random prefix for all values of `fts5_locale()`, and a write may store one.
  const rc = role === 'writer' ? instance.withFixedSeed(open) : open();
  x.free(name);
  const db = instance.i32[instance.scratch >> 2]!;
  assert(rc === SQLITE.OK, () => `opening the database gave ${rc}`);
  x.sqlite3_extended_result_codes(db, 1);
  for (const [option, value] of SWITCHES) x.sqlite3__wasm_db_config_ip(db, option, value, 0);
  keepModules(instance, db, role === 'reader' ? [...MODULES, 'dbstat'] : MODULES);
  instance.setWord(WORD.authMask, AUTHORIZER_MASK[0]);
  instance.setWord(WORD.authMask + 1, AUTHORIZER_MASK[1]);
  return db;
}

function keepModules(instance: Instance, db: Pointer, modules: readonly string[]): void {
  const names = modules.map((name) => instance.allocateText(name).pointer);
  const list = instance.allocate(4 * (names.length + 1));
  [...names, 0].forEach((pointer, i) => {
    instance.i32[(list >> 2) + i] = pointer;
  });
  instance.x.sqlite3_drop_modules(db, list);
  for (const pointer of [...names, list]) instance.x.free(pointer);
}
