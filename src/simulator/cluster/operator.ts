/** What an operator does until the members are those that are wanted: asks any node, again and again, for what is missing. */
import type { AdminRequest } from '../../node/contract.ts';
import type { Random } from '../../runtime/virtual/random.ts';
import type { Cluster } from './cluster.ts';
import type { Machine } from './machine.ts';
import { urlOf } from './virtual-node.ts';

/** How long an operator waits for an answer, in election timeouts. */
const PATIENCE = 3;

/**
 * Resolves when the cluster is whole, and all members have what the leader had logged by then: a change of the members is
 * safe from power cuts with the entry behind it (rule M15). Never, when it does not get there.
 */
export async function makeWhole(cluster: Cluster, random: Random): Promise<void> {
  const timeoutMs = PATIENCE * cluster.swarm.electionMs;
  do {
    for (const machine of random.shuffle(cluster.machines)) {
      const request = missing(cluster, machine);
      if (request !== null) ask(cluster, random, request, timeoutMs);
    }
  } while (!(await isSettled(cluster, timeoutMs)));
}

async function isSettled(cluster: Cluster, timeoutMs: number): Promise<boolean> {
  const { run } = cluster;
  if (!(await run.until(() => cluster.isWhole, timeoutMs))) return false;
  const last = cluster.leader?.node?.inside.replica.raft.lastIndex ?? Number.POSITIVE_INFINITY;
  const hasAll = ({ node }: Machine): boolean =>
    node !== null && node.inside.replica.stateMachine.applied.index >= last;
  return run.until(() => cluster.isWhole && cluster.members.every(hasAll), timeoutMs);
}

/** Sends `request` to some node that runs. What it answers is not believed: the membership tells. */
export function ask(
  cluster: Cluster,
  random: Random,
  request: AdminRequest,
  timeoutMs: number,
): void {
  const able = cluster.members.filter(({ node, process }) => node !== null && !process.paused);
  if (able.length === 0) return;
  const { name, node } = random.pick(able);
  const { log } = cluster.run;
  log?.(`operator request to ${name}: ${JSON.stringify(request)}`);
  node!.service.admin(request, timeoutMs, (error) => {
    log?.(`${name} responds to ${request.op}: ${error?.message ?? 'done'}`);
  });
}

/** A node with an empty disk joins by itself, unless its number was taken out. */
function missing(cluster: Cluster, { id, wanted, node }: Machine): AdminRequest | null {
  const membership = cluster.leader?.node?.inside.replica.raft.membership;
  if (membership === undefined) return null;
  const holders = membership.members.filter((member) => member.node === id);
  if (wanted === 'out') return holders.length > 0 ? { op: 'removeMember', id } : null;
  if (node === null) return null;
  const { self, pristine } = node.inside;
  if (membership.learners.includes(self)) return wanted === 'voter' ? { op: 'promote', id } : null;
  if (holders.length > 0 || (pristine && !membership.barred?.includes(id))) return null;
  return { op: 'addMember', id, url: urlOf(id), voter: wanted === 'voter' };
}
