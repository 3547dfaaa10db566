/** One execution of a run: a simulation and its position in the run's inputs. */
import type { Engine } from '../../../wasm/engine.ts';
import type { TimedInput } from './protocol.ts';
import { Recorder } from './recorder.ts';
import { Simulation } from './simulation.ts';

export class Execution {
  readonly recorder: Recorder = new Recorder();
  readonly simulation: Simulation;
  /** The number of inputs applied. */
  done = 0;

  constructor(seed: string, engine: Engine) {
    this.simulation = new Simulation(seed, engine, this.recorder);
  }

  get now(): number {
    return this.simulation.now;
  }

  /** Applies the due inputs, then advances 1 ms. Returns whether anything happened. */
  millisecond(inputs: readonly TimedInput[]): boolean {
    this.doDue(inputs);
    return this.simulation.advance();
  }

  /** Applies the inputs up to and including the current time. */
  doDue(inputs: readonly TimedInput[]): void {
    for (;;) {
      const next = inputs[this.done];
      if (next === undefined || next.at > this.now) return;
      this.done++;
      this.simulation.act(next.input);
    }
  }
}
