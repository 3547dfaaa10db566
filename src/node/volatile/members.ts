/**
 * Membership of the volatile group: the main group's voters, each as the replica of its current
 * boot, and the learners that ask. A new replica joins as a learner, then replaces its node's lost
 * replica in one joint change.
 */
import type { ReplicaId } from '../../wire/entry.ts';
import type { MemberChange, Membership } from '../../wire/membership.ts';

/** The leader's view of the nodes. */
export interface Presence {
  /** The volatile replica on the same node as a main replica; 0 if that node is not connected. */
  volatileIdOf(main: ReplicaId): ReplicaId;
  /** Whether a replica is looking for a leader. */
  asks(replica: ReplicaId): boolean;
  isCaughtUp(replica: ReplicaId): boolean;
}

/** The next change that brings `own` closer to `main`; empty if none is needed or possible yet. */
export function nextChange(own: Membership, main: Membership, presence: Presence): MemberChange[] {
  for (const { node, replica: inMain } of main.members) {
    const replica = presence.volatileIdOf(inMain);
    if (replica === 0 || own.voters.includes(replica)) continue;
    const member = { node, replica, url: '' };
    const votes = main.voters.includes(inMain);
    const lost = own.members.filter((one) => one.node === node && one.replica !== replica);
    if (own.learners.includes(replica)) {
      if (votes && presence.isCaughtUp(replica))
        return [{ type: 'voter', member }, ...lost.map(removal)];
    } else if (votes || presence.asks(replica)) {
      const learners = lost.filter((one) => own.learners.includes(one.replica));
      return [{ type: 'learner', member }, ...learners.map(removal)];
    }
  }
  const voters = main.members.filter(({ replica }) => main.voters.includes(replica));
  const gone = own.members.find(({ node, replica }) => {
    const wanted = own.voters.includes(replica) ? voters : main.members;
    return !wanted.some((one) => one.node === node);
  });
  return gone ? [removal(gone)] : [];
}

function removal({ replica }: { readonly replica: ReplicaId }): MemberChange {
  return { type: 'remove', replica };
}

/**
 * Whether all memberships, and both halves of joint ones, have the same voting nodes, so that any
 * two majorities intersect.
 */
export function haveSameVoters(...both: readonly Membership[]): boolean {
  const halves = both.flatMap(({ voters, outgoing, members }) =>
    (outgoing.length > 0 ? [voters, outgoing] : [voters]).map((half) =>
      members
        .filter(({ replica }) => half.includes(replica))
        .map(({ node }) => node)
        .sort()
        .join(),
    ),
  );
  return new Set(halves).size === 1;
}
