/**
 * Recovery of a replica that may have lost acknowledged entries, because its machine crashed in a
 * relaxed sync mode. It does not vote, campaign or count towards a quorum until it holds an entry
 * that was committed without it after the restart (rule D12). A random nonce ties the messages to
 * one boot.
 */
import type { LogIndex, ReplicaId } from '../wire/entry.ts';
import type { Message } from '../wire/message.ts';
import type { Core } from './core.ts';
import type { Progress } from './progress.ts';
import { appendEmpty } from './roles.ts';

/** Handles a restart of `peer`, which voids its earlier acknowledgements (rule R8). */
export function restartPeer(core: Core, peer: ReplicaId, recovering: boolean): void {
  if (recovering) core.recoveringPeers.add(peer);
  else core.recoveringPeers.delete(peer);
  const progress = core.progress.get(peer);
  if (core.role !== 'leader' || progress === undefined || peer === core.id) return;
  progress.restart(++core.sessions, recovering);
  progress.active = true;
  // Recovery needs a new commit, which an idle cluster would never make.
  if (recovering && core.log.commit === core.log.last && core.transfer === null) appendEmpty(core);
}

/**
 * Leader: updates the sender's recovery state from `reply`. Returns false if the reply must be
 * ignored, because it reveals a restart that the leader did not know about.
 */
export function noteRecovery(core: Core, progress: Progress, reply: Message): boolean {
  if (!reply.recovering) {
    if (progress.recovering) endRecovery(core, progress);
    return true;
  }
  // A rejection uses `hintTerm` for its hint, while other replies carry the nonce there.
  const nonce = reply.reject ? progress.recoveryNonce : reply.hintTerm;
  const sameBoot = progress.recoveryNonce === 0 || progress.recoveryNonce === nonce;
  if (!progress.recovering || !sameBoot) {
    restartPeer(core, progress.replica, true);
    return false;
  }
  progress.recoveryNonce = nonce;
  return true;
}

/** The replica has reported that it recovered, so it counts towards the quorum again. */
function endRecovery(core: Core, progress: Progress): void {
  core.recoveringPeers.delete(progress.replica);
  progress.recovering = false;
  progress.recoveryNonce = 0;
  progress.recoveryTarget = 0;
}

/**
 * Leader: `index` was just committed without the recovering replicas, so it becomes their recovery
 * target. It must cover the entries that a replica may have committed by itself before its crash (rule F7).
 */
export function setRecoveryTargets(core: Core, index: LogIndex): void {
  for (const progress of core.progress.values()) {
    if (index < progress.announced) continue;
    if (progress.recovering && progress.recoveryTarget === 0) progress.recoveryTarget = index;
  }
}

/** Follower: reads the recovery target for this boot from a heartbeat. */
export function learnRecoveryTarget(core: Core, heartbeat: Message): void {
  if (!core.recovering || heartbeat.hintIndex === 0) return;
  if (heartbeat.hintTerm !== core.recoveryNonce) return;
  core.recoveryTarget = heartbeat.hintIndex;
  core.recoveryTerm = heartbeat.term;
  checkRecovered(core);
}

/** Recovering follower: reports the recovery to the caller once the target entry is durable. */
export function checkRecovered(core: Core): void {
  const { log, recoveryTarget } = core;
  if (core.recoveryReported || recoveryTarget === 0) return;
  if (log.stable < recoveryTarget) return;
  const held = recoveryTarget <= log.compacted || log.matches(recoveryTarget, core.recoveryTerm);
  if (!held) return;
  core.recoveryReported = true;
  core.recoveredAt = recoveryTarget;
}
