/** Mistakes in how checkpoints are taken, kept, sent and put in place. */
import { CORES, type Mutant } from '../mutant.ts';

/** See the file's comment. */
export const SNAPSHOTS: readonly Mutant[] = [
  {
    name: 'the answer after a snapshot is put off',
    file: 'src/raft/follower.ts',
    find: 'core.recoveryNonce;\n  core.sendDurable(reply);',
    put: 'core.recoveryNonce;\n',
    runs: CORES,
  },
  {
    name: 'a stale tail stays behind a snapshot',
    file: 'src/raft/follower.ts',
    find: 'log.matches(snapshot.index, snapshot.term)',
    put: 'snapshot.index <= log.last',
    runs: CORES,
  },
  {
    name: 'the membership of a snapshot is not taken',
    file: 'src/raft/follower.ts',
    find: 'core.membership = snapshot.membership;',
    put: '',
    runs: CORES,
  },
  {
    name: 'a stream that failed counts as arrived',
    file: 'src/raft/replication.ts',
    find: 'ok ? Math.min(index, core.log.last) + 1 : progress.match + 1',
    put: 'Math.min(index, core.log.last) + 1',
    runs: CORES,
  },
];
