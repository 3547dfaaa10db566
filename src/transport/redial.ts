/** Redials a peer with exponential backoff and jitter. */
import type { Platform, TimerHandle } from '../platform/contract.ts';
import { backoff } from '../util/retry.ts';
import type { TransportLimits } from './limits.ts';

export interface RedialOwner {
  readonly limits: TransportLimits;
  readonly platform: Platform;
  /** A connected node is not dialled. */
  connected(node: number): boolean;
  dial(target: RedialTarget): void;
}

export class RedialTarget {
  readonly node: number;
  readonly url: string;
  readonly #owner: RedialOwner;
  #timer: TimerHandle | null = null;
  #dialling = false;
  #stopped = false;
  /** Attempts since the last stable connection. */
  #attempts = 0;
  #upAt = 0;

  constructor(owner: RedialOwner, node: number, url: string) {
    this.#owner = owner;
    this.node = node;
    this.url = url;
  }

  dial(): void {
    if (this.#stopped || this.#dialling || this.#owner.connected(this.node)) return;
    this.#cancel();
    this.#dialling = true;
    this.#attempts++;
    this.#owner.dial(this);
  }

  /** A dial failed. After a refusal, the backoff jumps to its maximum. */
  failed(refused: boolean): void {
    this.#dialling = false;
    if (refused) this.#attempts = Number.MAX_SAFE_INTEGER;
    this.#schedule();
  }

  /** This node's dial succeeded, or was abandoned for another connection. */
  settled(): void {
    this.#dialling = false;
  }

  up(): void {
    this.#upAt = this.#owner.platform.clock.monotonicMs();
    this.#cancel();
  }

  /**
   * A stable connection is redialled immediately. A short-lived one continues the backoff, so that
   * two nodes cannot spin. A clean shutdown also waits.
   */
  down(clean: boolean): void {
    const lasted = this.#owner.platform.clock.monotonicMs() - this.#upAt;
    const stable = lasted >= this.#owner.limits.redialMaxMs;
    if (stable) this.#attempts = 0;
    if (stable && !clean) this.dial();
    else this.#schedule();
  }

  stop(): void {
    this.#stopped = true;
    this.#cancel();
  }

  #schedule(): void {
    if (this.#stopped || this.#dialling || this.#timer !== null) return;
    const { limits, platform } = this.#owner;
    const bits = new Uint8Array(2);
    platform.entropy.fill(bits);
    const jitter = (bits[0]! * 256 + bits[1]!) / 65536;
    const ms = redialPause(this.#attempts, limits, jitter);
    this.#timer = platform.timers.after(ms, () => {
      this.#timer = null;
      this.dial();
    });
  }

  #cancel(): void {
    if (this.#timer === null) return;
    this.#owner.platform.timers.cancel(this.#timer);
    this.#timer = null;
  }
}

/** A connection that closes cleanly waits as long as after one failed attempt. */
export function redialPause(attempts: number, limits: TransportLimits, jitter?: number): number {
  return backoff([limits.redialMinMs, limits.redialMaxMs], Math.max(1, attempts), jitter);
}
