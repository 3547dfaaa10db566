/** Mistakes in the quorum of a leader and one follower, by rule. */
import { CORES, type Mutant, nodes } from '../mutant.ts';

const SHORTCUTS = 'src/raft/shortcuts.ts';
const READS = 'src/raft/reads.ts';

/** Embedded clients on every node, and links on which an acknowledgement can be much slower than a client. */
function embedded(workload: string, faults: readonly string[], swarm = {}): Mutant['runs'] {
  const options = { embedded: 1, latencyMs: [0.1, 15], ...swarm } as const;
  return nodes({ workloads: [workload], faults, swarm: options });
}

export const FOLLOWER_QUORUMS: readonly Mutant[] = [
  {
    name: "F1: a learner's request, or one of five voters, confirms the leader",
    file: READS,
    find: 'mayConfirm && isQuorumWith(core, message.from)',
    put: 'mayConfirm',
    runs: CORES,
  },
  {
    name: 'F2: the leader announces entries that it has not synced',
    file: SHORTCUTS,
    find: 'Math.min(progress.awaited, log.stable, ',
    put: 'Math.min(progress.awaited, ',
    runs: CORES,
  },
  {
    name: 'F2: a follower commits before its own sync',
    file: SHORTCUTS,
    find: 'Math.min(core.leaderSynced, log.stable)',
    put: 'Math.min(core.leaderSynced, log.last)',
    runs: CORES,
  },
  {
    name: 'F2: an announcement outlives its term',
    file: 'src/raft/roles.ts',
    find: 'core.leaderSynced = 0;',
    put: '',
    runs: CORES,
  },
  {
    name: 'F3: two of four or five voters are a quorum',
    file: SHORTCUTS,
    find: ' || voters.length > 3',
    put: '',
    runs: CORES,
  },
  {
    name: 'F3: an unapplied membership entry is ignored',
    file: SHORTCUTS,
    find: ' || core.membershipPending > core.log.applied',
    put: '',
    runs: CORES,
  },
  {
    name: 'F4: a follower commits without the holder of a lease',
    file: SHORTCUTS,
    find: 'if (core.leaseHolders.length > 0) return;',
    put: '',
    runs: embedded('register', [], { readLeaseMs: 1500, leaseless: 0 }),
  },
  {
    name: 'F5: a read index leaves out announced entries',
    file: READS,
    find: 'const index = commitBound(core);',
    put: 'const index = core.log.commit;',
    runs: CORES,
  },
  {
    name: 'F5: a follower that has synced an announced entry counts as one that has not',
    file: 'src/raft/replication.ts',
    find: 'reply.index <= core.log.commit && !reply.recovering',
    put: '!reply.recovering',
    runs: CORES,
  },
  {
    name: "F6: the leader's lease leaves out announced entries",
    file: 'src/node/read-leases/own-lease.ts',
    find: '? raft.commitBound :',
    put: '? raft.commit :',
    runs: embedded('register', [], { readLeaseMs: 1500, leaseless: 2 }),
  },
  {
    name: "F6: the snapshot of a leader's transaction leaves out announced entries",
    file: 'src/node/transactions/executor.ts',
    find: 'raft.commitBound',
    put: 'raft.commit',
    runs: embedded('serial', []),
  },
  {
    name: 'F7: a replica recovers without the entries announced to it',
    file: 'src/raft/recovery.ts',
    find: 'if (index < progress.announced) continue;',
    put: '',
    runs: CORES,
  },
  {
    name: 'F8: a follower returns the outcome of a write that has not run yet',
    file: 'src/node/writes/proposals.ts',
    find: 'if (write && outcome.ok) this',
    put: 'if (write) this',
    runs: nodes({ workloads: ['long-writes'], faults: [] }),
  },
];
