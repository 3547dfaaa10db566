/**
 * Who belongs to the volatile group: the voters of the main group, each as the replica of its newest start, and those learners that
 * ask. A newcomer learns first, and takes the place of its node's lost replica in one joint change.
 */
import type { ReplicaId } from '../../wire/entry.ts';
import type { MemberChange, Membership } from '../../wire/membership.ts';

/** What the leader knows of the nodes. */
export interface Presence {
  /** The volatile replica beside one of the main group; 0 when that is not connected. */
  beside(main: ReplicaId): ReplicaId;
  /** Whether a replica looks for a leader. */
  asks(replica: ReplicaId): boolean;
  /** Whether a replica has nearly all of the log. */
  isCaughtUp(replica: ReplicaId): boolean;
}

/** The next step that brings `own` nearer to `main`; empty when there is none, or none yet. */
export function nextChange(own: Membership, main: Membership, presence: Presence): MemberChange[] {
  for (const { node, replica: inMain } of main.members) {
    const replica = presence.beside(inMain);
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

/** Whether the same nodes vote in both, and in each half of a joint one: then any two majorities have a node in common. */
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
