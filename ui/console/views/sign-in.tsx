/** The sign-in form. */
import { useSignal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import type { Problem } from '../logic/api-types.ts';
import { problemIn, refusal, signIn } from '../state/session.ts';
import { ProblemNote } from './problem.tsx';

export function SignIn(): JSX.Element {
  const token = useSignal('');
  const persist = useSignal(true);
  const busy = useSignal(false);
  const problem = useSignal<Problem | null>(null);
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), []);

  async function submit(): Promise<void> {
    const candidate = token.value.trim();
    if (busy.value || candidate === '') return;
    busy.value = true;
    problem.value = null;
    try {
      await signIn(candidate, persist.value);
    } catch (error) {
      problem.value = problemIn(error);
      field.current?.select();
    } finally {
      busy.value = false;
    }
  }

  return (
    <main class="sign-in">
      <form
        class="sign-in-form"
        onSubmit={(event) => {
          event.preventDefault();
          void submit();
        }}
      >
        <h1>Quorlite</h1>
        <p class="soft">Web console of the node at {location.host}.</p>
        {refusal.value !== '' && problem.value === null && <p role="status">{refusal.value}</p>}
        <label class="labelled">
          <span>API token</span>
          <input
            ref={field}
            class="field mono"
            type="password"
            autocomplete="off"
            spellcheck={false}
            aria-describedby="token-help"
            value={token.value}
            onInput={(event) => {
              token.value = event.currentTarget.value;
            }}
          />
        </label>
        {problem.value !== null && <ProblemNote problem={problem.value} />}
        <p id="token-help" class="soft">
          Enter a token, a JWT or the cluster's <code class="mono">secretApi</code>. It stays in
          this tab and is sent only to this node.
        </p>
        <label class="choice">
          <input
            type="checkbox"
            checked={persist.value}
            onChange={(event) => {
              persist.value = event.currentTarget.checked;
            }}
          />
          Stay signed in until this tab is closed
        </label>
        <button type="submit" class="button primary" disabled={busy.value}>
          {busy.value ? 'Signing in…' : 'Sign in'}
        </button>
      </form>
    </main>
  );
}
