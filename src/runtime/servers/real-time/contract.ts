/** The part of the runtimes' timers and clocks that the package uses. */

export interface Timer {
  ref(): unknown;
  unref(): unknown;
}

type Start = (callback: (...args: unknown[]) => void, ms?: number, ...args: unknown[]) => Timer;
type Cancel = (timer: Timer | undefined) => void;

export interface RealTime {
  readonly setTimeout: Start;
  readonly clearTimeout: Cancel;
  readonly setInterval: Start;
  readonly clearInterval: Cancel;
  readonly performance: { now(): number };
  readonly wallMs: () => number;
}
