/** Summarizes the cluster's state for the visitor, such as no leader or no majority. */
import type { NodeView } from '../sim/protocol.ts';

export interface Situation {
  readonly title: string;
  readonly text: string;
}

const NUMBERS = ['No', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven'];

/** Whether the cluster rejects the node because its disk was restored from an old copy. */
export function isRefused({ state, why }: NodeView): boolean {
  return state === 'running' && /restored from an old copy/.test(why);
}

/** `cuts` are the blocked links. `leader` is 0 if there is no leader. */
export function situationOf(
  nodes: readonly NodeView[],
  cuts: readonly number[],
  leader: number,
): Situation {
  const unavailable = nodes.filter(({ state }) => state !== 'running');
  if (leader === 0) return leaderless(nodes, cuts);
  if (cuts.length > 0) return cutOff(nodes, cuts);
  if (unavailable.length > 0) return withNodesDown(unavailable, leader);
  const refused = nodes.find(isRefused);
  if (refused !== undefined) {
    return {
      title: `The cluster rejects n${refused.id}`,
      text: 'Its disk is an old copy that lacks recent votes and acknowledged entries. Repair it, and it rejoins with an empty disk.',
    };
  }
  return {
    title: `${NUMBERS[nodes.length]} nodes, one database, all in this tab`,
    text: 'Kill the leader, click a node for more faults, or draw a line across the ring to partition the network. No acknowledged row is lost.',
  };
}

function leaderless(nodes: readonly NodeView[], cuts: readonly number[]): Situation {
  const voters = nodes.filter(({ role }) => !/learner|joining|removed/.test(role));
  const running = voters.filter(({ state }) => state === 'running').length;
  if (running * 2 <= voters.length) {
    return {
      title: `${running} of ${voters.length} nodes running: no majority`,
      text: 'Without a majority there is no leader and writes fail. Repair the nodes, and the cluster resumes with every row.',
    };
  }
  return {
    title: 'No leader',
    text:
      cuts.length === 0
        ? 'The followers notice the missing heartbeats. One asks whether it could win (a pre-vote), then starts an election. This takes about a second.'
        : 'A node first asks whether it could win an election (a pre-vote). Only one that reaches a majority can. This takes about a second.',
  };
}

function cutOff(nodes: readonly NodeView[], cuts: readonly number[]): Situation {
  if (reached(nodes, cuts) < nodes.length) {
    return {
      title: 'The network is partitioned',
      text: 'The majority side keeps working. On the minority side, writes and linearizable reads fail, and the nodes keep losing the pre-vote, a trial election.',
    };
  }
  return {
    title: 'Some network links are down',
    text: 'The cluster keeps working as long as a leader can communicate with a majority.',
  };
}

/** Counts the nodes that the first node can reach, directly or indirectly. */
function reached(nodes: readonly NodeView[], cuts: readonly number[]): number {
  const closed = new Set(cuts);
  const found = new Set([nodes[0]!.id]);
  for (const a of found) {
    for (const { id: b } of nodes) {
      if (!closed.has(a * 16 + b) && !closed.has(b * 16 + a)) found.add(b);
    }
  }
  return found.size;
}

function withNodesDown(unavailable: readonly NodeView[], leader: number): Situation {
  const names = unavailable.map(({ id }) => `n${id}`).join(' and ');
  const paused = unavailable.every(({ state }) => state === 'paused');
  const state = paused ? 'paused' : 'down';
  return {
    title: `${names} ${unavailable.length === 1 ? 'is' : 'are'} ${state}, n${leader} is the leader`,
    text: 'Every row is still there: run SQL on another node. A node that returns catches up automatically.',
  };
}
