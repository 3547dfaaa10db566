/**
 * Bounded resources of a node that all clients share. Each token has a share of a pool, and two
 * reserves on top of its size keep a full pool open to administration and to tokens that hold little.
 */
import type { LimitName } from '../config/limits.ts';
import { QuorliteError } from '../util/error.ts';

/** The owner of what `secretApi`, admin tokens and embedded clients hold. It has no share. */
export const ADMIN = '';

/** The reserves, as fractions of a pool's size. */
const ADMIN_RESERVE = 1 / 8;
const LIGHT_RESERVE = 1 / 16;
/** A token may use `LIGHT_RESERVE` while it holds at most this fraction. */
const LIGHT = 1 / 256;

export interface PoolSpec {
  /** The unit and contents, for error messages, such as `bytes of uploads`. */
  readonly what: string;
  readonly size: number;
  /** The most that one token may hold. Default: half of `size`. */
  readonly share?: number;
  /** The node limit from which the size is derived. */
  readonly limit?: LimitName;
  /** Releases charges that are out of date. Called before the pool refuses anything. */
  readonly reclaim?: () => void;
}

export class SharedPool {
  used = 0;
  readonly #spec: PoolSpec;
  readonly #share: number;
  readonly #byOwner = new Map<string, number>();
  /** Reused, because a stack trace costs more than the rest of a refusal. */
  #overShare: QuorliteError | undefined;
  #full: QuorliteError | undefined;

  constructor(spec: PoolSpec) {
    this.#spec = spec;
    this.#share = spec.share ?? Math.ceil(spec.size / 2);
  }

  /**
   * Null if `owner` may take `amount` more. Otherwise `RATE_LIMITED` if that exceeds its share, or
   * `OVERLOADED` if the pool is full.
   */
  refusal(owner: string, amount: number): QuorliteError | null {
    if (this.#refusal(owner, amount) === null) return null;
    this.#spec.reclaim?.();
    return this.#refusal(owner, amount);
  }

  /** Throws the `refusal`, if any. */
  checkFits(owner: string, amount: number): void {
    const refusal = this.refusal(owner, amount);
    if (refusal !== null) throw refusal;
  }

  /** Charges `amount` without a check. A negative amount releases. */
  charge(owner: string, amount: number): void {
    const held = (this.#byOwner.get(owner) ?? 0) + amount;
    if (held === 0) this.#byOwner.delete(owner);
    else this.#byOwner.set(owner, held);
    this.used += amount;
  }

  #refusal(owner: string, amount: number): QuorliteError | null {
    const { what, size } = this.#spec;
    const held = (this.#byOwner.get(owner) ?? 0) + amount;
    const total = this.used + amount;
    if (owner !== ADMIN && held > this.#share) {
      const message = `one token may hold at most ${this.#share} ${what}`;
      return (this.#overShare ??= this.#error('RATE_LIMITED', message));
    }
    const fitsReserve =
      owner === ADMIN
        ? held <= size * ADMIN_RESERVE
        : held <= size * LIGHT && total <= size * (1 + LIGHT_RESERVE);
    if (total <= size || fitsReserve) return null;
    return (this.#full ??= this.#error('OVERLOADED', `this node holds at most ${size} ${what}`));
  }

  #error(code: 'RATE_LIMITED' | 'OVERLOADED', message: string): QuorliteError {
    const { limit } = this.#spec;
    const raise = limit ? `, or raise limits.${limit} on the node` : '';
    return new QuorliteError(code, message, {
      hint: `retry later, use fewer or smaller ones at a time${raise}`,
    });
  }
}

/** What one request, connection or transaction holds in any number of pools. */
export class Claim {
  readonly owner: string;
  #held: Map<SharedPool, number> | null = null;
  #isClosed = false;

  constructor(owner: string) {
    this.owner = owner;
  }

  of(pool: SharedPool): number {
    return this.#held?.get(pool) ?? 0;
  }

  /** Throws `RATE_LIMITED` or `OVERLOADED`, and then holds no more than before. */
  add(pool: SharedPool, amount: number): void {
    if (amount > 0) pool.checkFits(this.owner, amount);
    this.force(pool, this.of(pool) + amount);
  }

  /** Like `add`, given the new total. */
  set(pool: SharedPool, amount: number): void {
    this.add(pool, amount - this.of(pool));
  }

  /** Like `set`, without a check. */
  force(pool: SharedPool, amount: number): void {
    const change = amount - this.of(pool);
    if (change === 0 || this.#isClosed) return;
    pool.charge(this.owner, change);
    (this.#held ??= new Map()).set(pool, amount);
  }

  /** Releases everything. Work that finishes later is not charged, so it cannot leak a charge. */
  close(): void {
    for (const [pool, amount] of this.#held ?? []) pool.charge(this.owner, -amount);
    this.#held = null;
    this.#isClosed = true;
  }
}
