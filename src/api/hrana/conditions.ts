import { QuorliteError } from '../../wire/error.ts';
import type { Condition } from './requests.ts';
import type { StepOutcome } from './results.ts';

export function holds(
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
export function follows(condition: Condition | null, before: number): boolean {
  const parts = partsOf(condition).filter(
    (one) => one.type !== 'not' || one.cond.type !== 'is_autocommit',
  );
  return parts.length === 1 && isOk(parts[0]!, before);
}

/** Whether, after step `begin` succeeded, the condition holds exactly if step `commit` did not. */
export function cleansUp(condition: Condition | null, begin: number, commit: number): boolean {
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
