/** Mistakes that only slow or hung disks reveal. */
import { type Mutant, nodes } from '../mutant.ts';

const SLOW = nodes({
  workloads: ['register'],
  faults: [],
  swarm: { slowDisks: true, sync: { mode: 'durable' }, faultsMs: 100, electionMs: 300 },
});

export const DISKS: readonly Mutant[] = [
  {
    name: 'a leader with a slow disk steps down for no healthier majority',
    file: 'src/node/replica/disk-health.ts',
    find: 'this.#isWorse(waitMs, this.#otherVotersMs())',
    put: 'this.#isWorse(waitMs, 0)',
    runs: SLOW,
  },
  {
    name: 'a leader with a hung disk keeps leading',
    file: 'src/node/replica/replica.ts',
    find: 'setStorageStalled(mustYield)',
    put: 'setStorageStalled(false)',
    runs: SLOW,
  },
  {
    name: 'a node with a hung disk stays ready',
    file: 'src/node/reports/not-ready-reason.ts',
    find: 'if (diskHealth.hungError)',
    put: 'if (false)',
    runs: SLOW,
  },
  {
    name: 'a node with a hung disk keeps the outcome of a write',
    file: 'src/node/replica/replica.ts',
    find: 'isDiskStuck: () => this.diskHealth.isStuck',
    put: 'isDiskStuck: () => false',
    runs: SLOW,
  },
  {
    name: 'a node with a slow disk blocks during a checkpoint',
    file: 'src/storage/checkpoint/retained-checkpoints.ts',
    find: 'steps, this.#isSlow(),',
    put: 'steps, false,',
    runs: SLOW,
  },
];
