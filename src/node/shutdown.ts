/**
 * How long a node that stops waits for what is under way, and for its last answers to leave. It hands leadership over,
 * answers what waits, and flushes the log. Well under a second, unless a last checkpoint spares the next start more
 * than it takes, or the last entries are on their way to a backup.
 */

import { bestSuccessor } from '../raft/successor.ts';
import type { NodeParts } from './parts.ts';
import { numberOf } from './reports/role-log.ts';

/** Between losing leadership and closing, at least: the last answers leave. */
const LINGER_MS = 20;
/** What is under way may take so long to be answered. */
const DRAIN_MS = 300;
/** How often it is looked whether anything still waits. */
const LOOK_MS = 5;

/** Stops a node; `done` is called once, with what went wrong while the log was closed. */
export function shutdownNode(node: NodeParts, done: (error: Error | null) => void): void {
  node.shuttingDown = true;
  node.watchers.changed();
  const close = (): void => node.checkpointer.last(() => end(node, done));
  handOver(node, () => drain(node, () => (node.backups ? node.backups.last(close) : close())));
}

/** Lets another voter lead, when this node does and somebody can; `next` is called once. */
export function handOver(node: NodeParts, next: () => void): void {
  const { platform, logger } = node.options;
  // Whoever does not take over in time must not keep this node from stopping, however often it is asked to hand over.
  node.staysUntil ??= platform.clock.monotonicMs() + node.timing.electionMs / 2;
  const until = node.staysUntil;
  let told = false;
  const look = (): void => {
    const { raft, stopped } = node.replica;
    if (stopped || raft.role !== 'leader' || platform.clock.monotonicMs() >= until) {
      next();
      return;
    }
    const { voters } = raft.membership;
    if (!voters.some((id) => id !== node.self && node.peers.connected(id))) {
      next();
      return;
    }
    const to = bestSuccessor(raft);
    // Nobody may be heard of yet since the leader last counted who answers; that takes a heartbeat.
    const asked = to !== null && node.replica.withRaft((core) => core.transferLeadership(to));
    if (asked === null && !told) {
      told = true;
      logger.info('transferring leadership', { peer: numberOf(node, to) });
    }
    platform.timers.after(LOOK_MS, look);
  };
  look();
}

/** Lets what is under way be answered. */
function drain(node: NodeParts, next: () => void): void {
  const { clock, timers } = node.options.platform;
  const from = clock.monotonicMs();
  const look = (): void => {
    const { proposals, reads, stopped } = node.replica;
    const passed = clock.monotonicMs() - from;
    const idle =
      proposals.pending === 0 &&
      reads.pending === 0 &&
      !node.volatile?.pending &&
      passed >= LINGER_MS;
    if (idle || stopped || passed >= DRAIN_MS) next();
    else timers.after(LOOK_MS, look);
  };
  look();
}

function end(node: NodeParts, done: (error: Error | null) => void): void {
  node.halt();
  node.options.storage.log.close((error) => {
    node.replica.stateMachine.close();
    done(error);
  });
}
