/** Rolling upgrades under faults in the simulator, from the real code of the newest release. */
import { beforeAll, expect, test } from 'vitest';
import type { Release } from '../../../src/tools/simulator/cluster/machine.ts';
import { simulate } from '../../../src/tools/simulator/simulate.ts';
import { WORKLOADS } from '../../../src/tools/simulator/workloads/registry.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { seeds } from '../../support/campaign.ts';
import { NEWEST_RELEASE, RELEASED_LEVELS } from '../../support/released.ts';
import { releasedNode } from '../../support/released-node.ts';
import { loansWorkload } from '../../support/simulated-loans/workload.ts';

const upgradeFrom = RELEASED_LEVELS[NEWEST_RELEASE]!;
let earlierRelease: Release;

beforeAll(async () => {
  earlierRelease = await releasedNode(NEWEST_RELEASE);
});

// In seed 0, upgraded nodes announce a second engine to the others, and later switch to it.
test.each([0, ...seeds(1)])(
  'a rolling upgrade survives faults, seed %i',
  { timeout: 300_000 },
  async (seed) => {
    let starts = 0;
    const { failure, counts } = await simulate(seed, {
      engine: loadSqliteEngine(),
      kind: 'node',
      workloads: WORKLOADS.filter(({ managesDatabases }) => seed > 0 || !managesDatabases),
      swarm: {
        upgrade: true,
        upgradeFrom,
        ...(seed === 0 && { faults: ['engine-switch'] }),
      },
      earlierRelease(...given) {
        starts++;
        return earlierRelease(...given);
      },
    });
    expect(failure).toBeNull();
    expect(starts).toBeGreaterThan(0);
    expect(counts['cluster nodes upgraded']).toBeGreaterThan(0);
    if (seed === 0) expect(counts['fault engine-switch']).toBeGreaterThan(0);
  },
);

test('databases are created and forked under faults after it', { timeout: 300_000 }, async () => {
  const { failure, counts } = await simulate(upgradeFrom, {
    engine: loadSqliteEngine(),
    kind: 'node',
    workloads: WORKLOADS.filter(({ name }) => ['databases', 'sets'].includes(name)),
    swarm: {
      upgrade: true,
      upgradeFrom,
      access: 'open',
      voters: 3,
      faultsMs: 5000,
      slowLinks: false,
      slowDisks: false,
    },
    earlierRelease,
  });
  expect(failure).toBeNull();
  expect(counts['databases forks']).toBeGreaterThan(0);
});

test.each(seeds(1))(
  'embedded transactions continue during it, seed %i',
  { timeout: 300_000 },
  async (seed) => {
    const { failure, counts } = await simulate(seed, {
      engine: loadSqliteEngine(),
      kind: 'node',
      workloads: [loansWorkload],
      swarm: {
        upgrade: true,
        upgradeFrom,
        embedded: 1,
        voters: 3,
        slowLinks: false,
        slowDisks: false,
      },
      earlierRelease,
    });
    expect(failure).toBeNull();
    expect(counts['loans embedded calls']).toBeGreaterThan(0);
  },
);
