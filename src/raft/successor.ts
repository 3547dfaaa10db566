/** Choice of the target for a leadership transfer. */
import type { ReplicaId } from '../wire/entry.ts';
import type { Raft } from './contract.ts';

/** The active voter with the highest match index, other than the leader; null if there is none. */
export function bestSuccessor(raft: Pick<Raft, 'id' | 'progress'>): ReplicaId | null {
  let best: { replica: ReplicaId; match: number } | null = null;
  for (const { replica, match, active, learner } of raft.progress()) {
    if (replica === raft.id || learner || !active) continue;
    if (!best || match > best.match) best = { replica, match };
  }
  return best?.replica ?? null;
}
