/** Who may take part, behind every event: nobody at a feature level that it cannot apply, nobody with an old copy of its disk. */
import type { NodeInside } from '../../node/inside.ts';
import type { Identity } from '../../storage/contract.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { thisRelease } from '../cluster/machine.ts';
import { Violation } from '../contract.ts';

/** Holds the nodes of `cluster` to rules C8 and D13. */
export function watchAdmission(cluster: Cluster): void {
  /** The boots that led up to each one, by its mark. */
  const lineages = new Map<number, readonly number[]>();
  const identities = new WeakMap<NodeInside, Identity>();
  cluster.onOpened((_, { inside }) => {
    const { lineage } = inside.identity;
    lineages.set(lineage[0]!, lineage);
  });
  cluster.run.always(() => {
    for (const { id, node } of cluster.machines) {
      if (node === null) continue;
      const { inside } = node;
      const before = identities.get(inside) ?? inside.identity;
      identities.set(inside, inside.identity);
      const broken = earlyLevel(inside, cluster) ?? oldCopy(before, inside.identity, lineages);
      if (broken !== null) throw new Violation(`node ${id} ${broken}${cluster.describe()}`);
    }
  });
}

/** The level rises when all members have been upgraded, learners and those who are away too. */
function earlyLevel({ replica }: NodeInside, { machines, swarm }: Cluster): string | null {
  const { level = 1 } = replica.stateMachine;
  if (level <= swarm.upgradeFrom) return null;
  const old = replica.raft.membership.members.find(
    ({ node }) => machines[node - 1]!.release !== thisRelease,
  );
  return old ? `has feature level ${level}, while member ${old.node} is not upgraded` : null;
}

/** A node notes each boot of a peer that it lets in: that one must have gone through the one noted before. */
function oldCopy(
  before: Identity,
  after: Identity,
  lineages: ReadonlyMap<number, readonly number[]>,
): string | null {
  if (before === after) return null;
  for (const { replica, boot, mark } of after.peers) {
    const known = before.peers.find((peer) => peer.replica === replica);
    if (known === undefined) continue;
    const then = lineages.get(mark)?.[boot - known.boot] ?? known.mark;
    if (boot < known.boot || then !== known.mark)
      return `admits a disk of replica ${replica.toString(16)} that lacks boot ${known.boot}`;
  }
  return null;
}
