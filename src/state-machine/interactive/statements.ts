/**
 * Runs the statements of an interactive transaction, identically in the leader's view and on every
 * replica. A failed statement is undone without ending the transaction. SAVEPOINT, RELEASE and
 * ROLLBACK TO are handled here.
 */

import { forgetHistory } from '../../../wasm/sqlite/trusted.ts';
import { foldCase } from '../../sql/names.ts';
import { type TableChange, tableChangeAt } from '../../sql/rebuilds.ts';
import { QuorliteError } from '../../util/error.ts';
import { malformed } from '../../wire/bytes.ts';
import type { StatementResult } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import { isCrash, isLimit, publicError } from '../database/errors.ts';
import { type CommandContext, prepareText, refuseUnlessAlone } from '../database/executor.ts';
import { beginOfNext } from '../database/next-statement.ts';
import { bindEncoded } from '../database/params.ts';
import { pragmaAt, refuseMore } from '../database/pragmas.ts';
import { runScriptStep, type ScriptStep } from '../database/script.ts';
import { endOfStatement } from '../database/sql-text.ts';
import type { SqlText } from '../database/statement-facts.ts';
import type { Sliced } from '../time-slicing.ts';
import { type Control, loggedControlOf } from './control.ts';
import { type DropPlan, statementKey } from './drop-plan.ts';
import { type Answer, FLAG_SCRIPT, type StatementInputs } from './transcript.ts';

/** Limit on open savepoints. SQLite visits each one for every page that it changes. */
const SAVEPOINTS_MAX = 10_000;
const NOTHING: StatementResult = { rowsAffected: 0, lastInsertRowid: 0 };
const SELECT = /\s*select\b/iy;

interface Savepoint {
  readonly name: string;
  /** The position of the statement that created it. */
  readonly position: number;
  /** Number of captured change items before the savepoint. */
  readonly noted: number;
  readonly undoHooks: (() => void) | undefined;
}

/** One instance per run of a transaction. */
export class Statements {
  /** Counts savepoints and PRAGMAs, which affect later statements without writing. */
  settings = 0;
  /** The position of the earliest savepoint to which the latest statement has rolled back, or `Infinity`. */
  rolledBackTo: number = Infinity;
  #position = 0;
  readonly #context: CommandContext;
  readonly #plan: DropPlan;
  /** In SQLite they are named by depth, so that user names cannot collide with internal ones. */
  readonly #savepoints: Savepoint[] = [];
  /** Number of captured change items before the running statement; null if it has no savepoint. */
  #undoTo: number | null = null;
  #hasPragmas = false;

  constructor(context: CommandContext, plan: DropPlan) {
    this.#context = context;
    this.#plan = plan;
  }

  /** Whether later statements depend on state that is not in the pages: an open savepoint or a PRAGMA. */
  get hasState(): boolean {
    return this.#hasPragmas || this.#savepoints.length > 0;
  }

  /**
   * Runs the statement at `context.input`. Returns its error if the transaction survives it, and
   * throws it otherwise.
   */
  *run({ position, flags, wall }: StatementInputs): Sliced<Answer> {
    const context = this.#context;
    const { host, input, writer } = context;
    this.#position = position;
    this.rolledBackTo = Infinity;
    host.wall = wall;
    host.entropy.start(position);
    forgetHistory(writer, position);
    context.startResult(flags);
    const text = context.texts.read(input);
    if (input.u8() !== 0) throw malformed('statement of a transaction');
    const results: StatementResult[] = [];
    try {
      if (flags & FLAG_SCRIPT) yield* this.#runScript(position, text.sql, results);
      else if (!this.#dropsParent(text.tableChange)) results.push(this.#runOne(text));
      else {
        const { at } = input;
        const attempt = (): Sliced<StatementResult> => this.#runOneAt(text, at);
        results.push(yield* this.#dropParent(statementKey(position, 0), attempt));
      }
      return results;
    } catch (error) {
      if (isCrash(error) || isLimit(error) || writer.autocommit()) throw error;
      this.#undo();
      return publicError(error, flags & FLAG_SCRIPT ? results.length : undefined);
    }
  }

  #dropsParent(change: TableChange | null): boolean {
    const { level, keys } = this.#context;
    return (
      level >= Since.safeRebuilds && change?.verb === 'drop' && keys.enforcesDropOf(change.table)
    );
  }

  /**
   * Runs the DROP TABLE of a parent table as the plan says. If its foreign key actions fail, it runs again without them, because a
   * rename may still follow. If none does, the check at commit rejects the orphaned children.
   */
  *#dropParent<T>(place: number, attempt: () => Sliced<T>): Sliced<T> {
    const { keys, writer } = this.#context;
    if (!this.#plan.decide(place)) {
      try {
        return yield* attempt();
      } catch (error) {
        if (isCrash(error) || isLimit(error) || writer.autocommit()) throw error;
        this.#undo();
      }
    }
    keys.keepsChildren = true;
    try {
      return yield* attempt();
    } finally {
      keys.keepsChildren = false;
    }
  }

  /** Runs a statement whose parameters are at offset `at` of the input. */
  *#runOneAt(text: SqlText, at: number): Sliced<StatementResult> {
    if (this.#context.slicer.due()) yield;
    this.#context.input.at = at;
    return this.#runOne(text);
  }

  #runOne(text: SqlText): StatementResult {
    const context = this.#context;
    const control = loggedControlOf(text.sql);
    if (control !== null) {
      refuseMore(text.sql);
      return this.#control(control);
    }
    const run = (): StatementResult => {
      const statement = prepareText(context, text);
      const bound = bindEncoded(statement, text.shape(statement), context.input, null);
      return context.run(statement, text, bound);
    };
    if (text.maintenance !== null) refuseUnlessAlone(context, text.maintenance);
    this.#before(text.sql, 0);
    const result = text.maintenance === null ? run() : context.writer.privileged(run);
    this.#keep();
    return result;
  }

  *#runScript(position: number, sql: string, results: StatementResult[]): Sliced<void> {
    const context = this.#context;
    for (let from = yield* beginOfNext(context, sql, 0); from < sql.length;) {
      const control = loggedControlOf(sql, from);
      if (control === null) {
        const attempt = (): Sliced<ScriptStep> => this.#runStep(sql, from);
        const { result, next } = yield* this.#dropsParent(tableChangeAt(sql, from))
          ? this.#dropParent(statementKey(position, from), attempt)
          : attempt();
        if (result === null) return;
        results.push(result);
        from = next;
      } else {
        results.push(this.#control(control));
        from = endOfStatement(sql, from);
      }
      if (context.slicer.due()) yield;
      from = yield* beginOfNext(context, sql, from);
    }
  }

  *#runStep(sql: string, from: number): Sliced<ScriptStep> {
    this.#before(sql, from);
    const step = yield* runScriptStep(this.#context, sql, from);
    this.#keep();
    return step;
  }

  /** Opens a savepoint. Without it, `OR FAIL` or a rejected result would leave rows. */
  #before(sql: string, from: number): void {
    SELECT.lastIndex = from;
    if (SELECT.test(sql)) return;
    if (pragmaAt(sql, from) !== null) {
      this.settings++;
      this.#hasPragmas = true;
    }
    this.#context.writer.exec('SAVEPOINT statement');
    this.#undoTo = this.#context.capture?.count ?? 0;
  }

  #keep(): void {
    if (this.#undoTo !== null) this.#context.writer.exec('RELEASE statement');
    this.#undoTo = null;
  }

  #undo(): void {
    if (this.#undoTo !== null) this.#rollBackTo('statement', this.#undoTo);
    this.#keep();
  }

  #rollBackTo(savepoint: string, noted: number): void {
    const context = this.#context;
    context.writer.exec(`ROLLBACK TO ${savepoint}`);
    context.capture?.undo(noted);
    context.schema++;
  }

  #control(control: Control): StatementResult {
    if (!('name' in control)) throw notInside(control.verb);
    const { writer, capture, hooks } = this.#context;
    const savepoints = this.#savepoints;
    const name = foldCase(control.name);
    this.settings++;
    if (control.verb === 'savepoint') {
      if (savepoints.length === SAVEPOINTS_MAX)
        throw sqlError(`${SAVEPOINTS_MAX} savepoints are open: release some`);
      writer.exec(`SAVEPOINT depth${savepoints.length}`);
      const noted = capture?.count ?? 0;
      savepoints.push({ name, position: this.#position, noted, undoHooks: hooks?.save() });
      return NOTHING;
    }
    const depth = savepoints.findLastIndex((savepoint) => savepoint.name === name);
    if (depth < 0) throw sqlError(`no such savepoint: ${control.name.slice(0, 200)}`);
    if (control.verb === 'release') writer.exec(`RELEASE depth${depth}`);
    else {
      const { position, noted, undoHooks } = savepoints[depth]!;
      this.#rollBackTo(`depth${depth}`, noted);
      undoHooks?.();
      this.rolledBackTo = Math.min(this.rolledBackTo, position);
    }
    savepoints.length = control.verb === 'release' ? depth : depth + 1;
    return NOTHING;
  }
}

function sqlError(message: string, hint?: string): QuorliteError {
  return new QuorliteError('SQL_ERROR', message, { sqliteCode: 'SQLITE_ERROR', hint });
}

function notInside(verb: string): QuorliteError {
  if (verb === 'begin')
    return sqlError('cannot start a transaction within a transaction', 'savepoints nest');
  return sqlError(`${verb.toUpperCase()} is no statement here`, `call the transaction's ${verb}`);
}

/** The error for a statement whose replay gives a different result. */
export function staleRead(position: number): QuorliteError {
  return new QuorliteError('CONFLICT', 'what this transaction has read has changed meanwhile', {
    sqliteCode: 'SQLITE_BUSY_SNAPSHOT',
    statement: position,
    hint: "it is rolled back: run it again, or begin it with the mode 'immediate'",
  });
}
