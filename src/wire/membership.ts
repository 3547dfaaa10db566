/**
 * Membership types. Consensus uses only the replica ids; node ids and addresses are attributes that
 * it carries along (rule M12).
 */
import type { ReplicaId } from './entry.ts';

export interface MemberInfo {
  readonly replica: ReplicaId;
  /** The node id, as in the `nodes` option. */
  readonly node: number;
  /** The advertised URL, or '' when it cannot be dialled. */
  readonly url: string;
}

/** A configuration; joint while `outgoing` is not empty (Raft dissertation, section 4.3). */
export interface Membership {
  /** Voters of the incoming (or only) half. */
  readonly voters: readonly ReplicaId[];
  /** Voters of the outgoing half while joint; otherwise empty. */
  readonly outgoing: readonly ReplicaId[];
  readonly learners: readonly ReplicaId[];
  /** Voters of the outgoing half that become learners when the joint state is left (rule M5). */
  readonly learnersNext: readonly ReplicaId[];
  /** Node id and address of each replica above. */
  readonly members: readonly MemberInfo[];
  /**
   * Node ids that an operator removed or demoted, newest last. A removed node cannot rejoin, and a
   * demoted one gets no vote, until an operator adds or promotes it. Absent if there are none.
   * Requires feature level 2.
   */
  readonly barred?: readonly number[] | undefined;
}

/** A change to one replica. */
export type MemberChange =
  | { readonly type: 'voter'; readonly member: MemberInfo }
  | {
      readonly type: 'learner';
      readonly member: MemberInfo;
      /** Also bars its node id, so that it stays a learner. Requires feature level 3. */
      readonly bars?: true | undefined;
    }
  | {
      readonly type: 'remove';
      readonly replica: ReplicaId;
      /** Also bars its node id. Requires feature level 2. */
      readonly bars?: true | undefined;
    };

/**
 * The payload of a membership entry.
 * - `found` bootstraps the cluster with its first membership, only at index 1.
 * - `change` enters a joint configuration, or applies directly if no voter changes.
 * - `leave` leaves the joint configuration.
 */
export type MembershipEntry =
  | { readonly type: 'found'; readonly members: readonly MemberInfo[] }
  | { readonly type: 'change'; readonly changes: readonly MemberChange[] }
  | { readonly type: 'leave' };

/** The membership of a node that has not joined a cluster. */
export const EMPTY_MEMBERSHIP: Membership = {
  voters: [],
  outgoing: [],
  learners: [],
  learnersNext: [],
  members: [],
};

export function soleVoter(member: MemberInfo): Membership {
  return { ...EMPTY_MEMBERSHIP, voters: [member.replica], members: [member] };
}

/** The only voter of a membership that is not joint, else null. */
export function onlyVoter({ voters, outgoing }: Membership): ReplicaId | null {
  return voters.length === 1 && outgoing.length === 0 ? voters[0]! : null;
}
