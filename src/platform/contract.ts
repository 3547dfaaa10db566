/**
 * The services that a runtime provides to a node: clocks, timers and entropy. The core uses
 * callbacks, never promises, so that the virtual runtime can drive whole clusters synchronously.
 */

export interface Clock {
  /** Milliseconds since an arbitrary origin. Never decreases. */
  monotonicMs(): number;
  /**
   * Present if `monotonicMs` includes estimates and may run fast: the same clock without them. Use it for whatever must
   * not expire early.
   */
  measuredMs?(): number;
  /** Set if the clock follows real time closely enough for read leases. Browsers and Durable Objects stop or coarsen it. */
  readonly isReliable?: boolean;
  /** Milliseconds since 1970. */
  wallMs(): number;
}

export type TimerHandle = object | number;

export interface Timers {
  /** Calls `callback` once after at least `ms` milliseconds. */
  after(ms: number, callback: () => void): TimerHandle;
  cancel(timer: TimerHandle): void;
  /** Calls `callback` in a macrotask after pending I/O, like `setImmediate`. */
  soon(callback: () => void): void;
}

/** Cryptographic randomness. The virtual runtime derives it from its seed. */
export interface Entropy {
  fill(out: Uint8Array): void;
}

/** Receives null after a failure. It is never called before the function that takes it returns. */
export type CodecCallback = (result: Uint8Array | null) => void;

/** Links compress with `deflate` and `inflate`, and resume transfers with `digest`. */
export interface Codec {
  /** Produces the zlib format (RFC 1950). */
  readonly deflate?: ((bytes: Uint8Array, done: CodecCallback) => void) | undefined;
  /** Fails if the result would exceed `maxBytes`. */
  readonly inflate?:
    | ((bytes: Uint8Array, maxBytes: number, done: CodecCallback) => void)
    | undefined;
  /** SHA-256. */
  readonly digest?: ((bytes: Uint8Array, done: CodecCallback) => void) | undefined;
}

export interface Platform {
  /** Such as `node 26.15.1`. */
  readonly runtime: string;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly entropy: Entropy;
  readonly codec?: Codec | undefined;
  /** Identifies this boot of the operating system, or '' when unknown (rule D12). */
  readonly osBootId: string;
}

/** Returns a function that reads monotonic milliseconds which never run fast. */
export function measuredClock(clock: Clock): () => number {
  return (clock.measuredMs ?? clock.monotonicMs).bind(clock);
}

/** 53 random bits, never 0. */
export function randomId(entropy: Entropy): number {
  const bytes = new Uint8Array(8);
  entropy.fill(bytes);
  const view = new DataView(bytes.buffer);
  const id = (view.getUint32(0, true) & 0x1fffff) * 4294967296 + view.getUint32(4, true);
  return id === 0 ? 1 : id;
}
