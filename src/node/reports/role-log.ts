/** What the log says when a node's role or leader changes, and by which number it calls a replica. */
import type { SoftState } from '../../raft/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { NodeInside } from '../inside.ts';

/** The number that people know a replica by; 0 for none. */
export function numberOf({ peers, replica }: NodeInside, id: ReplicaId | null): number {
  const member = replica.raft.membership.members.find((one) => one.replica === id);
  return (member ?? peers.connected(id ?? 0)?.peer.hello)?.node ?? 0;
}

/** Logs a change; `before` is the number of the leader until now. Returns that of the new one. */
export function logRole(
  node: NodeInside,
  { role, term, leader: id }: SoftState,
  before: number,
): number {
  const { logger } = node.options;
  const leader = numberOf(node, id);
  if (before > 0 && leader !== before) logger.warn('leader lost', { leader: before, term });
  logger.info('role', { role, term, leader });
  return leader;
}
