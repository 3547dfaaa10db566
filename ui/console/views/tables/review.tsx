/**
 * Shows the statement for a row change, then runs it. It affects exactly one row or none, and an
 * idempotency key makes retries safe.
 */
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import type { Problem, TxnResponse } from '../../logic/api-types.ts';
import { type Statement, withLiterals, withParameters } from '../../logic/statement.ts';
import { problemIn, send } from '../../state/session.ts';
import { newKey } from '../../state/sql.ts';
import { ProblemNote } from '../problem.tsx';

/** `missed` is called if the statement affected no row. */
export function Review(props: {
  readonly statement: Statement;
  readonly destroys: boolean;
  readonly back: () => void;
  readonly done: (answer: TxnResponse) => void;
  readonly missed: () => void;
}): JSX.Element {
  const { statement, destroys, back, done, missed } = props;
  const [key] = useState(newKey);
  const [isBusy, setBusy] = useState(false);
  const [problem, setProblem] = useState<Problem | null>(null);
  const text = useRef<HTMLPreElement>(null);
  useEffect(() => text.current?.focus(), []);
  const isInDoubt = problem?.outcome === 'unknown';

  async function run(): Promise<void> {
    setBusy(true);
    const statements = [{ ...withParameters(statement), expect: { rowsAffected: 1 } }];
    try {
      done(await send<TxnResponse>('v1/txn', { statements }, { key }));
    } catch (error) {
      const found = problemIn(error);
      if (found.code === 'EXPECTATION_FAILED') return missed();
      // A retry that fails transiently leaves the outcome of the earlier attempt unknown.
      setProblem(isInDoubt && found.retryable ? { ...found, outcome: 'unknown' } : found);
      setBusy(false);
    }
  }

  return (
    <>
      <pre
        ref={text}
        class="mono definition statement"
        tabIndex={0}
      >{`${withLiterals(statement)};`}</pre>
      {problem ? (
        <ProblemNote problem={problem} write>
          {isInDoubt && <p>It is safe to retry: the change is applied at most once.</p>}
        </ProblemNote>
      ) : (
        <p class="soft">
          The statement changes one row. Triggers, foreign keys and conflict clauses apply as usual.
        </p>
      )}
      <div class="dialog-foot">
        <button type="button" class="button" disabled={isBusy || isInDoubt} onClick={back}>
          Back
        </button>
        <button
          type="button"
          class={destroys ? 'button danger' : 'button primary'}
          disabled={isBusy || (problem?.retryable === false && !isInDoubt)}
          // Ignore the second click of a double click on the button that was here before.
          onClick={(event) => event.detail < 2 && void run()}
        >
          {isInDoubt ? 'Retry' : 'Run'}
        </button>
      </div>
    </>
  );
}
