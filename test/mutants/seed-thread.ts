/** The thread in which one build of the simulator runs the seeds that it is sent. */
import { parentPort } from 'node:worker_threads';
import { simulateCore } from '../../src/simulator/core/simulate-core.ts';
import { simulate } from '../../src/simulator/simulate.ts';
import { WORKLOADS } from '../../src/simulator/workloads/list.ts';
import { loadSqliteEngine } from '../../wasm/load/node.ts';
import type { Runs } from './mutant.ts';

parentPort!.on('message', async ({ seed, runs }: { seed: number; runs: Runs }) => {
  const workloads = WORKLOADS.filter(({ name }) => runs.workloads?.includes(name) ?? true);
  const { failure } =
    runs.kind === 'core'
      ? simulateCore(seed)
      : await simulate(seed, { engine: loadSqliteEngine(), workloads });
  parentPort!.postMessage(failure);
});
