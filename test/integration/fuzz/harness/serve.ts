/**
 * The worker thread that runs fuzz targets. `scripts/fuzz-supervisor.mjs` requests rounds and
 * watches the trial number to detect hangs.
 */
import { parentPort, workerData } from 'node:worker_threads';
import { runRound } from './round.ts';
import type { Target } from './target.ts';

/** Posts the target names, then runs one round per request. */
export function serve(targets: readonly Target[]): void {
  const port = parentPort!;
  const progress = workerData as Int32Array;
  port.postMessage(targets.map(({ name }) => name));
  port.on('message', async ({ name, seed }: { name: string; seed: number }) => {
    const target = targets.find((one) => one.name === name)!;
    port.postMessage(await runRound(target, seed, (trial) => Atomics.store(progress, 0, trial)));
  });
}
