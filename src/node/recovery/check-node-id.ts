/**
 * Rejects a data directory that belongs to another node id, because one replica would become two
 * members.
 */

import { QuorliteError } from '../../util/error.ts';
import { type Entry, EntryKind, entryPayload, type ReplicaId } from '../../wire/entry.ts';
import type { MemberInfo, Membership } from '../../wire/membership.ts';
import { decodeMembershipEntry } from '../../wire/membership-encoding.ts';

/** Throws `CONFIG_INVALID` if the storage belongs to another id than `node`. */
export function checkNodeId(
  node: number,
  replica: ReplicaId,
  membership: Membership,
  entries: readonly Entry[],
): void {
  const known = [...membership.members, ...entries.flatMap(membersNamed)];
  const own = known.find((member) => member.replica === replica);
  if (own === undefined || own.node === node) return;
  throw new QuorliteError(
    'CONFIG_INVALID',
    `this data directory belongs to node ${own.node}, but the configured id is ${node}`,
    {
      hint: `start with --id ${own.node}, or give node ${node} its own data directory (--data-dir)`,
    },
  );
}

/**
 * The members that a membership entry adds. A replica never changes its node id, so any entry is
 * conclusive.
 */
function membersNamed(entry: Entry): readonly MemberInfo[] {
  if (entry.kind !== EntryKind.membership) return [];
  const change = decodeMembershipEntry(entryPayload(entry));
  if (change.type === 'found') return change.members;
  if (change.type === 'leave') return [];
  return change.changes.flatMap((step) => (step.type === 'remove' ? [] : [step.member]));
}
