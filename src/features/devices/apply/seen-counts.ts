/**
 * Compares the rows that a queued write changes in the cluster with those that it changed on the device, where its user saw
 * the effect. The state machine applies this rule, so a change of it needs a feature level.
 */
import { tokensOf } from '../../../sql/tokenizer.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { Statement } from '../../../wire/operation.ts';
import type { OperationResult } from '../../../wire/result.ts';

const VERB = /^(SELECT|INSERT|REPLACE|UPDATE|DELETE)$/;

export type CountedStatement = Pick<Statement, 'sql' | 'expect'>;

/** It reveals only counts of rows that the user can read, so an action does not redact it. */
export class CountConflict extends QuorliteError {}

/** The `rowsAffected` of each statement. */
export function countsIn(result: OperationResult): number[] {
  const parts =
    result.type === 'statements' ? result.results : 'result' in result ? [result.result] : [];
  return parts.map((part) => ('error' in part ? 0 : part.rowsAffected));
}

/**
 * Returns the error for the first statement whose count is not acceptable, or null. `seen` has the device's counts, and
 * `actual` the cluster's, with null where they are not comparable. `statements` is called only if they differ.
 */
export function countConflict(
  seen: readonly number[],
  actual: readonly (number | null)[],
  statements: () => readonly CountedStatement[],
  outcome: 'not-applied' | 'applied' = 'not-applied',
): CountConflict | null {
  if (seen.join() === actual.join()) return null;
  const all = statements();
  // A new definition has added or removed statements of the action, so their positions mean nothing.
  const unpaired = [...new Set(seen.filter((count) => count > 0))];
  for (const [at, count] of actual.entries()) {
    if (count === null) continue;
    const paired = seen.length === actual.length || unpaired.length === 0;
    const candidates = paired ? [seen[at] ?? 0] : unpaired;
    if (candidates.includes(count) || mayDiffer(all[at], count, candidates)) continue;
    const fate = outcome === 'applied' ? 'was applied, but' : 'was not applied, because';
    return new CountConflict(
      'CONFLICT',
      `the write ${fate} the number of rows that it changes is ${count} in the cluster, and was ${candidates.join(' or ')} on the device`,
      {
        outcome,
        retryable: false,
        statement: actual.length > 1 ? at : undefined,
        hint: 'show the current rows to the user; if any number of rows is fine, give the statement expect: { minRowsAffected: 0 }',
      },
    );
  }
  return null;
}

function mayDiffer(
  statement: CountedStatement | undefined,
  count: number,
  seen: readonly number[],
): boolean {
  if (statement === undefined) return false;
  if (statement.expect !== undefined) return true;
  const verbs = [...tokensOf(statement.sql)]
    .filter(({ word, depth }) => depth === 0 && VERB.test(word))
    .map(({ word }) => word);
  const [verb = 'SELECT'] = verbs;
  // A deletion that finds fewer rows loses nothing.
  if (verb === 'DELETE') return seen.some((most) => count < most);
  // Only the application's own conflict clause or trigger can skip a row of VALUES.
  return verb === 'SELECT' || (verb !== 'UPDATE' && !verbs.includes('SELECT'));
}
