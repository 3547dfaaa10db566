/**
 * How a script runs (`executeMultiple`): statement by statement up to the first error, as a batch. One that switches foreign
 * keys off and has no transaction of its own is all or nothing, since they have to hold again at every commit.
 */
import { isLoosening, pragmaAt } from '../../state-machine/pragmas.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Steps } from '../../wire/long-result.ts';
import { findEndOfStatement } from '../../wire/sql-statements.ts';
import { skipBlank } from '../../wire/sql-tokenizer.ts';
import { workInTurns } from '../turns.ts';
import { Batch } from './batch.ts';
import { MAX_STEPS } from './limits.ts';
import { type Condition, plainStmt, type Step, tooManySteps } from './requests.ts';
import { isControl, kindOf } from './sql/kind.ts';
import type { Stream } from './stream.ts';
import type { Work } from './work.ts';

/** Characters that are looked over between two looks at the clock. */
const LOOK_CHARS = 64 * 1024;

/** Throws the first error. */
export async function runSequence(work: Work, stream: Stream, sql: string): Promise<void> {
  const texts = await workInTurns(statementsOf(sql, stream.isAutocommit, work), work.slice);
  const steps = await workInTurns(chained(texts), work.slice);
  const outcomes = await new Batch(work, stream, steps).finish();
  const error = outcomes.find((outcome) => outcome instanceof QuorliteError);
  if (error !== undefined) throw error;
}

function* statementsOf(sql: string, isAutocommit: boolean, work: Work): Steps<string[]> {
  const texts: string[] = [];
  let loosens = false;
  let hasTransaction = !isAutocommit;
  let onlyPragmas = true;
  /** The last `PRAGMA foreign_keys = …`, which remains in effect on the stream. */
  let lastSwitch: string[] = [];
  for (let from = skipBlank(sql, 0, true); from < sql.length; ) {
    const end = yield* findEndOfStatement(sql, from, LOOK_CHARS);
    const text = sql.slice(from, end);
    const pragma = pragmaAt(text);
    loosens ||= pragma !== null && isLoosening(pragma);
    onlyPragmas &&= pragma !== null;
    if (pragma?.name === 'foreign_keys' && pragma.value !== null) lastSwitch = [text];
    hasTransaction ||= isControl(kindOf(text));
    if (texts.push(text) > MAX_STEPS) throw tooManySteps();
    from = skipBlank(sql, end, true);
    yield;
  }
  if (!loosens || hasTransaction) return texts;
  if (!work.protectsRebuilds) return ['BEGIN IMMEDIATE', ...texts, 'COMMIT'];
  return onlyPragmas ? texts : ['BEGIN IMMEDIATE', ...texts, 'COMMIT', ...lastSwitch];
}

/** Each depends on the one before. A transaction that the script both begins and commits is rolled back when it fails. */
function* chained(texts: readonly string[]): Steps<Step[]> {
  const steps: Step[] = [];
  let condition: Condition | null = null;
  let begun: Condition | null = null;
  for (const text of texts) {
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
