/** From the names in a mutant's entry to options of the simulator. */

import { OUTAGES } from '../../../src/tools/simulator/availability/outages.ts';
import type { AvailabilityOptions } from '../../../src/tools/simulator/availability/simulate-availability.ts';
import type { Workload } from '../../../src/tools/simulator/contract.ts';
import { FAULTS } from '../../../src/tools/simulator/faults/registry.ts';
import type { SimulateOptions } from '../../../src/tools/simulator/simulate.ts';
import { WORKLOADS } from '../../../src/tools/simulator/workloads/registry.ts';
import { parkedWorkload } from '../../support/parked-queries/workload.ts';
import { DRIVER_WORKLOADS } from '../../support/simulated-drivers/registry.ts';
import { ALL_PROBES } from '../../support/simulated-http/simulate.ts';
import { LOAN_OUTAGES } from '../../support/simulated-loans/outages.ts';
import { loansWorkload } from '../../support/simulated-loans/workload.ts';
import { sessionWorkload } from '../../support/simulated-sessions/workload.ts';
import type { Runs } from './mutant.ts';

/** The workloads that the simulator's own list lacks. */
export const EXTRA_WORKLOADS: readonly Workload[] = [
  ...DRIVER_WORKLOADS,
  sessionWorkload(),
  parkedWorkload,
  loansWorkload,
];

/** Throws for a name that the simulator does not know. */
export function narrowing(
  runs: Runs,
): Omit<SimulateOptions, 'engine'> & Pick<AvailabilityOptions, 'outages' | 'probes'> {
  const { kind, workloads, faults, outages, probes, swarm } = runs;
  if (kind === 'availability') {
    const all = outages === undefined ? OUTAGES : [...OUTAGES, ...LOAN_OUTAGES];
    return { kind, swarm, outages: named(all, outages), probes: named(ALL_PROBES, probes) };
  }
  const known = workloads === undefined ? WORKLOADS : [...WORKLOADS, ...EXTRA_WORKLOADS];
  return { kind, swarm, workloads: named(known, workloads), faults: named(FAULTS, faults) };
}

/** In the order of `all`, as `quorlite sim` has them. */
function named<T extends { readonly name: string }>(
  all: readonly T[],
  names: readonly string[] | undefined,
): readonly T[] {
  const unknown = names?.find((name) => !all.some((one) => one.name === name));
  if (unknown !== undefined) throw new Error(`the simulator knows no "${unknown}"`);
  return all.filter(({ name }) => names?.includes(name) ?? true);
}
