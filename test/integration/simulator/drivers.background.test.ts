/** The workloads of the drop-in drivers in the simulator. The campaigns run more seeds. */
import { expect, test } from 'vitest';
import { TENANT } from '../../../src/tools/simulator/contract.ts';
import type { RunResult } from '../../../src/tools/simulator/result.ts';
import { simulate } from '../../../src/tools/simulator/simulate.ts';
import type { Swarm } from '../../../src/tools/simulator/swarm.ts';
import { WORKLOADS } from '../../../src/tools/simulator/workloads/registry.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { ciOrCampaign, seeds } from '../../support/campaign.ts';
import { DRIVER_WORKLOADS } from '../../support/simulated-drivers/registry.ts';

const SLOW = { timeout: 900_000 };
const SHORT = {
  voters: 3,
  learners: 0,
  electionMs: 300,
  faultsMs: ciOrCampaign(3000, 6000),
  upgrade: false,
  slowLinks: false,
  slowDisks: false,
} as const;

async function run(seed: number, swarm: Partial<Swarm>): Promise<RunResult> {
  const workloads = [...WORKLOADS, ...DRIVER_WORKLOADS];
  const options = { engine: loadSqliteEngine(), workloads, swarm: { ...SHORT, ...swarm } };
  const result = await simulate(seed, { ...options, kind: 'node' });
  expect(result.failure).toBeNull();
  return result;
}

function expectCounts({ counts }: RunResult, workload: string, events: readonly string[]): void {
  expect(events.filter((event) => !counts[`${workload} ${event}`])).toEqual([]);
}

test('without faults, the workload reaches every kind of commit', SLOW, async () => {
  const swarm = { workloads: ['drivers'], database: 'main', faults: [], voters: 1, faultsMs: 8000 };
  expectCounts(await run(1, swarm), 'drivers', [
    'page commits',
    'staged commits',
    'abandoned commits',
    'single writes',
    'replays with TEMP rows',
    'function calls',
    'reads during staging',
    'client writes',
    'guarded writes',
    'live results',
  ]);
});

test('corrupt indexes and bad headers are refused, and a seed repeats', SLOW, async () => {
  const workloads = ['drivers', 'foreign-pages'];
  const swarm = { workloads, database: 'main', faults: ['kill'], faultsMs: 1500 };
  const first = await run(2, swarm);
  expectCounts(first, 'foreign-pages', ['corrupt statements', 'refused headers']);
  expect(await run(2, swarm)).toEqual(first);
});

test.each(seeds(1))(
  'with checkpoints, an observer, backups and the feed, seed %i',
  SLOW,
  async (seed) => {
    await run(seed, {
      workloads: ['drivers', 'feed'],
      database: TENANT,
      checkpoint: { bytes: 20_000, ms: 300 },
      observer: true,
      backups: true,
    });
  },
);

test.each(seeds(1))('through a rolling upgrade, seed %i', SLOW, async (seed) => {
  const result = await run(1 + seed, { workloads: ['drivers'], upgrade: true });
  if (seed === 1) expectCounts(result, 'drivers', ['statement commits', 'page commits']);
});

test.each(seeds(1))('with the options and faults of seed %i', SLOW, async (seed) => {
  await run(100 + seed, { workloads: ['drivers'] });
});
