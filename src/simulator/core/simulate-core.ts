/**
 * One seed of bare consensus cores, without SQL, files and time: faults and load under a random schedule with the rules
 * checked at every step, then healing and a demand for progress.
 */
import { createRandom } from '../../runtime/virtual/random.ts';
import { Violation } from '../contract.ts';
import { CoreCluster } from './cluster.ts';
import { CoreNemesis } from './nemesis.ts';
import { demandProgress } from './rules/liveness.ts';
import { runHealed, takeStep } from './schedule.ts';
import { type CoreSwarm, drawCoreSwarm } from './swarm.ts';

/** Steps with faults and load. */
const STEPS = 1500;

/** How a seed went. */
export interface CoreResult {
  readonly options: CoreSwarm;
  /** Of every message and every applied entry: the same for one seed on all runtimes. */
  readonly traceHash: string;
  readonly counts: { readonly steps: number; readonly committed: number; readonly reads: number };
  /** Null when every rule held. */
  readonly failure: {
    readonly kind: 'crash' | 'safety' | 'liveness';
    readonly message: string;
  } | null;
}

/** Runs `seed`. */
export function simulateCore(seed: number): CoreResult {
  const random = createRandom(seed).split('cores');
  const options = drawCoreSwarm(random.split('swarm'));
  const cluster = new CoreCluster(random.split('cluster'), options);
  const nemesis = new CoreNemesis(cluster, random.split('nemesis'));
  const schedule = random.split('schedule');
  let failure: CoreResult['failure'] = null;
  let phase: 'safety' | 'liveness' = 'safety';
  try {
    cluster.found();
    while (cluster.step < STEPS) {
      nemesis.strike();
      takeStep(cluster, schedule);
    }
    nemesis.heal();
    runHealed(cluster);
    phase = 'liveness';
    demandProgress(cluster);
  } catch (error) {
    failure =
      error instanceof Violation
        ? { kind: phase, message: error.message }
        : { kind: 'crash', message: (error as Error).stack ?? String(error) };
  }
  const { step, safety, readsServed, trace } = cluster;
  const counts = { steps: step, committed: safety.lastCommitted, reads: readsServed };
  return { options, traceHash: trace.hash(), counts, failure };
}
