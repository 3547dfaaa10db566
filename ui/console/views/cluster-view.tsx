/** The cluster view: diagram, fault tolerance, and the members with their actions. */

import { type Signal, signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect } from 'preact/hooks';
import { Icon } from '../../icons.tsx';
import { count, duration, plural } from '../../kit/format.ts';
import type { ClusterStatus, MemberStatus } from '../logic/api-types.ts';
import { type Change, type Quorum, quorumOf } from '../logic/quorum.ts';
import { cluster, isClusterStale, self } from '../state/node-status.ts';
import { may } from '../state/rights.ts';
import { AddMember, ChangeMember } from './change-member.tsx';
import { ClusterMap } from './cluster-map.tsx';

/** The change awaiting confirmation. `add` opens the form for a new member. */
const deciding: Signal<Change | 'add' | null> = signal(null);

function close(): void {
  deciding.value = null;
}

export function ClusterView(): JSX.Element {
  const status = cluster.value;
  const chosen = deciding.value;
  useEffect(() => close, []);
  return (
    <section
      class={isClusterStale.value ? 'view cluster stale' : 'view cluster'}
      aria-label="Cluster"
    >
      {status === null ? (
        <p class="soft">Loading…</p>
      ) : (
        <>
          <div class="cluster-top">
            <ClusterMap status={status} />
            <Facts status={status} />
          </div>
          <Members status={status} />
          {chosen === 'add' && <AddMember status={status} close={close} />}
          {chosen !== null && chosen !== 'add' && (
            <ChangeMember status={status} change={chosen} close={close} />
          )}
        </>
      )}
    </section>
  );
}

/** Describes how many more failures the cluster tolerates. */
function safetyOf({ voters, needed, spare, up }: Quorum): string {
  const down = voters - up;
  const left = up - needed;
  if (left < 0) return 'No quorum: writes wait until more voters are reachable.';
  if (left > 0) {
    const more = down > 0 ? 'more ' : '';
    return `The cluster tolerates ${plural(left, `${more}voter failure`)}.`;
  }
  if (spare === 0)
    return voters === 1
      ? 'Single voter: writes stop if it fails.'
      : 'Writes stop if any voter fails.';
  return `${plural(down, 'voter is', 'voters are')} unreachable: writes stop if another fails.`;
}

/** Only a current status with a leader is evidence that writes succeed. */
function verdictOf(quorum: Quorum, leader: number | null): { text: string; tone: string } {
  const left = quorum.up - quorum.needed;
  if (isClusterStale.value) {
    return { text: 'The current state of the cluster is unknown.', tone: 'broken-text' };
  }
  if (left < 0) return { text: safetyOf(quorum), tone: 'broken-text' };
  if (leader === null) {
    return { text: 'No leader: writes wait until a majority responds.', tone: 'broken-text' };
  }
  return { text: safetyOf(quorum), tone: left === 0 && quorum.spare > 0 ? 'doubt-text' : '' };
}

function Facts({ status }: { readonly status: ClusterStatus }): JSX.Element {
  const { members, term, index, clusterId, leader, waiting, node, features } = status;
  const quorum = quorumOf(members);
  const { voters, needed, up } = quorum;
  const { text, tone } = verdictOf(quorum, leader);
  return (
    <div class="facts">
      <h2 class={`fact-lead ${tone}`}>{text}</h2>
      <dl class="fact-list">
        <dt>Leader</dt>
        <dd>
          {leader === null ? (
            <span class="doubt-text">{waiting || 'unknown'}</span>
          ) : (
            `node ${leader}`
          )}
        </dd>
        <dt>Term</dt>
        <dd class="mono">{count(term)}</dd>
        <dt>Applied index</dt>
        <dd class="mono">{count(index)}</dd>
        <dt>Voters</dt>
        <dd>
          {up} of {voters} {leader === null ? 'connected' : 'reachable'}; quorum is {needed}
        </dd>
        <dt>Cluster ID</dt>
        <dd class="mono">{clusterId === '' ? 'not bootstrapped yet' : clusterId}</dd>
        <dt>Feature level</dt>
        <dd>
          {features.level}
          {features.level < features.newest && (
            <span class="doubt-text">
              {` (level ${features.newest}: ${features.waiting || 'pending'})`}
            </span>
          )}
        </dd>
        <dt>Reported by</dt>
        <dd>
          node {node}
          {node === leader ? ' (leader)' : ' (not the leader)'}
        </dd>
      </dl>
      {waiting !== '' && leader !== null && (
        <p class="doubt-text">
          Node {node} is not ready: {waiting}.
        </p>
      )}
    </div>
  );
}

function Members({ status }: { readonly status: ClusterStatus }): JSX.Element {
  return (
    <section class="members" aria-labelledby="members-title">
      <header class="view-head">
        <h2 id="members-title">Members</h2>
        {may('admin') && (
          <button
            type="button"
            class="button push"
            onClick={() => {
              deciding.value = 'add';
            }}
          >
            <Icon name="plus" /> Add a node
          </button>
        )}
      </header>
      <ul class="member-list">
        {status.members.map((member) => (
          <Member key={member.id} member={member} status={status} />
        ))}
      </ul>
    </section>
  );
}

function Member(props: {
  readonly member: MemberStatus;
  readonly status: ClusterStatus;
}): JSX.Element {
  const { member, status } = props;
  const { id, url, role, voter, reachable, matchIndex, lagMs, replica } = member;
  const leads = status.leader === id;
  const word = reachable ? role : 'unreachable';
  return (
    <li class={reachable ? 'member' : 'member gone'} data-node={id}>
      <span class="member-name">
        <strong>node {id}</strong>
        {self.value === id && <span class="soft"> serves this page</span>}
        <span class="soft mono member-replica" title="Replica ID">
          {replica}
        </span>
      </span>
      <span class={reachable ? (leads ? 'strong' : '') : 'doubt-text'}>
        {word}
        {!voter && role !== 'learner' ? ', non-voting' : ''}
      </span>
      <span class="member-fact">
        <span class="soft">log index </span>
        <span class="mono">{matchIndex === null ? '—' : count(matchIndex)}</span>
      </span>
      <span class="member-fact">
        <span class="soft">{leads ? 'confirmed ' : 'last seen '}</span>
        <span class="mono">{lagMs === null || !reachable ? '—' : `${duration(lagMs)} ago`}</span>
      </span>
      <span class="member-url">
        {url === '' ? (
          <span class="soft">no URL</span>
        ) : (
          <a href={`${url}/`} rel="noreferrer" class="mono">
            {url.replace(/^https?:\/\//, '')}
          </a>
        )}
      </span>
      {may('admin') && <Actions member={member} status={status} />}
    </li>
  );
}

function Actions(props: {
  readonly member: MemberStatus;
  readonly status: ClusterStatus;
}): JSX.Element {
  const { leader, members } = props.status;
  const { id, voter, reachable } = props.member;
  // A cluster cannot lose its last voter.
  if (voter && quorumOf(members).voters === 1)
    return <span class="soft member-actions">the only voter</span>;
  function decide(type: Change['type']): void {
    deciding.value = type === 'add' ? 'add' : { type, id };
  }
  return (
    <span class="row member-actions">
      {voter ? (
        <button
          type="button"
          class="button"
          disabled={leader === null || leader === id || !reachable}
          aria-label={`Make leader: node ${id}`}
          onClick={() => decide('transfer')}
        >
          Make leader
        </button>
      ) : (
        <button
          type="button"
          class="button"
          aria-label={`Promote node ${id}`}
          onClick={() => decide('promote')}
        >
          Promote
        </button>
      )}
      {voter && (
        <button
          type="button"
          class="button"
          aria-label={`Demote node ${id}`}
          onClick={() => decide('demote')}
        >
          Demote
        </button>
      )}
      <button
        type="button"
        class="button"
        aria-label={`Remove node ${id}`}
        onClick={() => decide('remove')}
      >
        Remove
      </button>
    </span>
  );
}
