/** The thread in which targets run: `scripts/fuzz-supervisor.mjs` asks for rounds, and watches the number of the trial. */
import { parentPort, workerData } from 'node:worker_threads';
import { runRound } from './round.ts';
import type { Target } from './target.ts';

/** Names the targets, then answers each request with its round. */
export function serve(targets: readonly Target[]): void {
  const port = parentPort!;
  const progress = workerData as Int32Array;
  port.postMessage(targets.map(({ name }) => name));
  port.on('message', async ({ name, seed }: { name: string; seed: number }) => {
    const target = targets.find((one) => one.name === name)!;
    port.postMessage(await runRound(target, seed, (trial) => Atomics.store(progress, 0, trial)));
  });
}
