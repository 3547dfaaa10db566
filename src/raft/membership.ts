/**
 * Pure functions that validate a membership entry and compute the next membership. Every change of
 * voters goes through a joint configuration (rule M3). A change of only learners or addresses takes
 * one step.
 */
import { assert } from '../util/assert.ts';
import type { ReplicaId } from '../wire/entry.ts';
import {
  EMPTY_MEMBERSHIP,
  type MemberChange,
  type MemberInfo,
  type Membership,
  type MembershipEntry,
} from '../wire/membership.ts';

/** Maximum number of barred node ids. The oldest are dropped first. */
const MAX_BARRED = 1000;

export function isJoint(membership: Membership): boolean {
  return membership.outgoing.length > 0;
}

/** All voters and learners, ascending. */
export function replicasOf(membership: Membership): ReplicaId[] {
  const { voters, outgoing, learners, learnersNext } = membership;
  return sortedIds(new Set([...voters, ...outgoing, ...learners, ...learnersNext]));
}

export function isLearner(membership: Membership, replica: ReplicaId): boolean {
  return membership.learners.includes(replica);
}

/** Returns the reason why `entry` cannot follow `membership`, or null if it can. */
export function membershipFault(membership: Membership, entry: MembershipEntry): string | null {
  const pristine = membership.voters.length === 0;
  if (entry.type === 'found') {
    if (!pristine) return 'a cluster is founded once';
    return entry.members.length === 0 || hasDuplicates(entry.members.map((each) => each.replica))
      ? 'a founding names at least one replica, each once'
      : null;
  }
  if (pristine) return 'nobody has founded the cluster';
  if (entry.type === 'leave') return isJoint(membership) ? null : 'there is no change to finish';
  if (isJoint(membership)) return 'the change before has not finished';
  if (entry.changes.length === 0) return 'a change changes something';
  if (hasDuplicates(entry.changes.map(changedReplica))) return 'a change names each replica once';
  if (afterChanges(membership, entry.changes).voters.length === 0) return 'a cluster keeps a voter';
  return null;
}

/** The membership after `entry`, which must pass `membershipFault`. */
export function nextMembership(membership: Membership, entry: MembershipEntry): Membership {
  const fault = membershipFault(membership, entry);
  assert(fault === null, () => `a membership entry is invalid: ${fault}`);
  if (entry.type === 'found') return bootstrapped(entry.members);
  return entry.type === 'leave' ? leaveJoint(membership) : afterChanges(membership, entry.changes);
}

function bootstrapped(members: readonly MemberInfo[]): Membership {
  const voters = sortedIds(members.map((member) => member.replica));
  return { ...EMPTY_MEMBERSHIP, voters, members: sortedMembers(members) };
}

function afterChanges(before: Membership, changes: readonly MemberChange[]): Membership {
  const membership = withBarred(before, changes);
  const voters = new Set(membership.voters);
  const learners = new Set(membership.learners);
  const infos = new Map(membership.members.map((member) => [member.replica, member]));
  for (const change of changes) {
    const replica = changedReplica(change);
    voters.delete(replica);
    learners.delete(replica);
    if (change.type === 'remove') continue;
    infos.set(replica, change.member);
    (change.type === 'voter' ? voters : learners).add(replica);
  }
  if (isSameSet(voters, membership.voters)) {
    return withMemberInfo({ ...membership, learners: sortedIds(learners) }, infos);
  }
  const demoted = membership.voters.filter((voter) => learners.has(voter));
  for (const voter of demoted) learners.delete(voter);
  const joint: Membership = {
    ...membership,
    voters: sortedIds(voters),
    outgoing: membership.voters,
    learners: sortedIds(learners),
    learnersNext: demoted,
    members: [],
  };
  return withMemberInfo(joint, infos);
}

/** Bars the node ids of changes that ask for it, and unbars those of added members. */
function withBarred(membership: Membership, changes: readonly MemberChange[]): Membership {
  const { members, barred = [] } = membership;
  const numbers = new Set(barred);
  for (const change of changes) {
    if (change.type === 'learner' && change.bars) numbers.add(change.member.node);
    else if (change.type !== 'remove') numbers.delete(change.member.node);
    else if (change.bars) {
      const info = members.find(({ replica }) => replica === change.replica);
      // A replacement replica may already have the same node id.
      const held = members.some((one) => one.node === info?.node && one !== info);
      if (info !== undefined && !held) numbers.add(info.node);
    }
  }
  if (isSameList([...numbers], barred)) return membership;
  const { barred: _, ...rest } = membership;
  return numbers.size === 0 ? rest : { ...rest, barred: [...numbers].slice(-MAX_BARRED) };
}

/**
 * Leaves the joint configuration. Demoted voters become learners only now, because they voted in
 * the outgoing half (rule M5).
 */
function leaveJoint(membership: Membership): Membership {
  const learners = sortedIds([...membership.learners, ...membership.learnersNext]);
  const single = { ...membership, outgoing: [], learners, learnersNext: [] };
  return withMemberInfo(
    single,
    new Map(membership.members.map((member) => [member.replica, member])),
  );
}

/** Retains the member info of the replicas that are still in the membership. */
function withMemberInfo(membership: Membership, infos: Map<ReplicaId, MemberInfo>): Membership {
  const members: MemberInfo[] = [];
  for (const replica of replicasOf(membership)) {
    const info = infos.get(replica);
    if (info !== undefined) members.push(info);
  }
  return { ...membership, members };
}

function changedReplica(change: MemberChange): ReplicaId {
  return change.type === 'remove' ? change.replica : change.member.replica;
}

function sortedIds(ids: Iterable<ReplicaId>): ReplicaId[] {
  return [...ids].sort((a, b) => a - b);
}

function sortedMembers(members: readonly MemberInfo[]): MemberInfo[] {
  return [...members].sort((a, b) => a.replica - b.replica);
}

function isSameList(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((one, i) => one === b[i]);
}

function isSameSet(set: ReadonlySet<ReplicaId>, ids: readonly ReplicaId[]): boolean {
  return set.size === ids.length && ids.every((id) => set.has(id));
}

function hasDuplicates(ids: readonly ReplicaId[]): boolean {
  return new Set(ids).size !== ids.length;
}
