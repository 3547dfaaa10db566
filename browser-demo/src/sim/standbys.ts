/**
 * Standby executions, which speed up forking a run in the past. A simulation cannot be copied, so a
 * fork needs a replay from the start. Standbys replay in idle time and park at earlier times, so
 * that a fork replays only from the nearest one.
 *
 * They park at marks of equal replay cost, measured in messages. If there are more marks than
 * standbys, every nth mark is used.
 */
import type { Execution } from './execution.ts';
import type { TimedInput } from './protocol.ts';

export interface StandbyOptions {
  /** Maximum number of standbys. */
  readonly most: number;
  /** Messages between two marks. */
  readonly apart: number;
}

/** Virtual ms to advance between checks of the time budget. */
const SLICE_MS = 8;

export class Standbys {
  readonly #create: () => Execution;
  readonly #options: StandbyOptions;
  /** The times at which another `apart` messages had been sent. */
  #marks: number[] = [];
  /** Parked executions, in time order. */
  #parked: Execution[] = [];
  /** The execution being advanced, and its target time. */
  #advancing: { readonly execution: Execution; readonly goal: number } | null = null;
  /** The time that the visitor is viewing. The standby before it has priority. */
  #focus = Number.POSITIVE_INFINITY;

  constructor(create: () => Execution, options: StandbyOptions) {
    this.#create = create;
    this.#options = options;
  }

  get moments(): number[] {
    return this.#parked.map(({ now }) => now);
  }

  /** Adds marks as the run advances. */
  watch(now: number, messages: number): void {
    if (messages >= (this.#marks.length + 1) * this.#options.apart) this.#marks.push(now);
  }

  /** Prioritizes the nearest missing standby at or before `moment`. */
  focus(moment: number): void {
    this.#focus = moment;
    if (this.#advancing === null || this.#advancing.goal <= moment) return;
    const { execution } = this.#advancing;
    const goal = this.#missing().findLast((one) => one <= moment && one >= execution.now);
    if (goal !== undefined) this.#advancing = { execution, goal };
  }

  /** Advances standbys while `shouldContinue` returns true. */
  advance(inputs: readonly TimedInput[], shouldContinue: () => boolean): void {
    while (shouldContinue()) {
      this.#advancing ??= this.#next();
      if (this.#advancing === null) return;
      const { execution, goal } = this.#advancing;
      const until = Math.min(goal, execution.now + SLICE_MS);
      while (execution.now < until) execution.millisecond(inputs);
      if (execution.now < goal) continue;
      this.#advancing = null;
      this.#parked.push(execution);
      this.#parked.sort((a, b) => a.now - b.now);
    }
  }

  /** The marks that should have a standby. */
  #wanted(): number[] {
    if (this.#options.most === 0) return [];
    const stride = Math.ceil(this.#marks.length / this.#options.most);
    return this.#marks.filter((_, i) => i % stride === stride - 1);
  }

  #missing(): number[] {
    const there = new Set(this.moments);
    return this.#wanted().filter((moment) => !there.has(moment));
  }

  /** Starts an execution towards the latest missing mark, preferring marks up to the focus. */
  #next(): { readonly execution: Execution; readonly goal: number } | null {
    const wanted = this.#wanted();
    this.#parked = this.#parked.filter(({ now }) => wanted.includes(now));
    const missing = this.#missing();
    const goal = missing.findLast((moment) => moment <= this.#focus) ?? missing[missing.length - 1];
    if (goal === undefined) return null;
    const execution = this.#create();
    execution.recorder.off = true;
    return { execution, goal };
  }

  /**
   * Returns the latest execution at or before `moment`, or a new one. Discards later ones, because
   * the run forks at `moment`.
   */
  take(moment: number): Execution {
    const all = [...this.#parked, ...(this.#advancing === null ? [] : [this.#advancing.execution])];
    this.#advancing = null;
    this.#focus = Number.POSITIVE_INFINITY;
    const before = all.filter(({ now }) => now <= moment).sort((a, b) => a.now - b.now);
    const taken = before.pop();
    this.#parked = before;
    this.#marks = this.#marks.filter((mark) => mark <= moment);
    return taken ?? this.#create();
  }
}
