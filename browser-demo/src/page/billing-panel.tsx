/** The panel with the lock, its contenders and the rows of a live query. */
import { computed, type ReadonlySignal } from '@preact/signals';
import type { JSX } from 'preact';
import {
  type BillerView,
  LEASE_MS,
  LIVE_SQL,
  type LiveView,
  type NodeState,
} from '../sim/protocol.ts';
import { SourceBadge } from './source-badge.tsx';
import { SOURCES } from './sources.ts';
import { act, at, moment } from './store.ts';

/** Duration of a changed row's highlight, in virtual ms. */
const MARK_MS = 600;

/** The node that holds the lock at the displayed time, or 0. */
export const holder: ReadonlySignal<number> = computed(() => {
  const billing = moment.value?.billing;
  return billing?.billers.find(({ token }) => token > 0 && token === billing.token)?.node ?? 0;
});

export function BillingPanel(): JSX.Element {
  const billing = moment.value?.billing;
  return (
    <section class="panel scene billing" aria-label="A lock and a live query">
      <div class="scene-part">
        <header class="panel-head">
          <h2>Lock</h2>
          <span class="soft">lease of {LEASE_MS / 1000} s</span>
          <SourceBadge path={SOURCES.locks} of="locks" />
        </header>
        <ul class="billers">
          {billing?.billers.map((biller) => (
            <Biller key={biller.node} biller={biller} />
          ))}
        </ul>
      </div>
      <LiveRows live={billing?.live} />
    </section>
  );
}

export function LockIcon(): JSX.Element {
  return (
    <svg class="icon-drawing" viewBox="0 0 16 16" aria-hidden="true">
      <path d="M3.500 7h9v6.500h-9zM5.500 7V5a2.500 2.500 0 0 1 5 0v2" />
    </svg>
  );
}

function Biller({ biller }: { readonly biller: BillerView }): JSX.Element {
  const { node, token, renewed } = biller;
  const state = moment.value!.nodes.find(({ id }) => id === node)!.state;
  const holds = holder.value === node;
  const left = holds ? Math.max(0, 1 - (at.value - renewed) / LEASE_MS) : 0;
  const isTroubled = state !== 'running' || biller.state === 'refused';
  const button = (name: string, type: 'kill' | 'restart' | 'pause' | 'resume'): JSX.Element => (
    <button
      type="button"
      class="button small"
      aria-label={`${name} n${node}`}
      onClick={() => act({ type, node })}
    >
      {name}
    </button>
  );
  return (
    <li class={`biller ${holds ? 'holds' : ''} ${isTroubled ? 'troubled' : ''}`}>
      <strong>n{node}</strong>
      <span class="biller-words">
        <span>{wordsOf(biller, state, holds)}</span>
        <span class="soft mono">{token > 0 ? `token ${token}` : 'no token yet'}</span>
      </span>
      {state === 'running' && button('Pause', 'pause')}
      {state === 'paused' && button('Resume', 'resume')}
      {state === 'dead' || state === 'failed' ? button('Start', 'restart') : button('Kill', 'kill')}
      <span class="lease" style={{ transform: `scaleX(${left})` }} />
    </li>
  );
}

function wordsOf(biller: BillerView, state: NodeState, holds: boolean): string {
  if (state !== 'running') return holds ? `${state}, lease expiring` : state;
  if (holds) return 'holds the lock';
  return {
    waits: 'waits for the lock',
    holds: 'believes it holds the lock',
    refused: 'rejected: LOCK_LOST',
  }[biller.state];
}

function LiveRows({ live }: { readonly live: LiveView | undefined }): JSX.Element {
  return (
    <div class="scene-part">
      <header class="panel-head">
        <h2>Live query</h2>
        <span class="soft live-place">
          {live?.index ? `on n${live.node}, at entry ${live.index}` : 'starting'}
        </span>
        <SourceBadge path={SOURCES.live} of="live queries" />
      </header>
      <p
        class={`live-sql mono ${live?.error ? 'answer-error' : 'soft'}`}
        title={live?.error || LIVE_SQL}
      >
        {live?.error || LIVE_SQL}
      </p>
      <table class="live-rows mono">
        <thead>
          <tr>
            <th>token</th>
            <th>node</th>
            <th>sent</th>
            <th>
              <span class="hidden">difference</span>
            </th>
          </tr>
        </thead>
        <tbody>
          {live?.rows.map(({ values: [token, node, sent], how, at: since }) => {
            const mark = Math.max(0, 1 - (at.value - since) / MARK_MS);
            return (
              <tr key={token} style={{ '--mark': `${Math.round(mark * 20)}%` }}>
                <td>{token}</td>
                <td>{node}</td>
                <td>{sent}</td>
                <td>{mark > 0 && how}</td>
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}
