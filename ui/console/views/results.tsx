/** The SQL view's results: rows with CSV and JSON export, row counts, plans and errors. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { firstTokens } from '../../../src/sql/tokenizer.ts';
import { count, duration, plural } from '../../kit/format.ts';
import { RowsTable } from '../../kit/rows-table.tsx';
import { toCsv } from '../../kit/values.ts';
import { plainCell } from '../logic/cells.ts';
import type { PlanStep } from '../logic/plan.ts';
import { saveText } from '../state/downloads.ts';
import { type Outcome, outcomes, running } from '../state/sql.ts';
import { ProblemNote } from './problem.tsx';
import { RowDialog } from './row-dialog.tsx';

const WITHOUT_COUNT = ['CREATE', 'DROP', 'ALTER', 'PRAGMA', 'SAVEPOINT', 'RELEASE', 'ROLLBACK'];

export function Results(): JSX.Element {
  const shown = outcomes.value;
  const several = shown.length > 1;
  return (
    <div class="results" aria-live="polite" aria-busy={running.value !== null}>
      {shown.length === 0 && running.value === null && (
        <p class="soft results-empty">
          Results appear here.
          <span class="keys-only"> Press Ctrl+Enter to run.</span>
        </p>
      )}
      {shown.map((outcome, i) => (
        <Result key={String(i)} outcome={outcome} named={several || outcome.isRolledBack} />
      ))}
      {running.value !== null && <p class="soft">Running…</p>}
    </div>
  );
}

function Result(props: { readonly outcome: Outcome; readonly named: boolean }): JSX.Element {
  const { outcome, named } = props;
  const { sql, columns, rows, problem, plan } = outcome;
  const [open, setOpen] = useState<number | null>(null);
  const names = columns.map(({ name }) => name);
  const types = columns.map(({ decltype }) => decltype ?? '');
  return (
    <article class="result">
      {named && <p class="mono soft asked">{sql}</p>}
      {problem !== null ? (
        <Failure outcome={outcome} />
      ) : (
        <>
          {plan !== null &&
            (plan.length === 0 ? <p>This statement has no query plan.</p> : <Plan steps={plan} />)}
          {columns.length > 0 && (
            <RowsTable label="Rows" columns={names} types={types} rows={rows} open={setOpen} />
          )}
          <Facts outcome={outcome} />
        </>
      )}
      {open !== null && rows[open] !== undefined && (
        <RowDialog
          title={`Row ${open + 1} of ${rows.length}`}
          columns={names}
          types={types}
          cells={rows[open].map(plainCell)}
          close={() => setOpen(null)}
        />
      )}
    </article>
  );
}

function Facts({ outcome }: { readonly outcome: Outcome }): JSX.Element {
  const { sql, columns, rows, rowsAffected, index, lagMs, ms, plan } = outcome;
  const names = columns.map(({ name }) => name);
  const facts = [
    ...(columns.length > 0 ? [plural(rows.length, 'row')] : []),
    ...(rowsAffected === null ? [] : [changed(sql, rowsAffected)]),
    ...(outcome.isRolledBack ? ['rolled back'] : []),
    ...(plan !== null ? ['not run'] : []),
    ...(index === null ? [] : [`index ${count(index)}`]),
    ...(lagMs === null || lagMs === 0 ? [] : [`at most ${duration(Math.ceil(lagMs))} behind`]),
    duration(ms),
  ];
  return (
    <p class="row result-facts">
      <span class="soft">{facts.join(' · ')}</span>
      {rows.length > 0 && (
        <span class="row push">
          <button
            type="button"
            class="link"
            onClick={() => saveText('rows.csv', 'text/csv', toCsv(names, rows))}
          >
            CSV
          </button>
          <button
            type="button"
            class="link"
            onClick={() => saveText('rows.json', 'application/json', toJson(names, rows))}
          >
            JSON
          </button>
        </span>
      )}
    </p>
  );
}

/** DDL and control statements have no row count. */
function changed(sql: string, rows: number): string {
  return WITHOUT_COUNT.includes(firstTokens(sql, 0, 1)[0] ?? '')
    ? 'done'
    : `${plural(rows, 'row')} changed`;
}

function toJson(names: readonly string[], rows: Outcome['rows']): string {
  const unique = new Set(names).size === names.length;
  const shown = unique
    ? rows.map((row) => Object.fromEntries(row.map((value, i) => [names[i], value])))
    : { columns: names, rows };
  return `${JSON.stringify(shown, null, 2)}\n`;
}

function Failure({ outcome }: { readonly outcome: Outcome }): JSX.Element {
  const { problem, sql, again } = outcome;
  const { offset } = problem!;
  return (
    <ProblemNote problem={problem!} write={outcome.problem!.outcome !== 'not-applied'}>
      {offset !== undefined && offset >= 0 && offset < sql.length && (
        <ErrorPosition sql={sql} offset={offset} />
      )}
      {outcome.isRolledBack && (
        <p>The transaction was rolled back: none of its statements was applied.</p>
      )}
      {again !== null && (
        <p class="row">
          <button type="button" class="button" onClick={again}>
            Retry
          </button>
          <span class="soft">
            The retry uses the same idempotency key, so the write is applied at most once.
          </span>
        </p>
      )}
    </ProblemNote>
  );
}

/** Shows the line of the error, with the offending token highlighted. */
function ErrorPosition(props: { readonly sql: string; readonly offset: number }): JSX.Element {
  const { sql, offset } = props;
  const begin = sql.lastIndexOf('\n', offset - 1) + 1;
  const end = sql.indexOf('\n', offset);
  const line = sql.slice(begin, end < 0 ? undefined : end);
  const token = /^(?:\w+|\S)/.exec(sql.slice(offset))?.[0].length ?? 1;
  const at = offset - begin;
  return (
    <pre class="mono place">
      {line.slice(0, at)}
      <mark>{line.slice(at, at + token)}</mark>
      {line.slice(at + token)}
    </pre>
  );
}

function Plan({ steps }: { readonly steps: readonly PlanStep[] }): JSX.Element {
  return (
    <ul class="plan mono">
      {steps.map(({ id, text, scan, steps: inner }) => (
        <li key={id}>
          <span class={scan ? 'doubt-text' : ''}>{text}</span>
          {scan && <span class="soft plan-note"> full scan</span>}
          {inner.length > 0 && <Plan steps={inner} />}
        </li>
      ))}
    </ul>
  );
}
