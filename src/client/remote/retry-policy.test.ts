/** The outcome of a write whose session is unknown to the cluster. */
import { expect, test } from 'vitest';
import { QuorliteError } from '../../util/error.ts';
import { judge, withOutcome } from './retry-policy.ts';

test.each([
  [false, { again: true, outcome: 'not-applied' }],
  [true, { again: false, outcome: 'unknown' }],
])(
  "a client repeats it in a new session only if its observer's attempts are not in doubt (%s)",
  (inDoubt, verdict) => {
    const write = { isWrite: true, repeatable: true, patient: true };
    const error = new QuorliteError('SESSION_EXPIRED', 'not open');
    const atObserver = judge({ ...write, keyed: false, inDoubt }, { error, decided: true });
    const forwarded = { error: withOutcome(error, atObserver.outcome), decided: true };
    expect(judge({ ...write, keyed: true }, forwarded)).toMatchObject(verdict);
  },
);
