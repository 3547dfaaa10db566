/** Mistakes in when a read may run. */
import { CORES, type Mutant } from '../mutant.ts';

/** See the file's comment. */
export const READS: readonly Mutant[] = [
  {
    name: 'a leader reads without a round',
    file: 'src/raft/reads.ts',
    find: 'reads.add(asker, core.log.commit)',
    put: 'grant(core, asker, core.log.commit)',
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
];
