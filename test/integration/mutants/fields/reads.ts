/** Mistakes in when a read may run. */
import { CORES, type Mutant, nodes } from '../mutant.ts';

/** `npm test` hunts the first. */
export const READS: readonly Mutant[] = [
  {
    name: 'a leader reads without a round',
    file: 'src/raft/reads.ts',
    find: 'reads.add(requester, index, isConfirmed)',
    put: 'grant(core, requester, index)',
    runs: CORES,
  },
  {
    name: 'a new leader reads before it has committed',
    file: 'src/raft/reads.ts',
    find: "core.role === 'leader' && core.log.termAt(core.log.commit) === core.term",
    put: "core.role === 'leader'",
    runs: CORES,
  },
  {
    name: 'a round confirms reads that came after it was sent',
    file: 'src/raft/read-queue.ts',
    find: 'round: this.round + 1',
    put: 'round: Math.max(1, this.round)',
    runs: CORES,
  },
  {
    name: 'an answer to an earlier boot grants a read',
    file: 'src/raft/core.ts',
    find: 'new ForwardedReads(this.random.next() * 1024)',
    put: 'new ForwardedReads(0)',
    runs: CORES,
  },
  {
    name: 'a question that was lost is waited for without end',
    file: 'src/raft/election.ts',
    find: '  expireForwardedReads(core);',
    put: '',
    runs: CORES,
  },
  {
    name: 'a leader that steps down forgets its readers',
    file: 'src/raft/roles.ts',
    find: '  dropLeaderReads(core);',
    put: '  core.reads.drain();',
    runs: CORES,
  },
  {
    name: 'a read does not wait until its index is applied',
    file: 'src/node/reads/read-gate.ts',
    find: 'this.#whenApplied(waiting, index);',
    put: 'this.#whenApplied(waiting, 0);',
    runs: nodes({ workloads: ['register'] }),
  },
  {
    name: "a read in a session does not wait for the client's writes",
    file: 'src/client/remote/calls.ts',
    find: 'isSession ? Math.max(query.minIndex, context.index) : query.minIndex',
    put: 'query.minIndex',
    runs: nodes({
      workloads: ['consistency'],
      faults: ['isolate', 'reset'],
      swarm: { strands: 3 },
    }),
  },
  {
    name: 'a leader that is cut off takes itself for fresh',
    file: 'src/node/peers/lag.ts',
    find: 'if (reached >= wanted) newest = time;',
    put: 'newest = time;',
    runs: nodes({ workloads: ['consistency'], faults: ['deposed'] }),
  },
  {
    name: 'the lag leaves out what is committed and not applied',
    file: 'src/node/peers/lag.ts',
    find: 'if (commit <= applied) {',
    put: 'if (commit >= 0) {',
    runs: nodes({ workloads: ['consistency'] }),
  },
  {
    name: 'cached rows are served beyond their lag',
    file: 'src/client/live/query-cache.ts',
    find: 'freshAt: sentAt - (lagMs ?? Infinity)',
    put: 'freshAt: sentAt',
    runs: nodes({ workloads: ['consistency'], faults: ['isolate', 'partition', 'pause'] }),
  },
  {
    name: 'a live query misses what changed while it ran',
    file: 'src/node/live/live-query.ts',
    find: 'this.#index = result.index;',
    put: 'this.#index = result.index + 1;',
    runs: nodes({ workloads: ['live'] }),
  },
];
