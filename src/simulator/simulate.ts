/** The simulator's entry: which kind of run a seed stands for. */
import { simulateCore } from './core/simulate-core.ts';
import type { RunKind, RunResult } from './result.ts';
import { type NodeRunOptions, simulateNodes } from './simulate-nodes.ts';

/** What runs need, and how they are narrowed. */
export interface SimulateOptions extends NodeRunOptions {
  /** Default: whole nodes for odd seeds, bare cores for even ones. */
  readonly kind?: RunKind | undefined;
}

/**
 * Runs a seed. With the same options it gives the same result, on every runtime; it rejects for no failure of the run.
 *
 * @example
 * const { traceHash, failure } = await simulate(7, { engine });
 */
export async function simulate(seed: number, options: SimulateOptions): Promise<RunResult> {
  const kind = options.kind ?? (seed % 2 === 1 ? 'node' : 'core');
  return kind === 'node' ? simulateNodes(seed, options) : { seed, kind, ...simulateCore(seed) };
}
