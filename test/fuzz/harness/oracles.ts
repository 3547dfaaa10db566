/** Oracles that many targets share: round trips, and two readers that have to agree. */
import assert from 'node:assert/strict';
import type { Random } from '../../../src/runtime/virtual/random.ts';
import { ByteWriter } from '../../../src/wire/bytes.ts';
import { QuorliteError } from '../../../src/wire/error.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import type { Mutator, Target } from './target.ts';

/** A format with its encoder and its decoder. */
export interface Codec<T> {
  make(random: Random): T;
  encode(value: T): Uint8Array;
  decode(bytes: Uint8Array): T;
  readonly mutator?: Mutator;
  readonly refusals?: Target['refusals'];
  readonly trials?: number;
}

/** What is valid is encoded again to the same bytes; whatever else is accepted is a value that the encoder can write. */
export function roundTrip<T>(name: string, codec: Codec<T>): Target {
  const { make, encode, decode, mutator, refusals = ['BAD_REQUEST'], trials = 1500 } = codec;
  return {
    name,
    trials,
    refusals,
    open: () => (trial) => {
      const valid = encode(make(trial.random));
      const value = decode(trial.input(valid, mutator));
      const again = outcomeOf(() => encode(value));
      // Eight bytes of a REAL may spell it, and no encoder writes it: SQL refuses it where it is bound.
      if ('refused' in again && again.refused.includes('NaN is not a valid SQL value')) return;
      assert('value' in again, 'what was accepted cannot be encoded');
      if (trial.isIntact) assert.deepEqual(again.value, valid);
      else
        assert.deepEqual(
          outcomeOf(() => encode(decode(again.value))),
          again,
        );
    },
  };
}

/** What `write` appends. */
export function written(write: (out: ByteWriter) => void): Uint8Array {
  const out = new ByteWriter();
  write(out);
  return out.take();
}

/** The result of `run`, or the message with which it refuses. */
export function outcomeOf<T>(run: () => T): { value: T } | { refused: string } {
  try {
    return { value: run() };
  } catch (error) {
    if (error instanceof QuorliteError) return { refused: error.message };
    throw error;
  }
}

/** What `first` gives or throws; `second` has to give the same, or refuse as well. */
export function agreed<T>(first: () => T, second: () => T): T {
  const [one, other] = [outcomeOf(first), outcomeOf(second)];
  if ('refused' in one && 'refused' in other) return first();
  assert.deepEqual(other, one);
  return (one as { value: T }).value;
}

/** A crash that became the outcome of a command is one all the same. */
export function refuseCrashes(outcomes: readonly CommandOutcome[]): void {
  for (const one of outcomes) if (!one.ok && one.error.code === 'CORRUPT') throw one.error;
}
