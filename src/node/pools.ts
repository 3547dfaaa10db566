/**
 * Bounded resources of a node that all clients share. Each token has a share of a pool. Reserves on top of its size keep a
 * full pool open to administration, to tokens that hold little, and to the other databases (`util/shares.ts`).
 */
import type { LimitName } from '../config/limits.ts';
import { QuorliteError } from '../util/error.ts';
import { type ShareKey, Shares } from '../util/shares.ts';

/** The owner of what `secretApi`, admin tokens and embedded clients hold. It has no share. */
export const ADMIN = '';

/** The reserves, as fractions of a pool's size. */
const ADMIN_RESERVE = 1 / 8;
const LIGHT_RESERVE = 1 / 16;
/** A token may use `LIGHT_RESERVE` while it holds at most this fraction. */
const LIGHT = 1 / 256;
const NOTHING_HELD = new Shares();

/** Who is charged: a token, and the database that it works for. */
export interface Payer {
  readonly owner: string;
  readonly database: ShareKey;
}

export interface PoolSpec {
  /** The unit and contents, for error messages, such as `bytes of uploads`. */
  readonly what: string;
  readonly size: number;
  /** The most that one token may hold. Default: half of `size`. */
  readonly share?: number;
  /** The reserve for other databases. Default: half of `size`. */
  readonly reserve?: number;
  /** The node limit from which the size is derived. */
  readonly limit?: LimitName;
  /** Releases charges that are out of date. Called before the pool refuses anything. */
  readonly reclaim?: () => void;
}

export class SharedPool {
  readonly #spec: PoolSpec;
  readonly #share: number;
  readonly #all = new Shares();
  /** The databases of one token divide its share by the same rule. */
  readonly #byOwner = new Map<string, Shares>();
  /** Reused, because a stack trace costs more than the rest of a refusal. */
  #overShare: QuorliteError | undefined;
  #full: QuorliteError | undefined;

  constructor(spec: PoolSpec) {
    this.#spec = spec;
    this.#share = spec.share ?? Math.ceil(spec.size / 2);
  }

  get used(): number {
    return this.#all.used;
  }

  /**
   * Null if `payer` may take `amount` more. Otherwise `RATE_LIMITED` if that exceeds its token's share, or
   * `OVERLOADED` if the pool is full.
   */
  refusal(payer: Payer, amount: number): QuorliteError | null {
    if (this.#refusal(payer, amount) === null) return null;
    this.#spec.reclaim?.();
    return this.#refusal(payer, amount);
  }

  /** Throws the `refusal`, if any. */
  checkFits(payer: Payer, amount: number): void {
    const refusal = this.refusal(payer, amount);
    if (refusal !== null) throw refusal;
  }

  /** Charges `amount` without a check. A negative amount releases. */
  charge({ owner, database }: Payer, amount: number): void {
    const own = this.#byOwner.get(owner) ?? new Shares();
    own.charge(database, amount);
    if (own.used === 0) this.#byOwner.delete(owner);
    else this.#byOwner.set(owner, own);
    this.#all.charge(database, amount);
  }

  #refusal({ owner, database }: Payer, amount: number): QuorliteError | null {
    const { what, size, reserve } = this.#spec;
    const own = this.#byOwner.get(owner) ?? NOTHING_HELD;
    if (owner !== ADMIN && !own.fits(database, amount, this.#share)) {
      const message = `one token may hold at most ${this.#share} ${what}`;
      return (this.#overShare ??= this.#error('RATE_LIMITED', message));
    }
    const held = own.used + amount;
    const fitsReserve =
      owner === ADMIN
        ? held <= size * ADMIN_RESERVE
        : held <= size * LIGHT && this.used + amount <= size * (1 + LIGHT_RESERVE);
    if (fitsReserve || this.#all.fits(database, amount, size, reserve)) return null;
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
export class Claim implements Payer {
  readonly owner: string;
  readonly database: ShareKey;
  #charged: Map<SharedPool, number> | null = null;
  #isClosed = false;

  constructor({ owner, database }: Payer) {
    this.owner = owner;
    this.database = database;
  }

  of(pool: SharedPool): number {
    return this.#charged?.get(pool) ?? 0;
  }

  /** Throws `RATE_LIMITED` or `OVERLOADED`, and then holds no more than before. */
  add(pool: SharedPool, amount: number): void {
    if (amount > 0) pool.checkFits(this, amount);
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
    pool.charge(this, change);
    (this.#charged ??= new Map()).set(pool, amount);
  }

  /** Releases everything. Work that finishes later is not charged, so it cannot leak a charge. */
  close(): void {
    for (const [pool, amount] of this.#charged ?? []) pool.charge(this, -amount);
    this.#charged = null;
    this.#isClosed = true;
  }
}
