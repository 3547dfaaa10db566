/** Collects a node's metrics. Their help texts are in `metric-help.ts`. */

import { clockNumbers } from '../clock/date-watch.ts';
import type { Metric } from '../contract.ts';
import { settledVoters } from '../members/settled-voters.ts';
import type { Node } from '../node.ts';
import { pageUsage } from '../space/page-usage.ts';
import { machineNumbers, type Numbers, toMetrics } from './machine-metrics.ts';

export function nodeMetrics(node: Node): Metric[] {
  return toMetrics({
    ...raftNumbers(node),
    ...clockNumbers(node),
    ...queueNumbers(node),
    ...storageNumbers(node),
    ...node.reclaimer.eraser.keyChange.numbers(),
    ...linkNumbers(node),
    ...machineNumbers(node.replica.stateMachine.main),
    ...node.volatile?.stats(),
    ...node.backups?.numbers(),
    ...node.pulls?.numbers(),
  });
}

function raftNumbers(node: Node): Numbers {
  const { raft, stateMachine, applyBacklog } = node.replica;
  const voters = settledVoters(node);
  return {
    raft_term: raft.term,
    raft_is_leader: raft.role === 'leader' ? 1 : 0,
    raft_has_leader: raft.leader === 0 ? 0 : 1,
    raft_commit_index: raft.commit,
    raft_applied_index: stateMachine.applied.index,
    raft_last_index: raft.lastIndex,
    raft_first_index: raft.firstIndex,
    raft_voters: voters.length,
    raft_voters_reachable: voters.filter((id) => id === node.self || node.peers.connected(id))
      .length,
    raft_learners: raft.membership.members.length - voters.length,
    raft_candidacies_total: node.elections,
    raft_uncommitted_bytes: raft.uncommittedBytes,
    apply_backlog_entries: applyBacklog,
    pages_free: node.failure ? 0 : pageUsage(stateMachine.main).freePages,
    pages_limit: stateMachine.main.settings()['maxPageCount']!,
    databases: stateMachine.databases.count,
    databases_open: stateMachine.databases.openCount,
    databases_bytes: stateMachine.databases.storedBytes,
    feature_level: stateMachine.level,
    replica_lag_ms: node.lagMs() ?? -1,
  };
}

function queueNumbers(node: Node): Numbers {
  const { proposals, reads, leases, raft, droppedMessages } = node.replica;
  const { slots, threads, streams } = reads;
  return {
    writes_pending: proposals.pending,
    write_lock_waiters: lockWaiters(node),
    reads_pending: reads.pending,
    read_lease_held: Number(leases.own.readIndex(raft) !== null),
    read_lease_reads_total: leases.own.reads,
    live_queries: reads.live.queries,
    live_queries_parked: reads.live.parked,
    live_query_bytes: reads.live.bytes,
    live_query_runs_total: reads.live.runs,
    inbox_dropped_total: droppedMessages,
    reads_running: slots.running,
    reads_queued: slots.waiting,
    reads_in_threads: threads?.running ?? 0,
    reader_thread_reads_total: threads?.started ?? 0,
    reader_threads: threads?.size ?? 0,
    reader_thread_crashes_total: threads?.crashes ?? 0,
    streams_open: streams.size,
  };
}

/** Only the node that runs a lock's holder reports its queue. */
function lockWaiters({ replica, localTransactions }: Node): number {
  const running = [...(replica.proposals.gate?.running() ?? []), ...localTransactions.running()];
  return running.reduce((sum, { waitingWriters = 0 }) => sum + waitingWriters, 0);
}

function storageNumbers({ options, disk, peering: company }: Node): Numbers {
  const { log, snapshots, damage } = options.storage;
  return {
    damage_set_aside: damage?.() ? 1 : 0,
    disk_full: disk.isFull ? 1 : 0,
    log_bytes: log.bytes,
    log_stalled_ms: log.stalledMs(),
    checkpoint_bytes: snapshots.bytes,
    checkpoint_index: snapshots.newest?.index ?? 0,
    snapshot_sent_bytes_total: company?.sender.sentBytes ?? 0,
    snapshot_received_bytes_total: company?.installer.receivedBytes ?? 0,
  };
}

function linkNumbers({ options, peers }: Node): Numbers {
  const { stats } = options.transport;
  return {
    peers_connected: peers.all().length,
    peer_frames_sent_total: stats.framesSent,
    peer_frames_received_total: stats.framesReceived,
    peer_bytes_sent_total: stats.bytesSent,
    peer_bytes_received_total: stats.bytesReceived,
    peer_frames_dropped_total: stats.framesDropped,
  };
}
