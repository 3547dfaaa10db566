/** What a writer and a reader connection share: opening, compiling, our own SQL. */
import {
  type Connection as Contract,
  type EngineLimits,
  SqlError,
  type Statement,
} from '../engine.ts';
import {
  LARGE_STATEMENT_BYTES,
  NAMED_PARAMETERS_MAX,
  STATEMENT_CACHE,
  STEP_UNIT,
} from '../limits.ts';
import { SQLITE } from './codes.ts';
import { applyLimits } from './compile-limits.ts';
import { type Compiled, Compiler } from './compiler.ts';
import { NO_HEAP_LIMIT, WORD } from './control.ts';
import { plainError } from './errors.ts';
import { createFunctions, registerFunctions } from './functions.ts';
import type { LinkedInstance } from './linked.ts';
import { numberNames } from './numbered.ts';
import { openDatabase } from './open-database.ts';
import { Script } from './script.ts';
import { isBlank } from './sql-text.ts';
import type { CompiledStatement } from './statement.ts';
import { StatementCache } from './statement-cache.ts';

/** From so many named parameters on they are compiled as numbers. */
const NUMBERED_LEAST = 500;

/** See the file's comment. */
export abstract class Connection extends Compiler implements Contract {
  readonly linked: LinkedInstance;
  /** Whether a statement of ours is running, which no limit may stop. */
  protected unlimited = false;
  readonly #id: number;
  readonly #cache = new StatementCache(STATEMENT_CACHE);
  /** Our own short statements (BEGIN, COMMIT, savepoints …). */
  readonly #own = new StatementCache(STATEMENT_CACHE);
  /** Maintenance statements, which nobody may get without asking for privileges again. */
  readonly #privileged = new StatementCache(STATEMENT_CACHE);
  #script: Script | null = null;
  #closed = false;

  protected constructor(linked: LinkedInstance, role: 'reader' | 'writer') {
    super(linked.instance, openDatabase(linked.instance, role));
    this.linked = linked;
    this.#id = linked.register(this);
    this.#listen();
  }

  #listen(): void {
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

  /** What `total_changes()` answers in SQL. */
  protected changedInCommand(): number {
    return 0;
  }

  /** What `last_insert_rowid()` answers in SQL. */
  protected insertedInCommand(): bigint {
    return 0n;
  }

  /** Whether very many named parameters may be compiled as numbers, which takes less time and not exactly the same memory. */
  protected get numbersNames(): boolean {
    return true;
  }

  /** Sets what `EngineLimits` says about values and texts. */
  protected applyTextLimits(limits: EngineLimits): void {
    applyLimits(this.instance, this.db, limits);
  }

  prepare(sql: string): Statement | null {
    this.instance.alive();
    const cached = this.#cache.take(sql);
    // What the schema's change would refuse must be refused here, not when SQLite compiles it again in a step.
    if (cached !== undefined && cached.generation === this.schemaGeneration) return cached;
    const script = new Script(this.instance, sql);
    let compiled: Compiled | null = null;
    try {
      const { named } = script;
      if (named >= NUMBERED_LEAST && named <= NAMED_PARAMETERS_MAX && this.numbersNames) {
        compiled = this.#compileNumbered(sql);
      }
      compiled ??= this.compile(script, 0, false, true);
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
    (statement.rights.unchecked ? this.#privileged : this.#cache).put(statement);
    return statement;
  }

  /** Null when the numbers would be seen, in the name of a column or in an error: the text is then compiled as it is. */
  #compileNumbered(sql: string): Compiled | null {
    const numbered = numberNames(sql);
    if (numbered === null) return null;
    const script = new Script(this.instance, numbered.sql, numbered);
    try {
      const compiled = this.compile(script, 0, false, true);
      if (!compiled.statement?.columnNames().some(isSeen)) return compiled;
      compiled.statement.finalize();
    } catch (error) {
      if (!(error instanceof SqlError) || !isSeen(error.message)) throw error;
    } finally {
      script.free();
    }
    return null;
  }

  prepareNext(sql: string, from: number): { statement: Statement | null; next: number } {
    if (this.#script === null || !this.#script.continues(sql, from)) {
      this.#dropScript();
      this.#script = new Script(this.instance, sql);
    }
    const script = this.#script;
    try {
      const compiled = this.compile(script, from, false, false);
      if (script.done) this.#dropScript();
      return compiled;
    } catch (error) {
      this.#dropScript();
      throw error;
    }
  }

  #dropScript(): void {
    this.#script?.free();
    this.#script = null;
  }

  exec(sql: string): void {
    const own = this.#own.take(sql);
    if (own !== undefined) {
      this.#runOwn(own, true);
      return;
    }
    const script = new Script(this.instance, sql);
    try {
      for (let from = 0; ; ) {
        const { statement, next } = this.compile(script, from, true, false);
        if (statement === null) return;
        this.#runOwn(statement, from === 0 && isBlank(sql, next));
        from = next;
      }
    } finally {
      script.free();
    }
  }

  /** Runs a statement of ours to its end, with progress handler and memory limit off, and keeps it or not. */
  #runOwn(statement: CompiledStatement, keep: boolean): void {
    const { instance } = this;
    const armed = instance.word(WORD.armed);
    const limit = instance.word(WORD.heapLimit);
    this.unlimited = true;
    instance.setWord(WORD.armed, 0);
    instance.setWord(WORD.heapLimit, NO_HEAP_LIMIT);
    try {
      while (statement.step());
    } finally {
      this.unlimited = false;
      instance.setWord(WORD.armed, armed);
      instance.setWord(WORD.heapLimit, limit);
      if (keep) this.#own.put(statement);
      else statement.finalize();
    }
  }

  clearStatements(): void {
    this.#cache.clear();
    this.#own.clear();
    this.#privileged.clear();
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

  /** Lets go of statements whose memory would tell a warm connection from a fresh one. */
  protected dropLargeStatements(): void {
    this.#cache.dropLarge(LARGE_STATEMENT_BYTES);
    this.#privileged.clear();
  }
}

function isSeen(text: string): boolean {
  return text.includes('?');
}
