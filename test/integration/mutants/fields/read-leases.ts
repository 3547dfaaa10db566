/** Mistakes in holding and granting read leases, by rule. */
import { type Mutant, nodes } from '../mutant.ts';

const HELD = 'src/node/read-leases/own-lease.ts';
const GRANTS = 'src/node/read-leases/lease-grants.ts';

/** Leases that outlast an election. */
function leased(faults: readonly string[], swarm = {}, workload = 'register'): Mutant['runs'] {
  const options = { electionMs: 300, readLeaseMs: 1500, leaseless: 0, restMs: 300, ...swarm };
  return nodes({ workloads: [workload], faults, swarm: options });
}

export const READ_LEASES: readonly Mutant[] = [
  {
    name: 'Q1: a follower does not wait for entries that may be committed',
    file: HELD,
    find: "raft.role === 'leader' ? raft.commitBound : raft.lastIndex",
    put: 'raft.commit',
    runs: leased([]),
  },
  {
    name: 'Q1: a read skips the writes to its own database',
    file: 'src/node/replica/replica.ts',
    find: 'owner === database || owner === MAIN_ID',
    put: 'owner === MAIN_ID',
    runs: nodes({
      workloads: ['register', 'databases'],
      faults: [],
      swarm: { readLeaseMs: 1500, database: 'tenant', latencyMs: [1, 20] },
    }),
  },
  {
    name: 'Q2: a lease is used before the earlier entries have arrived',
    file: HELD,
    find: '!hasEarlierEntries || raft',
    put: 'raft',
    runs: leased(['lossy'], {
      strands: 2,
      restMs: 10,
      voters: 5,
      electionMs: 1000,
      readLeaseMs: 450,
      faultsMs: 20_000,
    }),
  },
  {
    name: 'Q3: a lease expires only by a timer',
    file: HELD,
    find: ' || this.#hasExpired(lease, now))',
    put: ')',
    runs: leased(['pause']),
  },
  {
    name: 'Q3: the wall clock is not checked',
    file: HELD,
    find: 'this.#options.clock.wallMs() - from.wallMs',
    put: '0',
    runs: leased(['clock-drift']),
  },
  {
    name: 'Q3: the monotonic clock is not checked',
    file: HELD,
    find: 'now - from.monotonicMs',
    put: '0',
    runs: leased(['clock-jump', 'pause', 'isolate'], { strands: 3, readLeaseMs: 300 }),
  },
  {
    name: 'Q3: a lease has no margin for drift',
    file: HELD,
    find: 'USED_SHARE = 0.9',
    put: 'USED_SHARE = 1',
    runs: leased(['clock-drift', 'pause'], { driftPpm: 50_000, strands: 3 }),
  },
  {
    name: 'Q3: a lease counts from the arrival of its grant',
    file: HELD,
    find: '{ from, usableMs: USED_SHARE * leaseMs, index }',
    put: '{ from, usableMs: USED_SHARE * leaseMs + this.#options.clock.monotonicMs() - from.monotonicMs, index }',
    runs: leased(['clog', 'slow', 'pause'], { strands: 3, readLeaseMs: 600 }),
  },
  {
    name: 'Q4: a lease outlives its term',
    file: 'src/node/read-leases/read-leases.ts',
    find: 'roleChanged(): void {\n    this.own.drop();',
    put: 'roleChanged(): void {\n',
    runs: leased(['transfer', 'clog'], { strands: 3 }),
  },
  {
    name: 'Q4: a lease is used during a membership change',
    file: HELD,
    find: ' || raft.isChangingMembers',
    put: '',
    runs: leased(['churn', 'lossy'], { strands: 3 }),
  },
  {
    name: 'Q4: a lease outlives a membership change',
    file: 'src/node/read-leases/read-leases.ts',
    find: 'membershipChanged(): void {\n    this.own.drop();',
    put: 'membershipChanged(): void {\n',
    runs: leased(['churn']),
  },
  {
    name: 'Q5: a commit does not wait for the holders',
    file: 'src/raft/raft.ts',
    find: 'core.leaseHolders = holders;',
    put: '',
    runs: leased([]),
  },
  {
    name: 'Q5: a closed connection releases a lease',
    file: 'src/node/node.ts',
    find: 'if (clean) this.replica.leases',
    put: 'this.replica.leases',
    runs: leased(['reset', 'pause'], { strands: 3 }),
  },
  {
    name: 'Q6: heartbeats promise nothing',
    file: GRANTS,
    find: 'type === MessageType.heartbeat || type === MessageType.voteReply',
    put: 'type === MessageType.voteReply',
    runs: leased(['deposed']),
  },
  {
    name: 'Q6: votes do not return the promise',
    file: GRANTS,
    find: 'type === MessageType.heartbeat || type === MessageType.voteReply',
    put: 'type === MessageType.heartbeat',
    runs: leased(['deposed'], {
      strands: 0,
      learners: 0,
      restMs: 100,
      readLeaseMs: 700,
      faultsMs: 20_000,
    }),
  },
  {
    name: 'Q7: a new leader does not wait for earlier leases',
    file: GRANTS,
    find: "raft.role === 'leader' && this.#promisedMs > 0",
    put: '!raft',
    runs: leased(['deposed']),
  },
  {
    name: 'Q8: a restart forgets the promise',
    file: 'src/node/node.ts',
    find: 'storedMs: identity.leaseMs ?? 0',
    put: 'storedMs: 0',
    runs: leased(['kill']),
  },
];
