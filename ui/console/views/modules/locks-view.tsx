/** The locks view: holders, waiters and forced release. */
import type { JSX } from 'preact';
import { count, timeOfDay } from '../../../kit/format.ts';
import { List } from './lists.tsx';
import { Head, useRemovals } from './parts.tsx';

interface Holder {
  readonly key: string;
  readonly token: number;
  readonly owner: string;
  readonly since: number;
  readonly heldMs: number;
  readonly leftMs: number;
  readonly waiting: number;
  readonly waiters: readonly string[];
}

export function LocksView(): JSX.Element {
  const { version, dialog, button } = useRemovals();
  return (
    <div class="view module locks">
      <Head title="Distributed locks">
        A holder renews its lease while it runs. A semaphore has one row per holder.
      </Head>
      <List<Holder>
        label="Locks"
        scope="locks"
        path="v1/locks?consistency=stale&"
        version={version}
        everyMs={1000}
        none="No locks are held. Acquire one with db.lock(key), or with .lock KEY in the shell."
        keyOf={({ token }) => token}
        nameOf={({ key }) => key}
        columns={{
          Key: ({ key }) => <span class="mono strong name">{key}</span>,
          Holder: ({ owner }) => <span class={owner ? 'name' : 'soft'}>{owner || 'unnamed'}</span>,
          'Fencing token': ({ token }) => token,
          Since: ({ since }) => momentOf(since),
          'Lease expires': ({ since, heldMs, leftMs }) => momentOf(since + heldMs + leftMs),
          Waiting: waitersOf,
          '': ({ key, token }) =>
            button({
              action: 'Release',
              name: key,
              consequence: `The next waiter acquires the lock. The holder of fencing token ${token} keeps running until its next renewal, but its transactions that require the lock fail immediately.`,
              path: `v1/locks/${encodeURIComponent(key)}?token=${token}`,
            }),
        }}
      />
      {dialog}
    </div>
  );
}

/** Omits the date if it is today. */
function momentOf(wallMs: number): JSX.Element {
  const date = new Date(wallMs);
  const day =
    date.toDateString() === new Date().toDateString() ? '' : `${date.toLocaleDateString()} `;
  return <time dateTime={date.toISOString()}>{day + timeOfDay(wallMs).slice(0, 8)}</time>;
}

function waitersOf({ waiting, waiters }: Holder): JSX.Element {
  if (waiting === 0) return <span class="soft">none</span>;
  const more = waiting - waiters.length;
  return (
    <span class="name doubt-text">
      {waiters.map((owner) => owner || 'unnamed').join(', ')}
      {more > 0 && ` and ${count(more)} more`}
    </span>
  );
}
