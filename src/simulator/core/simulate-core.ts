/**
 * Simulates bare Raft cores for one seed, without SQL, files or timers. It runs faults and load on
 * a random schedule and checks the rules at every step. It then heals the cluster and checks
 * liveness.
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

export interface CoreResult {
  readonly options: CoreSwarm;
  /** Covers every message and applied entry. A seed gives the same hash on all runtimes. */
  readonly traceHash: string;
  readonly counts: { readonly steps: number; readonly committed: number; readonly reads: number };
  /** Null when every rule held. */
  readonly failure: {
    readonly kind: 'crash' | 'safety' | 'liveness';
    readonly message: string;
  } | null;
}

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
