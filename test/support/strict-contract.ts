/** What tests and the strict profile (`strict-profile.ts`, inside the Worker) exchange. */

export const STRICT_PATH = '/strict-profile';

export interface StrictSettings {
  /** The CPU time of an object between two incoming events, like `limits.cpu_ms`. */
  readonly cpuMs: number;
  /** 1 if an alarm renews the CPU time, as Cloudflare's FAQ says. Its table of limits names only requests and messages. */
  readonly alarmsRenew: 0 | 1;
  /** 1 if the date stands still, so that the speed of the test machine cannot make a checkpoint due. */
  readonly stopsDate: 0 | 1;
  /** The memory of the isolate. */
  readonly memoryBytes: number;
  readonly seed: number;
  /** The probability that an object is reset when it continues after I/O, as by a deployment. */
  readonly resetRate: number;
  /** The probability that a stub throws a `retryable` error after the object has handled the request. */
  readonly retryableRate: number;
  /** The probability that a stub throws an `overloaded` error. */
  readonly overloadedRate: number;
}

export const STRICT_DEFAULTS: StrictSettings = {
  cpuMs: 30_000,
  alarmsRenew: 1,
  stopsDate: 0,
  memoryBytes: 128 * 1024 * 1024,
  seed: 1,
  resetRate: 0,
  retryableRate: 0,
  overloadedRate: 0,
};

/** Totals since the runtime started, apart from `memoryBytes`. */
export interface StrictReport {
  /** Counted CPU time of all objects. */
  readonly cpuMs: number;
  /** The most that an object used between two incoming events. */
  readonly longestCpuMs: number;
  /** WebAssembly memories and buffers of 32 KiB or more that survive a garbage collection now. */
  readonly memoryBytes: number;
  readonly resets: { readonly cpu: number; readonly memory: number; readonly deployment: number };
  /** Errors that stubs threw. */
  readonly retryable: number;
  readonly overloaded: number;
}
