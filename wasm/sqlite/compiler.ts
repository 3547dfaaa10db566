/** Compiles the statements of one connection: within limits, with the rights that their words give, and hearing of their tables. */
import { GENERATED_COLUMNS_MAX, NAMED_PARAMETERS_MAX, PLANNER_STEPS_MAX } from '../limits.ts';
import {
  AUTHORIZER_MASK,
  type StatementRights,
  statementRights,
  trustedRights,
} from './authorizer.ts';
import { SQLITE } from './codes.ts';
import { GENERATED_REFUSAL, lowerLimits } from './compile-limits.ts';
import { ASK, NO_HEAP_LIMIT, TICKS_ONLY, WORD } from './control.ts';
import { readError, refusedError } from './errors.ts';
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';
import type { Authorized } from './linked.ts';
import { Script } from './script.ts';
import { definesColumns, headOf } from './sql-text.ts';
import { CompiledStatement, type StatementOwner } from './statement.ts';
import { type StatementTables, TableCollector } from './tables.ts';

const PREPARE_PERSISTENT = 1;

/** The first statement of a text, null when there is none, and the offset behind it. */
export interface Compiled {
  readonly statement: CompiledStatement | null;
  readonly next: number;
}

/** See the file's comment. */
export abstract class Compiler implements Authorized, StatementOwner {
  readonly instance: Instance;
  readonly db: Pointer;
  rights: StatementRights = trustedRights('', 0);
  refusal: string | null = null;
  collector: TableCollector | null = null;
  programs: Set<number> | null = null;
  altered: string | null = null;
  isCompiling = false;
  wroteOptions = false;
  /** Grows with everything that may change the schema. */
  schemaGeneration = 0;
  abstract readonly interruptKind: 'steps' | 'timeout';
  readonly #programs = new Set<number>();

  protected constructor(instance: Instance, db: Pointer) {
    this.instance = instance;
    this.db = db;
  }

  /** Whether maintenance statements pass. */
  protected get isPrivileged(): boolean {
    return false;
  }

  /** Whether PRAGMAs pass that ask for counts of pages and the like. */
  protected get mayAsk(): boolean {
    return this.isPrivileged;
  }

  /** Whether most statements are asked for their tables. */
  protected get hearsTables(): boolean {
    return false;
  }

  /** `sqlite3_step` under this connection's limits. */
  abstract step(statement: Pointer, first: boolean): number;

  /** Compiles the first statement of `script` from UTF-16 offset `from`. */
  compile(script: Script, from: number, trusted: boolean, persistent: boolean): Compiled {
    const { instance } = this;
    const head = headOf(script.sql, from);
    const asking = this.mayAsk && head === script.sql;
    const rights = trusted
      ? trustedRights(head, 0)
      : statementRights(head, 0, this.isPrivileged, asking);
    if ('refused' in rights) throw refusedError(rights.refused);
    this.rights = rights;
    this.refusal = null;
    const defines = !trusted && rights.schema && definesColumns(head, 0);
    const generated = defines ? script.generatedAhead(from) : 0;
    if (generated > GENERATED_COLUMNS_MAX) throw refusedError(GENERATED_REFUSAL);
    const restoreLimits = lowerLimits(
      instance,
      this.db,
      generated,
      script.named > NAMED_PARAMETERS_MAX,
    );
    try {
      const compile = () => this.#compileAny(script, from, rights, trusted, persistent);
      const compiled =
        this.hearsTables && !rights.schema && !trusted ? this.#compileHearing(compile) : compile();
      if (generated > 0) this.#checkAltered(compiled.statement);
      return compiled;
    } finally {
      restoreLimits?.();
    }
  }

  /** What is heard of tables while a statement is compiled saves `collectTables`, unless that might hear something else. */
  #compileHearing(compile: () => Compiled): Compiled {
    const collector = new TableCollector(true);
    const compiled = this.#tell(collector, compile);
    if (collector.isCertain) compiled.statement?.touches(collector.result(this.schemaGeneration));
    return compiled;
  }

  /** Refuses an ALTER TABLE that adds one generated column too many. */
  #checkAltered(statement: CompiledStatement | null): void {
    if (this.altered === null || statement === null) return;
    const table = this.altered.replaceAll("'", "''");
    const { rights, refusal } = this;
    const generated = this.ownInteger(
      `SELECT count(*) FROM pragma_table_xinfo('${table}') WHERE hidden IN (2, 3)`,
    );
    this.rights = rights;
    this.refusal = refusal;
    if (generated < GENERATED_COLUMNS_MAX) return;
    statement.finalize();
    throw refusedError(GENERATED_REFUSAL);
  }

  /** Compiles the first statement that is more than a comment. */
  #compileAny(
    script: Script,
    from: number,
    rights: StatementRights,
    trusted: boolean,
    persistent: boolean,
  ): Compiled {
    const { instance } = this;
    const { sql } = script;
    this.altered = null;
    let at = from;
    let rc: number = SQLITE.OK;
    for (;;) {
      const start = script.seek(at);
      const compileBytes = instance.peakOf(() => {
        rc = this.#prepare(start, persistent || trusted, trusted);
      });
      const pointer = instance.i32[instance.scratch >> 2]!;
      const next = script.unitsAt(instance.i32[(instance.scratch >> 2) + 1]!);
      if (rc !== SQLITE.OK) {
        const error = readError(instance, this.db, rc, {
          refusal: this.refusal,
          interrupt: this.interruptKind,
          sql,
          from: at,
          compiling: true,
        });
        if (!instance.dead) instance.setWord(WORD.interrupted, 0);
        throw error;
      }
      if (pointer !== 0) {
        const text = { sql, from: at, end: next, numbered: script.numbered };
        return {
          statement: new CompiledStatement(this, pointer, text, rights, compileBytes),
          next,
        };
      }
      at = next;
      if (script.done) return { statement: null, next: sql.length };
    }
  }

  /**
   * `sqlite3_prepare_v3`; statement and tail are left in the scratch space. For statements from outside the progress
   * handler counts the planner's work, and memory has a bound; our own are not limited.
   */
  #prepare(sql: Pointer, persistent: boolean, unlimited: boolean): number {
    const { instance, db } = this;
    const { scratch, i32: words } = instance;
    const at = instance.control >> 2;
    const armed = words[at + WORD.armed]!;
    const remaining = words[at + WORD.remaining]!;
    const ask = words[at + WORD.ask]!;
    const heapLimit = words[at + WORD.heapLimit]!;
    words[scratch >> 2] = 0;
    words[at + WORD.armed] = unlimited ? 0 : TICKS_ONLY;
    words[at + WORD.tooDeep] = 0;
    if (!unlimited) {
      words[at + WORD.remaining] = PLANNER_STEPS_MAX;
      words[at + WORD.ask] = ASK.count;
      words[at + WORD.interrupted] = 0;
      words[at + WORD.heapLimit] = this.compileLimit(words[at + WORD.heapUsed]! >>> 0, heapLimit);
      this.#programs.clear();
      this.programs = this.#programs;
    }
    const flags = persistent ? PREPARE_PERSISTENT : 0;
    this.isCompiling = true;
    try {
      return instance.x.sqlite3_prepare_v3(db, sql, -1, flags, scratch, scratch + 4);
    } catch (error) {
      throw instance.crash(error);
    } finally {
      this.isCompiling = false;
      this.programs = null;
      if (!instance.dead) {
        instance.setWord(WORD.armed, armed);
        instance.setWord(WORD.remaining, remaining);
        instance.setWord(WORD.ask, ask);
        instance.setWord(WORD.heapLimit, heapLimit);
      }
    }
  }

  /** The heap limit (a word) while a statement is compiled, when `used` bytes are in use and `limit` is in force. */
  protected abstract compileLimit(used: number, limit: number): number;

  /**
   * Compiles a statement twice more and listens the second time to what the authorizer is asked: the first time connects
   * virtual tables, which compile statements of their own, so that what is heard does not depend on what this connection
   * has run. Without a memory limit, for the same reason.
   */
  collectTables(sql: string, rights: StatementRights): StatementTables {
    const { instance } = this;
    const script = new Script(instance, sql);
    const collector = new TableCollector(false);
    const limit = instance.word(WORD.heapLimit);
    instance.setWord(WORD.heapLimit, NO_HEAP_LIMIT);
    this.rights = rights;
    try {
      this.#compileOnly(script.seek(0));
      this.#tell(collector, () => this.#compileOnly(script.seek(0)));
    } finally {
      instance.setWord(WORD.heapLimit, limit);
      script.free();
    }
    return collector.result(this.schemaGeneration);
  }

  /** Tells `collector` all that the authorizer is asked while `compile` runs. */
  #tell<T>(collector: TableCollector, compile: () => T): T {
    const { instance } = this;
    instance.setWord(WORD.authMask, -1);
    instance.setWord(WORD.authMask + 1, -1);
    this.collector = collector;
    try {
      return compile();
    } finally {
      this.collector = null;
      if (!instance.dead) {
        instance.setWord(WORD.authMask, AUTHORIZER_MASK[0]);
        instance.setWord(WORD.authMask + 1, AUTHORIZER_MASK[1]);
      }
    }
  }

  #compileOnly(sql: Pointer): void {
    this.#prepare(sql, false, true);
    this.instance.x.sqlite3_finalize(this.instance.i32[this.instance.scratch >> 2]!);
  }

  /** The first column of the first row of a statement of ours, as a number. */
  protected ownInteger(sql: string): number {
    const script = new Script(this.instance, sql);
    try {
      const { statement } = this.compile(script, 0, true, false);
      const value = statement?.step() ? Number(statement.column(0)) : 0;
      statement?.finalize();
      return value;
    } finally {
      script.free();
    }
  }
}
