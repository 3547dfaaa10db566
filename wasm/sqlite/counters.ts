/**
 * Reads and resets the numbers of changed rows, the last inserted id and broken foreign keys where SQLite keeps them.
 * Two of them have no call that resets them, and an old value would make a command depend on what its connection did
 * before (C6); the others have calls, which cost more than the insert of a row does when each command makes a dozen.
 * `find-counters.ts` finds where they stand.
 */
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';

/** Byte offsets in the connection object; each is a 64-bit integer. */
export interface CounterOffsets {
  readonly lastInsertRowid: number;
  readonly changes: number;
  readonly totalChanges: number;
  /** Broken deferred foreign keys. */
  readonly deferred: number;
  /** Broken immediate ones that `PRAGMA defer_foreign_keys` defers. */
  readonly deferredImmediate: number;
}

const TWO_32 = 4294967296;
/** Stands for "nothing inserted by this statement": a rowid that nobody has, as its two halves. */
const NONE = { low: 0x2f6c91a3, high: -0x4b1d5e72 } as const;

/** The counters of one open connection. */
export class Counters {
  readonly #instance: Instance;
  readonly #rowid: number;
  readonly #changes: number;
  readonly #total: number;
  readonly #deferred: number;
  readonly #deferredImmediate: number;
  /** What the statements before inserted last, while `NONE` stands in its place. As halves: a bigint for each row is slow. */
  readonly #inserted = { low: 0, high: 0 };

  constructor(instance: Instance, db: Pointer, offsets: CounterOffsets) {
    this.#instance = instance;
    this.#rowid = (db + offsets.lastInsertRowid) >> 2;
    this.#changes = (db + offsets.changes) >> 2;
    this.#total = (db + offsets.totalChanges) >> 2;
    this.#deferred = (db + offsets.deferred) >> 2;
    this.#deferredImmediate = (db + offsets.deferredImmediate) >> 2;
  }

  /** Makes `changes` and `lastInsertRowid` what a fresh connection has. */
  reset(): void {
    const words = this.#instance.i32;
    words[this.#rowid] = 0;
    words[this.#rowid + 1] = 0;
    words[this.#changes] = 0;
    words[this.#changes + 1] = 0;
  }

  /** See `Writer.setCounters`. */
  set(lastInsertRowid: bigint, changes: number): void {
    const words = this.#instance.i32;
    words[this.#rowid] = Number(BigInt.asIntN(32, lastInsertRowid));
    words[this.#rowid + 1] = Number(BigInt.asIntN(32, lastInsertRowid >> 32n));
    words[this.#changes] = changes;
    words[this.#changes + 1] = 0;
  }

  /** Rows of the last statement, modulo 2^32. */
  get changes(): number {
    return this.#instance.i32[this.#changes]! >>> 0;
  }

  /** Rows since the connection was opened, modulo 2^32. */
  get totalChanges(): number {
    return this.#instance.i32[this.#total]! >>> 0;
  }

  /** See `Writer.beginStatement`. */
  beginStatement(): void {
    const words = this.#instance.i32;
    const at = this.#rowid;
    if ((words[at] === 0 && words[at + 1] === 0) || this.#isNone) return;
    this.#inserted.low = words[at]!;
    this.#inserted.high = words[at + 1]!;
    words[at] = NONE.low;
    words[at + 1] = NONE.high;
  }

  get #isNone(): boolean {
    const words = this.#instance.i32;
    return words[this.#rowid] === NONE.low && words[this.#rowid + 1] === NONE.high;
  }

  /** What `last_insert_rowid()` answers. */
  get insertedInCommand(): bigint {
    if (!this.#isNone) return this.#instance.int64(this.#rowid << 2);
    return (BigInt(this.#inserted.high) << 32n) + BigInt(this.#inserted.low >>> 0);
  }

  /** A bigint when it is no safe integer; 0 when the statement has inserted nothing. */
  get lastInsertRowid(): number | bigint {
    if (this.#isNone) return 0;
    const words = this.#instance.i32;
    const number = words[this.#rowid + 1]! * TWO_32 + (words[this.#rowid]! >>> 0);
    return Number.isSafeInteger(number) ? number : this.#instance.int64(this.#rowid << 2);
  }

  /** Whether a deferred foreign key is broken now, as `sqlite3_db_status` tells. */
  get deferredPending(): boolean {
    const words = this.#instance.i32;
    return isPositive(words, this.#deferred) || isPositive(words, this.#deferredImmediate);
  }
}

function isPositive(words: Int32Array, at: number): boolean {
  const high = words[at + 1]!;
  return high > 0 || (high === 0 && words[at] !== 0);
}
