/** One build of the simulator in a thread, so that a run that hangs, or takes the thread down, is an answer like others. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { Runs } from './mutant.ts';

/** A mutant may allocate without end; and most of what a run allocates dies young. */
const HEAP = { maxOldGenerationSizeMb: 1024, maxYoungGenerationSizeMb: 96 };

/** Why a run failed. */
export interface Failure {
  readonly kind: 'safety' | 'liveness' | 'crash' | 'hang';
  readonly message: string;
}

/** Runs one seed at a time. */
export class SimulatorThread {
  readonly #bundle: string;
  readonly #boundMs: number;
  #worker: Worker | null = null;

  /** A run that takes longer than `boundMs` hangs. */
  constructor(bundle: string, boundMs: number) {
    this.#bundle = bundle;
    this.#boundMs = boundMs;
  }

  /** Null when the seed passes. What a failed run leaves behind goes with its thread. */
  async run(seed: number, runs: Runs): Promise<Failure | null> {
    const failure = await this.#ask(seed, runs);
    if (failure !== null) await this.close();
    return failure;
  }

  async #ask(seed: number, runs: Runs): Promise<Failure | null> {
    this.#worker ??= new Worker(this.#bundle, { resourceLimits: HEAP });
    this.#worker.postMessage({ seed, runs });
    const signal = AbortSignal.timeout(this.#boundMs);
    try {
      const [failure] = await once(this.#worker, 'message', { signal });
      return failure;
    } catch (error) {
      return signal.aborted
        ? { kind: 'hang', message: `the run did not end within ${this.#boundMs / 1000} s` }
        : { kind: 'crash', message: `the simulator's thread ended: ${error}` };
    }
  }

  async close(): Promise<void> {
    const worker = this.#worker;
    this.#worker = null;
    await worker?.terminate();
  }
}
