/**
 * Graceful shutdown: lets open transactions finish, transfers leadership, drains pending requests and flushes the log.
 * It takes well under a second, unless a transaction is slow, voters are distant, a final checkpoint is worthwhile or
 * log entries are still being uploaded to a backup.
 */

import { bestSuccessor } from '../raft/successor.ts';
import { transactionEnded } from '../wire/transaction-steps.ts';
import type { Node } from './node.ts';
import { nodeIdOf } from './reports/role-log.ts';
import { GRACE_MS } from './transactions/grace.ts';

/** Minimum time between giving up leadership and closing, so that the last responses to peers are sent. */
const LINGER_MS = 20;
/** Maximum wait for pending requests, besides their round trips. */
const DRAIN_MS = 300;
const POLL_MS = 5;

/** `done` receives any error from closing the log. */
export function shutdownNode(node: Node, done: (error: Error | null) => void): void {
  const close = (): void => node.checkpointer.last(() => end(node, done));
  const finish = (): void => drain(node, () => (node.backups ? node.backups.last(close) : close()));
  finishTransactions(node, () => {
    node.shuttingDown = true;
    node.watchers.changed();
    // This returns its loans while it can still reach the leader.
    node.localTransactions.close(transactionEnded('the node that runs it is shutting down'));
    recordLocks(node, () => transfer(node, finish));
  });
}

/** The first part of a shutdown, during which the node still serves. Calls `next` once. */
export function handOver(node: Node, next: () => void): void {
  finishTransactions(node, () => transfer(node, next));
}

/** First waits for the transactions of this node's own clients, which cannot move, and then for the others of a leader. */
function finishTransactions(node: Node, next: () => void): void {
  if (node.handOverDeadline !== undefined) {
    next();
    return;
  }
  const { replica } = node;
  const isGateIdle = (): boolean =>
    replica.raft.role !== 'leader' || replica.proposals.openGate().pause();
  waitUntil(node, node.localTransactions.leave(), GRACE_MS, () =>
    waitUntil(node, isGateIdle, GRACE_MS, next),
  );
}

/** Calls `next` when `isDone`, after `maxMs`, or when the node has stopped. */
function waitUntil(node: Node, isDone: () => boolean, maxMs: number, next: () => void): void {
  const until = node.now() + maxMs;
  const poll = (): void => {
    if (node.replica.stopped || isDone() || node.now() >= until) next();
    else node.options.platform.timers.after(POLL_MS, poll);
  };
  poll();
}

/** Lets the drivers keep their write locks under the next leader. */
function recordLocks(node: Node, next: () => void): void {
  const areRecorded = (): boolean => node.replica.proposals.gate?.recordLocks() !== false;
  waitUntil(node, areRecorded, DRAIN_MS + 3 * node.timeouts.quorumRttMs, next);
}

/** Transfers leadership, if this node leads and another voter is connected. Calls `next` once. */
function transfer(node: Node, next: () => void): void {
  const { platform, logger } = node.options;
  // One deadline covers all calls, so that a slow successor cannot delay the shutdown repeatedly.
  node.handOverDeadline ??= platform.clock.monotonicMs() + node.timeouts.requestMs / 2;
  const until = node.handOverDeadline;
  let isLogged = false;
  const poll = (): void => {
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
    // There may be no active follower yet, for up to one heartbeat after the leader's last quorum
    // check.
    const asked = to !== null && node.replica.withRaft((core) => core.transferLeadership(to));
    if (asked === null && !isLogged) {
      isLogged = true;
      logger.info('transferring leadership', { peer: nodeIdOf(node, to) });
    }
    platform.timers.after(POLL_MS, poll);
  };
  poll();
}

/** Waits for pending requests to complete. */
function drain(node: Node, next: () => void): void {
  const { clock, timers } = node.options.platform;
  const from = clock.monotonicMs();
  const lingerMs = node.peers.all().length === 0 ? 0 : LINGER_MS;
  const poll = (): void => {
    const { proposals, reads, stopped } = node.replica;
    const passed = clock.monotonicMs() - from;
    const idle =
      proposals.pending === 0 &&
      reads.pending === 0 &&
      !node.volatile?.pending &&
      passed >= lingerMs;
    if (idle || stopped || passed >= DRAIN_MS + 3 * node.timeouts.quorumRttMs) next();
    else timers.after(POLL_MS, poll);
  };
  poll();
}

function end(node: Node, done: (error: Error | null) => void): void {
  node.halt();
  node.options.storage.log.close((error) => {
    node.replica.stateMachine.close();
    done(error);
  });
}
