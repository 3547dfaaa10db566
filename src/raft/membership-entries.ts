/**
 * Appends membership entries on the leader, including the entry that leaves a joint configuration.
 */
import { type Entry, EntryKind, makeEntry } from '../wire/entry.ts';
import type { MembershipEntry } from '../wire/membership.ts';
import { encodeMembershipEntry } from '../wire/membership-encoding.ts';
import type { Core } from './core.ts';
import { isJoint } from './membership.ts';

/** Appends a membership entry. The next change must wait until this one is applied. */
export function appendChange(core: Core, change: MembershipEntry): Entry {
  const payload = encodeMembershipEntry(change);
  const entry = makeEntry(core.term, core.log.last + 1, EntryKind.membership, payload);
  core.log.append(entry);
  core.uncommittedBytes += entry.bytes.length;
  core.membershipPending = entry.index;
  return entry;
}

/**
 * Leaves a joint configuration once it is applied. The leader checks after every apply, because the
 * leave entry may have been lost with an earlier leader or delayed by a transfer (rule M3).
 */
export function maybeLeaveJoint(core: Core): void {
  if (core.role !== 'leader' || core.transfer !== null || !isJoint(core.membership)) return;
  if (core.membershipPending <= core.log.applied) appendChange(core, { type: 'leave' });
}
