/** Plays a run: stores its inputs, advances time, and forks the run on an input in the past. */
import type { Engine } from '../../../wasm/engine.ts';
import { Execution } from './execution.ts';
import type { Input, Run, TimedInput, WorkerMessage } from './protocol.ts';
import type { Simulation } from './simulation.ts';
import { type StandbyOptions, Standbys } from './standbys.ts';

/** Time limit for the first election, in virtual ms. */
const BOOT_MS = 30_000;
/** Time limit for a step, which otherwise runs until the next event. */
const STEP_MS = 1000;
const NO_STANDBYS: StandbyOptions = { most: 0, apart: Number.POSITIVE_INFINITY };
/** Interval between progress reports, in virtual ms. */
const PROGRESS_MS = 500;

/** Called periodically during a replay, with the virtual time reached. */
export type Progress = (now: number) => void;

export class Player {
  playing = false;
  readonly #seed: string;
  #inputs: TimedInput[];
  #execution: Execution;
  readonly #standbys: Standbys;
  #inputsChanged = true;
  #checksChanged = true;
  /** The index of the schema last sent to the page, or -1. */
  #schemaAt = -1;

  /** @param waiting Options for standby executions. There are none by default. */
  constructor(engine: Engine, run: Run, waiting: StandbyOptions = NO_STANDBYS) {
    this.#seed = run.seed;
    this.#inputs = [...run.inputs];
    const create = (): Execution => new Execution(run.seed, engine);
    this.#execution = create();
    this.#standbys = new Standbys(create, waiting);
  }

  get now(): number {
    return this.#execution.now;
  }

  get run(): Run {
    return { seed: this.#seed, inputs: this.#inputs };
  }

  /** The times at which standby executions are parked. */
  get waiting(): readonly number[] {
    return this.#standbys.moments;
  }

  get simulation(): Simulation {
    return this.#execution.simulation;
  }

  /** Runs to `until`, or to the first leader if `until` is null. */
  boot(until: number | null, progress: Progress = () => {}): void {
    if (until === null) {
      while (!this.simulation.hasLeader && this.now < BOOT_MS) this.#millisecond();
    } else {
      this.#run(until, progress);
      this.#execution.doDue(this.#inputs);
    }
    this.simulation.recordFrame();
  }

  /** Advances by `ms`, or until `shouldContinue` returns false. */
  forward(ms: number, shouldContinue: () => boolean = () => true): void {
    for (let i = 0; i < ms; i++) {
      this.#millisecond();
      if (i % 4 === 3 && !shouldContinue()) return;
    }
  }

  /** Uses idle time to advance standby executions. */
  advanceStandbys(shouldContinue: () => boolean): void {
    this.#standbys.advance(this.#inputs, shouldContinue);
  }

  /** Hints that the visitor is viewing `at` and may fork the run there. */
  focus(at: number): void {
    this.#standbys.focus(at);
  }

  /** Advances to the next message or event. */
  step(): void {
    let passed = 0;
    do {
      this.#millisecond();
      passed++;
    } while (!this.#recorded() && passed < STEP_MS);
    this.simulation.recordFrame();
  }

  #recorded(): boolean {
    const { messages, arrivals, events } = this.#execution.recorder;
    return messages.length + arrivals.length + events.length > 0;
  }

  #millisecond(): void {
    if (this.#execution.millisecond(this.#inputs)) this.#checksChanged = true;
    this.#standbys.watch(this.now, this.simulation.messages);
  }

  #run(until: number, progress: Progress): void {
    while (this.now < until) {
      this.#millisecond();
      if (this.now % PROGRESS_MS === 0) progress(this.now);
    }
  }

  /** Applies an input at `at` and discards later inputs. Returns whether `at` was in the past. */
  act(at: number, input: Input, progress: Progress = () => {}): boolean {
    const moment = Math.max(0, Math.min(Math.floor(at), this.now));
    const past = moment < this.now;
    if (past) this.#rewind(moment, progress);
    const execution = this.#execution;
    this.#inputs = [...this.#inputs.slice(0, execution.done), { at: moment, input }];
    execution.done = this.#inputs.length;
    this.#inputsChanged = true;
    execution.simulation.act(input);
    return past;
  }

  /** Replays the run up to `moment`. */
  #rewind(moment: number, progress: Progress): void {
    this.#inputs = this.#inputs.filter((input) => input.at <= moment);
    this.#execution = this.#standbys.take(moment);
    const { recorder, simulation } = this.#execution;
    this.#checksChanged = true;
    this.#schemaAt = -1;
    recorder.off = true;
    this.#run(moment, progress);
    // Existing inputs at this exact time precede the new one.
    this.#execution.doDue(this.#inputs);
    recorder.off = false;
    simulation.recordFrame();
  }

  /** Returns the changes since the previous call. */
  takeUpdate(): WorkerMessage {
    const checks = this.#checksChanged ? this.simulation.checks() : null;
    const inputs = this.#inputsChanged ? this.#inputs : null;
    this.#checksChanged = false;
    this.#inputsChanged = false;
    return {
      type: 'news',
      now: this.now,
      playing: this.playing,
      ...this.#execution.recorder.take(),
      checks,
      inputs,
      schema: this.#schema(),
      load: this.simulation.load,
      chaos: this.simulation.chaos,
    };
  }

  #schema(): Record<string, string[]> | null {
    const { definedAt } = this.#execution.recorder;
    if (definedAt <= this.#schemaAt) return null;
    const tables = this.simulation.schema(definedAt);
    if (tables !== null) this.#schemaAt = definedAt;
    return tables;
  }
}
