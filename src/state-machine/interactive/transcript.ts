/**
 * What the log holds of an interactive transaction: a `txn` of all its statements, reads and failed ones too, with the time that each
 * saw and a digest of what it answered. Whoever runs them again and comes to the same digests has run the same transaction.
 *
 *     field `transcript`: 32 B seed, then for each statement u8 flags, uint wall, uint digest; empty when it was lost
 */
import { ByteWriter } from '../../wire/bytes.ts';
import type { QuorliteError } from '../../wire/error.ts';
import { FLAG_SLOW, FLAG_TRANSCRIPT, Op } from '../../wire/operation.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Pace, Sliced } from '../pace.ts';

/** Beside `FLAG_DISTINCT`: the text may hold many statements. */
export const FLAG_SCRIPT = 1;
/** What a transcript notes of a statement, at most. */
export const NOTE_BYTES = 17;
/** Values and characters between two looks at the clock. */
const LOOK_WORDS = 100_000;

/** How a statement is run. */
export interface Circumstances {
  /** Its place in the transaction, which decides its random numbers. */
  readonly position: number;
  readonly flags: number;
  readonly wall: number;
}

/** A statement of a transaction. */
export interface Recorded extends Circumstances {
  /** Text and parameters, as in a `txn`. */
  readonly bytes: Uint8Array;
  /** Set when it begins to run. */
  wall: number;
  /** Set when it has run. */
  digest: number;
}

/** What a statement or a script answered. */
export type Answer = readonly StatementResult[] | QuorliteError;

/** Stands for a transaction that the leader does not have. It fails, unless its session or key shows that it is committed already. */
export const LOST_TRANSCRIPT: Uint8Array = /* @__PURE__ */ Uint8Array.of(
  Op.txn,
  FLAG_TRANSCRIPT,
  0,
  0,
);

/** The operation. */
export function encodeTranscript(
  seed: Uint8Array,
  statements: readonly Recorded[],
  slow: boolean,
): Uint8Array {
  const notes = new ByteWriter(seed.length + (statements.length + 1) * NOTE_BYTES);
  let bytes = 0;
  notes.raw(seed);
  for (const statement of statements) {
    notes.u8(statement.flags);
    notes.uint(statement.wall);
    notes.uint(statement.digest);
    bytes += statement.bytes.length;
  }
  const out = new ByteWriter(notes.length + bytes + 32);
  out.u8(Op.txn);
  out.u8(FLAG_TRANSCRIPT | (slow ? FLAG_SLOW : 0));
  out.blob(notes.view());
  out.uint(statements.length);
  for (const statement of statements) out.raw(statement.bytes);
  return out.view();
}

/** 53 bits of all that a caller can learn from an answer, keyed by the transaction's seed. */
export function* digestOf(answer: Answer, seed: Uint8Array, pace: Pace): Sliced<number> {
  const digest = new Digest(seed);
  if ('code' in answer) {
    const { code, sqliteCode = null, statement = null, message } = answer;
    digest.add([code, sqliteCode, statement, code === 'SQL_CONSTRAINT' ? message : null]);
    return digest.value;
  }
  for (const { rowsAffected, lastInsertRowid, columns = [], rows = [] } of answer) {
    digest.add([rowsAffected, lastInsertRowid, rows.length]);
    digest.add(columns.map(({ name }) => name));
    for (const row of rows) {
      digest.add(row);
      if (digest.words < LOOK_WORDS) continue;
      digest.words = 0;
      if (pace.due()) yield;
    }
  }
  return digest.value;
}

const BITS = /* @__PURE__ */ new DataView(new ArrayBuffer(8));

/** Two lanes that multiply and shift, each feeding the other. */
class Digest {
  words = 0;
  #low = 1;
  #high = 2;

  constructor(seed: Uint8Array) {
    for (let at = 0; at < 8; at++) this.#mix(seed[at]!);
  }

  get value(): number {
    this.#mix(0);
    return (this.#high >>> 11) * 2 ** 32 + (this.#low >>> 0);
  }

  add(values: readonly SqlValue[]): void {
    this.#mix(values.length);
    for (const value of values) {
      if (value === null) this.#mix(0);
      else if (typeof value === 'string') {
        this.#mix(value.length * 8 + 1);
        for (let at = 0; at < value.length; at++) this.#mix(value.charCodeAt(at));
      } else if (typeof value === 'object') {
        this.#mix(value.length * 8 + 2);
        for (let at = 0; at < value.length; at++) this.#mix(value[at]!);
      } else this.#number(value);
    }
  }

  #number(value: number | bigint): void {
    if (typeof value === 'number') BITS.setFloat64(0, value);
    else BITS.setBigInt64(0, value);
    this.#mix(typeof value === 'number' ? 3 : 4);
    this.#mix(BITS.getInt32(0));
    this.#mix(BITS.getInt32(4));
  }

  #mix(word: number): void {
    const low = Math.imul(this.#low ^ word, 0x85ebca6b);
    const high = Math.imul(this.#high + (low ^ (low >>> 15)), 0xc2b2ae35);
    this.#high = high ^ (high >>> 16);
    this.#low = (low + this.#high) | 0;
    this.words++;
  }
}
