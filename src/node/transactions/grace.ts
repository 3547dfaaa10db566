/** Lets open transactions finish before a planned leadership transfer or a shutdown. */

import type { ProposeRefusal } from '../../raft/contract.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { Replica } from '../replica/replica.ts';

/** How long open transactions may take. */
export const GRACE_MS = 1000;

/** Like `raft.transferLeadership`. It first returns `open-transactions` for up to `GRACE_MS`, and the caller tries again. */
export function transferAfterTransactions(
  replica: Replica,
  to: ReplicaId,
): ProposeRefusal | 'open-transactions' | null {
  const gate = replica.raft.role === 'leader' ? replica.proposals.openGate() : null;
  if (gate?.pause() === false) return 'open-transactions';
  const refusal = replica.withRaft((raft) => raft.transferLeadership(to));
  if (refusal !== null && refusal !== 'transferring') gate?.resume();
  return refusal;
}
