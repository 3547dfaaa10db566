/** Transactions of embedded clients on every node, in the simulator. */
import { expect, test } from 'vitest';
import { OUTAGES } from '../../../src/tools/simulator/availability/outages.ts';
import { PROBES } from '../../../src/tools/simulator/availability/probes.ts';
import { simulateAvailability } from '../../../src/tools/simulator/availability/simulate-availability.ts';
import { type SimulateOptions, simulate } from '../../../src/tools/simulator/simulate.ts';
import { serial } from '../../../src/tools/simulator/workloads/serial.ts';
import { seeds } from '../../support/campaign.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { LOAN_OUTAGES } from '../../support/simulated-loans/outages.ts';
import { loansWorkload } from '../../support/simulated-loans/workload.ts';

const LONG = { timeout: 300_000 };
const EMBEDDED = { embedded: 1, backups: false } as const;
const HEALTHY = { slowLinks: false, slowDisks: false, upgrade: false } as const;

function run(seed: number, options: Partial<SimulateOptions>) {
  const swarm = { ...EMBEDDED, ...options.swarm };
  return simulate(seed, { ...options, engine: engineUnderTest(), kind: 'node', swarm });
}

test.each(seeds(1))('without faults, no holder of the lock fails, seed %i', LONG, async (seed) => {
  const swarm = { ...HEALTHY, voters: 3, faultsMs: 3000, clockErrorMs: 800 };
  const { failure, counts } = await run(seed, { workloads: [loansWorkload], faults: [], swarm });
  expect(failure).toBeNull();
  expect(counts['loans embedded calls']).toBeGreaterThan(20);
});

for (const workload of [loansWorkload, serial])
  test.each(seeds(1))(`${workload.name} passes under faults, seed %i`, LONG, async (seed) => {
    const { failure, counts } = await run(seed, { workloads: [workload] });
    expect(failure).toBeNull();
    expect(counts[`${workload.name} embedded calls`]).toBeGreaterThan(0);
  });

test.each(seeds(1))('outages that hit open transactions, seed %i', LONG, async (seed) => {
  const outages = OUTAGES.filter(({ name }) =>
    /^follower-.*-(with-lock|before-grant)$|-in-transactions$/.test(name),
  );
  const { failure, counts } = await simulateAvailability(seed, {
    engine: engineUnderTest(),
    outages,
    probes: PROBES.filter(({ name }) => name === 'embedded-transaction'),
  });
  expect(failure).toBeNull();
  expect(counts['availability outages']).toBe(outages.length);
});

test.each(seeds(1))('rare sequences of events, seed %i', LONG, async (seed) => {
  const options = { outages: LOAN_OUTAGES, probes: [], swarm: { voters: 5 } };
  const { failure } = await simulateAvailability(seed, { ...options, engine: engineUnderTest() });
  expect(failure).toBeNull();
});

test("a disk hangs while a borrower's first commit waits for its session", LONG, async () => {
  const { failure } = await simulateAvailability(1, {
    engine: engineUnderTest(),
    outages: OUTAGES.filter(({ name }) => name === 'follower-disk-hung-with-lock'),
    probes: PROBES.filter(({ name }) => name === 'embedded-transaction'),
  });
  expect(failure).toBeNull();
});
