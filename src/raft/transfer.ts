/**
 * Leadership transfer (rules T5, M10, L5): the leader stops accepting proposals, lets the target
 * catch up, and asks it to campaign.
 */
import type { ReplicaId } from '../wire/entry.ts';
import { type Message, MessageType } from '../wire/message.ts';
import type { ProposeRefusal } from './contract.ts';
import type { Core } from './core.ts';
import { campaignForced } from './election.ts';
import { maybeLeaveJoint } from './membership-entries.ts';

/** Returns null if the transfer is now in progress, or if the target is this replica. */
export function beginTransfer(core: Core, to: ReplicaId): ProposeRefusal | null {
  if (core.role !== 'leader') return 'not-leader';
  if (core.transfer !== null) return core.transfer.to === to ? null : 'transferring';
  if (to === core.id) return null;
  const progress = core.progress.get(to);
  if (progress === undefined || !core.membership.voters.includes(to)) return 'invalid';
  if (!progress.active || progress.recovering) return 'not-caught-up';
  core.transfer = { to, elapsed: 0, asked: false };
  advanceTransfer(core);
  return null;
}

/** Asks the target to campaign once it has stored the whole log. */
export function advanceTransfer(core: Core): void {
  const { transfer } = core;
  if (transfer === null || transfer.asked) return;
  if (core.progress.get(transfer.to)?.match !== core.log.last) return;
  transfer.asked = true;
  core.send(core.draft(MessageType.timeoutNow, transfer.to));
}

/** Repeats the request at each heartbeat, and aborts the transfer after an election timeout. */
export function tickTransfer(core: Core): void {
  const { transfer, limits } = core;
  if (transfer === null) return;
  transfer.elapsed++;
  if (transfer.elapsed >= core.requestTicks) {
    abortTransfer(core);
  } else if (transfer.elapsed % limits.heartbeatTicks === 0) {
    transfer.asked = false;
    advanceTransfer(core);
  }
}

/** Cancels a transfer to `to`, unless the target has already been asked to campaign. */
export function withdrawTransfer(core: Core, to: ReplicaId): boolean {
  if (core.transfer?.to !== to || core.transfer.asked) return false;
  abortTransfer(core);
  return true;
}

export function abortTransfer(core: Core): void {
  core.transfer = null;
  maybeLeaveJoint(core);
}

export function handleTimeoutNow(core: Core, message: Message): void {
  if (core.role === 'follower' && message.from === core.leader) campaignForced(core);
}
