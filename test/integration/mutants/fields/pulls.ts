/** Mistakes in what a pull leaves out: unchanged sections of the groups, unchanged buckets of rows, and unchanged tables. */
import { type Mutant, nodes, type Runs } from '../mutant.ts';

const DEVICES: Runs = {
  ...nodes({ faults: ['slow'], swarm: { faultsMs: 5000, learners: 0, threads: 'none' } }),
  kind: 'sharing',
};

/** A restarted member has no change feed, so it compares digests. Quick elections keep the writes going meanwhile. */
const RESTARTS: Runs = {
  ...DEVICES,
  faults: ['kill'],
  swarm: {
    ...DEVICES.swarm,
    faultsMs: 10_000,
    strands: 2,
    restMs: 300,
    electionMs: 300,
    latencyMs: [0.1, 2],
    syncMs: [0.05, 2],
    limits: {},
  },
};

export const PULLS: readonly Mutant[] = [
  {
    name: 'a section is not checked against its digest',
    file: 'src/features/devices/sharing/node/request.ts',
    find: 'if (hashJson(entries) !== digest) missing.push(at);',
    put: '',
    runs: DEVICES,
  },
  {
    name: 'a member forgets the groups of a listed section',
    file: 'src/features/devices/sharing/node/request.ts',
    find: '[...known, ...sectionsOf(cursor, 1)]',
    put: 'known',
    runs: DEVICES,
  },
  {
    name: 'a device keeps the rows of stale buckets',
    file: 'src/features/devices/sharing/device/digests.ts',
    find: 'if (buckets.has(scan.bucket(one.count))) {',
    put: 'if (false) {',
    runs: DEVICES,
  },
  {
    name: 'only the first stale bucket is sent',
    file: 'src/features/devices/sharing/node/response.ts',
    find: 'new Set(stale.buckets)',
    put: 'new Set(stale.buckets.slice(0, 1))',
    runs: DEVICES,
  },
  {
    name: 'a span replaces only its first group',
    file: 'src/features/devices/sharing/node/comparison.ts',
    find: "isSame ? 'keys' : 'all'",
    put: "isSame || one !== covered[0] ? 'keys' : 'all'",
    runs: RESTARTS,
  },
  {
    name: 'a device keeps its tables although their columns have changed',
    file: 'src/features/devices/sharing/wire/pull-hashes.ts',
    find: 'hashJson([rows, sql.filter((statement) => !createsIndex(statement))])',
    put: 'hashJson(tables.map(({ name }) => name))',
    runs: DEVICES,
  },
];
