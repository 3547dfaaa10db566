/** How the console words an error of the API: what happened, whether the write was applied, what to do. */
import type { ComponentChildren, JSX } from 'preact';
import type { Problem } from '../logic/api-types.ts';

const FATE = {
  'not-applied': '',
  applied: 'The write was applied.',
  unknown: 'The write may or may not have been applied.',
};

/** What to do where the API leaves it to who reads the code. */
const ADVICE: { readonly [code: string]: string } = {
  NO_QUORUM: 'Start more nodes. Without a quorum, stale reads work but writes fail.',
};

/** The error; `write` when it was one, so that its fate matters. */
export function ProblemNote(props: {
  readonly problem: Problem;
  readonly write?: boolean;
  readonly children?: ComponentChildren;
}): JSX.Element {
  const { problem, write = false, children } = props;
  const { code, detail, hint = ADVICE[code], outcome, sqliteCode } = problem;
  const fate = write ? FATE[outcome] : '';
  return (
    <div class="notice-box doubt" role="alert">
      <p>
        <strong class="mono">{code}</strong> {sentence(detail)}
      </p>
      {sqliteCode !== undefined && sqliteCode !== 'SQLITE_ERROR' && (
        <p class="soft mono">{sqliteCode}</p>
      )}
      {hint !== undefined && <p class="soft">{sentence(hint)}</p>}
      {fate !== '' && <p class="doubt-text">{fate}</p>}
      {children}
    </div>
  );
}

function sentence(text: string): string {
  const whole = text.charAt(0).toUpperCase() + text.slice(1);
  return /[.!?:]$/.test(whole) ? whole : `${whole}.`;
}
