/**
 * The `sequence` request (`executeMultiple`): runs a script as a batch, up to the first error. A
 * script that disables foreign keys and has no transaction of its own runs atomically, because the
 * keys must hold at every commit. So does one that creates a TEMP object, which a commit drops.
 */

import { runInSlices } from '../../../api/time-slice.ts';
import { CommandScope } from '../../../client/connection/script.ts';
import { isControl, kindOf } from '../../../client/connection/statement-kind.ts';
import { findEndOfStatement } from '../../../sql/statements.ts';
import { skipBlank } from '../../../sql/tokenizer.ts';
import { pragmaAt } from '../../../state-machine/database/pragmas.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { Steps } from '../../../wire/long-result.ts';
import { Batch } from './batch.ts';
import type { Executor } from './executor.ts';
import { MAX_STEPS } from './limits.ts';
import { type BatchStep, type Condition, plainStmt, tooManySteps } from './requests.ts';
import type { Stream } from './stream.ts';

const CHARS_PER_YIELD = 64 * 1024;

/** Throws the first error. */
export async function runSequence(executor: Executor, stream: Stream, sql: string): Promise<void> {
  const statements = await runInSlices(statementsOf(sql, stream.isAutocommit), executor.slice);
  const steps = await runInSlices(chained(statements), executor.slice);
  const outcomes = await new Batch(executor, stream, steps).finish();
  const error = outcomes.find((outcome) => outcome instanceof QuorliteError);
  if (error !== undefined) throw error;
}

function* statementsOf(sql: string, isAutocommit: boolean): Steps<string[]> {
  const statements: string[] = [];
  const scope = new CommandScope();
  let isAtomic = false;
  let hasTransaction = !isAutocommit;
  let onlyPragmas = true;
  /** The last `PRAGMA foreign_keys = …`, which remains in effect on the stream. */
  let lastSwitch: string[] = [];
  for (let from = skipBlank(sql, 0, true); from < sql.length;) {
    const end = yield* findEndOfStatement(sql, from, CHARS_PER_YIELD);
    const text = sql.slice(from, end);
    const pragma = pragmaAt(text);
    scope.add(text);
    isAtomic ||= scope.isOpen;
    onlyPragmas &&= pragma !== null;
    if (pragma?.name === 'foreign_keys' && pragma.value !== null) lastSwitch = [text];
    hasTransaction ||= isControl(kindOf(text));
    if (statements.push(text) > MAX_STEPS) throw tooManySteps();
    from = skipBlank(sql, end, true);
    yield;
  }
  if (!isAtomic || hasTransaction) return statements;
  return onlyPragmas ? statements : ['BEGIN IMMEDIATE', ...statements, 'COMMIT', ...lastSwitch];
}

/**
 * Makes each step depend on the previous one. A transaction that the script both begins and commits
 * is rolled back on failure.
 */
function* chained(statements: readonly string[]): Steps<BatchStep[]> {
  const steps: BatchStep[] = [];
  let condition: Condition | null = null;
  let begun: Condition | null = null;
  for (const text of statements) {
    steps.push({ condition, stmt: plainStmt(text) });
    condition = { type: 'ok', step: steps.length - 1 };
    const { verb } = kindOf(text);
    if (verb === 'begin') begun = condition;
    if (verb === 'commit' && begun !== null) {
      const conds: Condition[] = [begun, { type: 'not', cond: condition }];
      steps.push({ condition: { type: 'and', conds }, stmt: plainStmt('ROLLBACK') });
      begun = null;
    }
    yield;
  }
  return steps;
}
