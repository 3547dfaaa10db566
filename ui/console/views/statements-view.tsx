/** The statements view: what is running on every node, with a button to cancel it, and what has cost the most. */

import type { JSX } from 'preact';
import type { ClusterQueries } from '../../../src/node/reports/totals/of-members.ts';
import type { RunningStatement, StatementList } from '../../../src/node/statements-contract.ts';
import { MAIN } from '../../../src/wire/databases.ts';
import { count, duration, plural } from '../../kit/format.ts';
import { DATABASE, ROOT } from '../state/session.ts';
import { useJson } from '../state/watch.ts';
import { Table } from './modules/lists.tsx';
import { Head, useRemovals } from './modules/parts.tsx';

const POLL_MS = 1000;
const TOTALS_POLL_MS = 3000;
const SHOWN_TOTALS = 20;

export function StatementsView(): JSX.Element {
  const { version, dialog, button } = useRemovals();
  const { value, problem } = useJson<StatementList>('v1/statements', version, POLL_MS);
  const showsDatabase = DATABASE !== MAIN || value?.statements.some(({ database }) => database);
  return (
    <div class="view module statements">
      <Head title="Running statements">
        Long reads, streams, open transactions and long writes on all nodes. Values are not shown.
      </Head>
      {value?.missing.map(({ node, reason }) => (
        <p key={node} class="notice-box doubt">
          The list is incomplete for node {node}: {reason}.
        </p>
      ))}
      <Table<RunningStatement>
        label="Statements"
        none="No long statements are running."
        value={value?.statements ?? null}
        problem={problem}
        keyOf={({ id }) => id}
        columns={{
          ID: ({ id }) => <span class="mono">{id}</span>,
          Node: ({ node }) => node || 'observer',
          ...(showsDatabase && {
            Database: ({ database = MAIN }) => <span class="mono name">{database}</span>,
          }),
          Kind: ({ kind, mode }) => (mode ? `${kind} (${mode})` : kind),
          State,
          Token: ({ token }) => <span class={token ? 'name' : 'soft'}>{token ?? '–'}</span>,
          Age: ({ ageMs }) => duration(ageMs),
          SQL: ({ sql }) => <span class="mono name">{sql}</span>,
          '': ({ id, kind, state }) =>
            state === 'committed' || kind === 'import' ? (
              <span class="soft">cannot be stopped</span>
            ) : (
              button({
                action: 'Stop',
                name: `${kind} ${id}`,
                consequence: `Cancels the ${kind}. Nothing of it is applied, and its caller gets an error that says so.`,
                path: `v1/statements/${encodeURIComponent(id)}`,
              })
            ),
        }}
      />
      <Totals />
      {dialog}
    </div>
  );
}

function Totals(): JSX.Element | null {
  const path = `${ROOT.href}v1/slow-queries?view=cluster`;
  const { value, problem } = useJson<Partial<ClusterQueries>>(path, 0, TOTALS_POLL_MS);
  // Nodes in Workers keep no totals.
  if (problem?.code === 'NOT_SUPPORTED') return null;
  const queries = value?.queries?.slice(0, SHOWN_TOTALS) ?? null;
  return (
    <>
      <Head title="Costliest statements">
        Totals since each node started, worst first. A slow scan usually needs an index.
      </Head>
      {value?.missing?.map((node) => (
        <p key={node} class="notice-box doubt">
          Node {node} has not reported its totals.
        </p>
      ))}
      <Table<ClusterQueries['queries'][number]>
        label="Costliest statements"
        none="No statements have run yet."
        value={queries}
        problem={problem}
        keyOf={({ database, shape }) => `${database} ${shape}`}
        columns={{
          SQL: ({ shape, plan, scans }) => (
            <div>
              <div class="mono name">{shape}</div>
              <div class={scans ? 'mono doubt-text' : 'mono soft'}>
                {plan.split('\n').join('; ')}
              </div>
            </div>
          ),
          Node: ({ node }) => node || 'observer',
          ...(queries?.some(({ database }) => database) && {
            Database: ({ database = MAIN }) => <span class="mono name">{database}</span>,
          }),
          Calls: (query) => count(query.count),
          Running: ({ totalMs }) => duration(totalMs),
          Mean: (query) => (query.count > 0 ? duration(query.totalMs / query.count) : '–'),
          Waiting: ({ waitMs }) => duration(waitMs),
          'Held the lock': ({ lockMs }) => (lockMs > 0 ? duration(lockMs) : '–'),
          Rows: ({ rows }) => count(rows),
        }}
      />
    </>
  );
}

function State({ state, phase, progress, waitingWriters }: RunningStatement): JSX.Element {
  return (
    <div>
      <div>{state}</div>
      {phase && <div class="soft">{phase}</div>}
      {progress && (
        <div class="soft" title={`${count(progress.steps)} of ${count(progress.maxSteps)} steps`}>
          {Math.floor((100 * progress.steps) / progress.maxSteps)}% of its budget
        </div>
      )}
      {waitingWriters !== undefined && (
        <div class={waitingWriters > 0 ? 'doubt-text' : 'soft'}>
          {waitingWriters > 0
            ? `blocks ${plural(waitingWriters, 'writer')}`
            : 'holds the write lock'}
        </div>
      )}
    </div>
  );
}
