/**
 * The leader's memory of conflicts, and its decision whether a concurrent transaction takes a turn in the queue of the
 * write lock. It decides for each kind of transaction: those of one database and token that begin with the same SQL. It has
 * no clock or I/O, and `turns.ts` carries the decisions out.
 */

import { type ShareKey, Shares } from '../../util/shares.ts';
import { ByteReader } from '../../wire/bytes.ts';
import type { Payer } from '../pools.ts';

/** A kind takes turns while the moving average of its conflicts is above `rate`. `weight` is that of the newest outcome. */
const HOT = { rate: 0.4, weight: 1 / 8 } as const;
/** Its turns block other writes when the same average of the turns themselves is above this. */
const DISTURBED = { rate: 0.15, weight: 1 / 16 } as const;
/** The number of turns that then block writes. It doubles each time, and each undisturbed turn takes one off. */
const BLOCKING_TURNS = { first: 64, max: 2048 } as const;
/** After this many turns or milliseconds, one transaction runs without a turn, to detect that the contention has ended. */
const PROBE = { turns: 128, ms: 1000 } as const;
/** A turn may last `ms`, plus `factor` times the duration of its kind. Each faster conflict multiplies that duration by `decay`. */
const TURN = { ms: 200, factor: 4, decay: 15 / 16 } as const;
/** The retries of a kind that is not hot hold the lock for at most this part of the time. */
const RETRY_SHARE = 1 / 8;
/** A kind that stalls again within `repeatMs` gets no turns for `factor` times the stall. That doubles up to `maxMs`. */
const SUSPENSION = { repeatMs: 1000, factor: 4, maxMs: 30_000 } as const;
/** A kind is forgotten this long after its last conflict. */
const FORGET_MS = 60_000;
const KINDS_MAX = 2048;
/** The number of bytes of a statement that identify it. */
const KEY_BYTES = 1024;

/** Who runs a transaction, and its first statement from `encodeStatement`. */
export interface Origin {
  readonly payer: Payer;
  readonly statement: Uint8Array;
}

export interface Turn {
  readonly kind: Kind;
  /** Whether other writes wait for it. Otherwise only other holders do, and it can still conflict. */
  blocksWrites: boolean;
}

/** How a transaction has finished. */
export interface Attempt {
  readonly isConflict: boolean;
  /** The turn that it had until it finished, if any. */
  readonly turn: Turn | null;
  /** Whether it had a turn and lost it. */
  readonly hasOverrun: boolean;
  readonly durationMs: number;
}

export class Kind {
  conflictAt: number = 0;
  #conflicts = 0;
  #rate = 0;
  /** The rate of conflicts among the turns that let writes pass. */
  #turnRate = 0;
  #turnsToProbe = 0;
  #probeAt = 0;
  #blockingLeft = 0;
  #blockingNext: number = BLOCKING_TURNS.first;
  /** How long its slowest conflicting transactions have recently taken. */
  #durationMs = 0;
  /** The hash of the first statement, with its values, of the retry that gets the lock. */
  #retry: number | 'any' | null = null;
  #nextRetryAt = 0;
  #suspendedUntil = -Infinity;
  #suspendedMs = 0;

  /** How long one of its transactions may keep others waiting. */
  get turnMs(): number {
    return TURN.ms + TURN.factor * this.#durationMs;
  }

  get blocksWrites(): boolean {
    return this.#blockingLeft > 0;
  }

  admit(statement: Uint8Array, now: number): Turn | null {
    if (now < this.#suspendedUntil) return null;
    if (this.#rate <= HOT.rate) {
      if (this.#retry === null) return null;
      if (this.#retry !== 'any' && this.#retry !== hashOf(statement)) return null;
      this.#retry = null;
      return { kind: this, blocksWrites: true };
    }
    if (this.#turnsToProbe-- === 0 || now >= this.#probeAt) {
      this.#postponeProbe(now);
      return null;
    }
    const { blocksWrites } = this;
    if (blocksWrites) this.#blockingLeft--;
    return { kind: this, blocksWrites };
  }

  record(statement: Uint8Array, attempt: Attempt, now: number): void {
    const { isConflict, turn, hasOverrun, durationMs } = attempt;
    // An overrun replaces the duration, so that a program that waits for itself cannot inherit long turns.
    if (hasOverrun) this.#durationMs = durationMs;
    if (turn?.blocksWrites === false) this.#recordTurn(isConflict);
    if (isConflict) this.#recordConflict(statement, durationMs, now);
    else if (turn === null) {
      this.#rate -= this.#rate * HOT.weight;
      this.#turnsToProbe = 0;
    }
  }

  /** One of its transactions has waited, or kept others waiting, for `ms` in vain. The program may be waiting for itself. */
  stalled(ms: number, now: number): void {
    const isRepeated = now - ms - this.#suspendedUntil < SUSPENSION.repeatMs;
    const next = Math.max(2 * this.#suspendedMs, SUSPENSION.factor * ms);
    this.#suspendedMs = isRepeated ? Math.min(next, SUSPENSION.maxMs) : 0;
    this.#suspendedUntil = now + this.#suspendedMs;
  }

  #recordTurn(isConflict: boolean): void {
    if (this.blocksWrites) return;
    if (!isConflict && this.#blockingNext > BLOCKING_TURNS.first) this.#blockingNext--;
    this.#turnRate += (Number(isConflict) - this.#turnRate) * DISTURBED.weight;
    if (this.#turnRate <= DISTURBED.rate) return;
    this.#turnRate = 0;
    this.#blockingLeft = this.#blockingNext;
    this.#blockingNext = Math.min(2 * this.#blockingNext, BLOCKING_TURNS.max);
  }

  #recordConflict(statement: Uint8Array, durationMs: number, now: number): void {
    this.conflictAt = now;
    this.#rate += (1 - this.#rate) * HOT.weight;
    this.#durationMs = Math.max(durationMs, this.#durationMs * TURN.decay);
    this.#postponeProbe(now);
    // A slow transaction can lose every time, while the fast ones of its kind keep the rate low.
    if (++this.#conflicts < 2 || now < this.#nextRetryAt || durationMs < this.#durationMs / 2)
      return;
    // If the previous retry never came, retries may begin with other values.
    this.#retry = this.#retry === null ? hashOf(statement) : 'any';
    this.#nextRetryAt = now + durationMs / RETRY_SHARE;
  }

  #postponeProbe(now: number): void {
    this.#turnsToProbe = PROBE.turns;
    this.#probeAt = now + Math.max(PROBE.ms, 2 * this.turnMs);
  }
}

export class Contention {
  /** Only kinds that have conflicted, in the order of their last conflicts. */
  readonly #databases = new Map<ShareKey, Map<string, Kind>>();
  readonly #shares = new Shares();

  /** The number of kinds that it remembers. */
  get size(): number {
    return this.#shares.used;
  }

  /** Null if the transaction should run without the lock. */
  admit(origin: Origin, now: number): Turn | null {
    const kind = this.#databases.get(origin.payer.database)?.get(keyOf(origin));
    return kind?.admit(origin.statement, now) ?? null;
  }

  record(origin: Origin, attempt: Attempt, now: number): void {
    const kind = attempt.isConflict
      ? this.#conflicted(origin)
      : this.#databases.get(origin.payer.database)?.get(keyOf(origin));
    kind?.record(origin.statement, attempt, now);
  }

  forgetOld(now: number): void {
    for (const [database, kinds] of this.#databases) {
      for (const [key, { conflictAt }] of kinds) {
        if (now - conflictAt < FORGET_MS) break;
        kinds.delete(key);
        this.#shares.charge(database, -1);
      }
      if (kinds.size === 0) this.#databases.delete(database);
    }
  }

  /** Makes the kind its database's newest. Beyond that database's share, it replaces the oldest. */
  #conflicted(origin: Origin): Kind | undefined {
    const { database } = origin.payer;
    const kinds = this.#databases.get(database) ?? new Map<string, Kind>();
    const key = keyOf(origin);
    const kind = kinds.get(key) ?? new Kind();
    if (!kinds.delete(key)) {
      if (this.#shares.fits(database, 1, KINDS_MAX)) this.#shares.charge(database, 1);
      else if (!kinds.delete(kinds.keys().next().value!)) return undefined;
    }
    this.#databases.set(database, kinds.set(key, kind));
    return kind;
  }
}

const QUOTE = 0x27;
/** Besides digits, these separate or belong to values, so that lists of any length are alike. */
const VALUE_BYTES = new Set(Array.from(' ,.-?', (char) => char.charCodeAt(0)));

/** Ignores literals, because some clients put their values into the SQL. */
function keyOf({ payer, statement }: Origin): string {
  const input = new ByteReader(statement);
  let hash = 0;
  let isInString = false;
  let isInName = false;
  for (const byte of input.raw(Math.min(input.uint(), KEY_BYTES))) {
    if (byte === QUOTE) isInString = !isInString;
    const isDigit = byte >= 0x30 && byte <= 0x39;
    isInName = byte > 0x40 || (isDigit && isInName);
    if (!isInString && !VALUE_BYTES.has(byte) && (isInName || !isDigit)) hash = mix(hash, byte);
  }
  return `${hash} ${payer.owner}`;
}

function hashOf(statement: Uint8Array): number {
  return statement.subarray(-KEY_BYTES).reduce(mix, 0);
}

/** A step of FNV-1a. A collision only makes two kinds of one token share their decisions. */
function mix(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, 0x01000193);
}
