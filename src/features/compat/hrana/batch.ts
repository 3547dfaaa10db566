/**
 * Runs Hrana batches and evaluates their step conditions.
 *
 * Clients express an atomic batch as BEGIN, statements that each depend on the previous one,
 * COMMIT, and a conditional ROLLBACK. This pattern is sent as one command, which needs no lock or
 * round trips and survives a failover. If it only reads, it runs on this node. The steps of a table
 * rebuild, from the creation of its copy, are also one command. Any other step runs on its own.
 */

import { type Bound, bind } from '../../../client/connection/parameters.ts';
import {
  isControl,
  type Kind,
  kindOf,
  switchesKeysOff,
} from '../../../client/connection/statement-kind.ts';
import { RebuildSpans, type Span } from '../../../sql/rebuild-spans.ts';
import { RebuildFinder, tableChangeAt } from '../../../sql/rebuilds.ts';
import { maintenanceOf } from '../../../state-machine/database/sql-text.ts';
import { amendError, QuorliteError } from '../../../util/error.ts';
import type { StatementResult } from '../../../wire/result.ts';
import type { Executor } from './executor.ts';
import type { BatchStep, Condition, Stmt } from './requests.ts';
import { NO_RESULT, type StepOutcome } from './results.ts';
import type { Stream } from './stream.ts';

/** A transaction that is entirely contained in the batch. */
interface WholeTransaction {
  readonly stmts: Stmt[];
  readonly kinds: Kind[];
  readonly mayWrite: boolean;
}

export class Batch {
  /** One per step that has run or was skipped. */
  readonly outcomes: StepOutcome[] = [];
  readonly #executor: Executor;
  readonly #stream: Stream;
  readonly #steps: readonly BatchStep[];
  /** Computed, with `#drops`, for the first step that runs on its own. */
  #spans: RebuildSpans | null | undefined;
  readonly #drops = new RebuildFinder();
  /** The last step that was found not to fit into a command with those before it. */
  #obstacle = -1;

  constructor(executor: Executor, stream: Stream, steps: readonly BatchStep[]) {
    this.#executor = executor;
    this.#stream = stream;
    this.#steps = steps;
  }

  async finish(): Promise<StepOutcome[]> {
    for (let stmt = this.next(); stmt !== null; stmt = this.next()) await this.run(stmt);
    return this.outcomes;
  }

  /**
   * Skips to the next step whose condition holds. Returns null at the end. Throws if the stream was
   * closed.
   */
  next(): Stmt | null {
    const { outcomes } = this;
    while (outcomes.length < this.#steps.length) {
      this.#stream.requireOpen();
      const { condition, stmt } = this.#steps[outcomes.length]!;
      if (condition === null || holds(condition, outcomes, this.#stream.isAutocommit)) return stmt;
      outcomes.push(null);
    }
    return null;
  }

  /** Runs the statement that `next` returned, or the whole transaction that it begins. */
  async run(stmt: Stmt): Promise<void> {
    const executor = this.#executor;
    if (executor.slice.isOver) await executor.slice.next();
    const whole = await this.#wholeTransaction();
    if (whole !== null && (await this.#runWhole(whole))) return;
    const span = (await this.#rebuildsOf())?.around(this.outcomes.length);
    if (span !== undefined && (await this.#runInRebuild(stmt, span))) return;
    this.outcomes.push(
      await this.#stream.execute(executor, stmt).catch((error) => executor.explain(error)),
    );
  }

  /** Null if the batch has no rebuild. */
  async #rebuildsOf(): Promise<RebuildSpans | null> {
    if (this.#spans !== undefined) return this.#spans;
    const { slice } = this.#executor;
    const steps = this.#steps;
    this.#spans = null;
    if (!steps.some(({ stmt }) => tableChangeAt(stmt.sql))) return null;
    this.#spans = new RebuildSpans();
    for (const [at, { stmt }] of steps.entries()) {
      this.#spans.add(stmt.sql);
      this.#drops.add(at, tableChangeAt(stmt.sql));
      if (slice.isOver) await slice.next();
    }
    return this.#spans;
  }

  /** Runs the next step of a rebuild, with as many later ones as possible. Returns false if it is an ordinary step. */
  async #runInRebuild(next: Stmt, [first, last]: Span): Promise<boolean> {
    const { outcomes } = this;
    const at = outcomes.length;
    const change = tableChangeAt(next.sql)?.verb;
    const isBlind =
      this.#steps[at]!.condition === null && (change === 'drop' || change === 'rename');
    const failure = isBlind && outcomes.slice(first).find((one) => one instanceof QuorliteError);
    if (failure) {
      const message = `the statement was not applied, because its table rebuild has failed: ${failure.message}`;
      outcomes.push(amendError(failure, { message }));
      return true;
    }
    if (!this.#stream.isAutocommit) return false;
    const rename = this.#drops.endOf(at);
    const end = [last, rename].find((one) => one > at && this.#isOneCommand(at, one));
    if (end === undefined && rename === at) return false;
    await this.#runRebuild(at, end ?? at);
    return true;
  }

  /** Whether the steps run under the same conditions in one command. */
  #isOneCommand(first: number, last: number): boolean {
    if (first < this.#obstacle && this.#obstacle <= last) return false;
    for (let at = first; at <= last; at++) {
      const { condition, stmt } = this.#steps[at]!;
      const fits =
        (at === first || condition === null || follows(condition, at - 1)) &&
        /^(?:read|write|schema|foreignKeys|other)$/.test(kindOf(stmt.sql).verb) &&
        !/vacuum|optimize/.test(maintenanceOf(stmt.sql) ?? '');
      if (fits) continue;
      this.#obstacle = at;
      return false;
    }
    return true;
  }

  /** Runs the steps atomically, and reports a failure for each. A single step is a DROP TABLE without its rename. */
  async #runRebuild(first: number, last: number): Promise<void> {
    const stmts = this.#steps.slice(first, last + 1).map(({ stmt }) => stmt);
    const kinds = stmts.map(({ sql }) => kindOf(sql));
    this.#executor.changesSchema = true;
    try {
      const results =
        last > first
          ? await this.#write({ stmts, kinds, mayWrite: true })
          : [await this.#stream.dropForRebuild(bind(stmts[0]!), this.#executor)];
      for (const result of results) this.outcomes.push(result);
      for (const kind of kinds)
        if (kind.verb === 'foreignKeys') this.#stream.state.switchKeys(kind.on);
    } catch (thrown) {
      const error = this.#executor.explain(thrown);
      for (const _ of stmts) this.outcomes.push(error);
    }
  }

  /** Returns the statements between BEGIN and COMMIT if the next steps match the atomic pattern. */
  async #wholeTransaction(): Promise<WholeTransaction | null> {
    const steps = this.#steps;
    const executor = this.#executor;
    const begin = this.outcomes.length;
    const first = kindOf(steps[begin]!.stmt.sql);
    if (first.verb !== 'begin' || !this.#stream.isAutocommit) return null;
    const whole: WholeTransaction = { stmts: [], kinds: [], mayWrite: first.mode !== 'readonly' };
    for (let at = begin + 1; at < steps.length && follows(steps[at]!.condition, at - 1); at++) {
      const { stmt } = steps[at]!;
      const kind = kindOf(stmt.sql);
      executor.changesSchema ||= kind.verb === 'schema' || kind.verb === 'alterColumn';
      if (kind.verb === 'commit') return rollsBack(steps[at + 1], begin, at) ? whole : null;
      if (isControl(kind) || kind.verb === 'alterColumn') return null;
      whole.stmts.push(stmt);
      whole.kinds.push(kind);
      if (executor.slice.isOver) await executor.slice.next();
    }
    return null;
  }

  /** Returns false if the steps must run one by one instead. */
  async #runWhole(whole: WholeTransaction): Promise<boolean> {
    const { outcomes } = this;
    const { stmts, kinds, mayWrite } = whole;
    const writes = mayWrite && kinds.some(needsWriter);
    if (!writes && stmts.some(({ sql }) => this.#stream.state.readsCounters(sql))) return false;
    try {
      const results = await (writes ? this.#write(whole) : this.#executor.readAll(stmts));
      if (results === null) return false;
      for (const outcome of [NO_RESULT, ...results, NO_RESULT, null]) outcomes.push(outcome);
    } catch (thrown) {
      const error = this.#executor.explain(thrown);
      // An error without a statement is attributed to COMMIT. Earlier statements were rolled back
      // and show no results.
      const failed = error.statement ?? stmts.length;
      const first = outcomes.push(NO_RESULT);
      for (let i = 0; i <= stmts.length; i++) outcomes.push(i < failed ? NO_RESULT : null);
      outcomes[first + failed] = error;
      outcomes.push(NO_RESULT);
    }
    return true;
  }

  async #write({ stmts, kinds }: WholeTransaction): Promise<StatementResult[]> {
    const executor = this.#executor;
    const bound: Bound[] = [];
    for (const [i, stmt] of stmts.entries()) {
      try {
        executor.admit(stmt.sql);
        bound.push(this.#stream.bindWithin(kinds[i]!, stmt));
      } catch (error) {
        throw amendError(executor.explain(error), { statement: i });
      }
      if (executor.slice.isOver) await executor.slice.next();
    }
    const results = await this.#stream.atomically(bound, executor.changesSchema, executor);
    return results.map((result, i) => executor.countResult(result, stmts[i]!.wantRows));
  }
}

function rollsBack(step: BatchStep | undefined, begin: number, commit: number): boolean {
  return (
    step !== undefined &&
    cleansUp(step.condition, begin, commit) &&
    kindOf(step.stmt.sql).verb === 'rollback'
  );
}

function needsWriter(kind: Kind): boolean {
  return kind.verb === 'write' || kind.verb === 'schema' || switchesKeysOff(kind);
}

function holds(
  condition: Condition,
  outcomes: readonly StepOutcome[],
  isAutocommit: boolean,
): boolean {
  switch (condition.type) {
    case 'ok':
    case 'error': {
      const outcome = outcomes[condition.step];
      return outcome !== null && outcome instanceof QuorliteError === (condition.type === 'error');
    }
    case 'not':
      return !holds(condition.cond, outcomes, isAutocommit);
    case 'and':
      return condition.conds.every((one) => holds(one, outcomes, isAutocommit));
    case 'or':
      return condition.conds.some((one) => holds(one, outcomes, isAutocommit));
    case 'is_autocommit':
      return isAutocommit;
  }
}

/** Whether, inside a transaction, the condition holds exactly if step `before` succeeded. */
function follows(condition: Condition | null, before: number): boolean {
  const parts = partsOf(condition).filter(
    (one) => one.type !== 'not' || one.cond.type !== 'is_autocommit',
  );
  return parts.length === 1 && isOk(parts[0]!, before);
}

/** Whether, after step `begin` succeeded, the condition holds exactly if step `commit` did not. */
function cleansUp(condition: Condition | null, begin: number, commit: number): boolean {
  const [part, ...others] = partsOf(condition).filter((one) => !isOk(one, begin));
  return others.length === 0 && part?.type === 'not' && isOk(part.cond, commit);
}

function partsOf(condition: Condition | null): readonly Condition[] {
  if (condition === null) return [];
  return condition.type === 'and' ? condition.conds : [condition];
}

function isOk(condition: Condition, step: number): boolean {
  return condition.type === 'ok' && condition.step === step;
}
