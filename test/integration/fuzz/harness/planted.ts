/**
 * A small decoder in a correct version, and in one version for each kind of bug that the fuzzer
 * must find.
 */

import { asQuorliteError } from '../../../../src/util/error.ts';
import { ByteReader, malformed, readCounted, repeated } from '../../../../src/wire/bytes.ts';
import * as any from '../../../support/generated-values.ts';
import { agreed, roundTrip, written } from './oracles.ts';
import { serve } from './serve.ts';
import type { Target } from './target.ts';

/** Reads a count-prefixed list of strings. */
type Read = (input: ByteReader) => string[];

function planted(name: string, read: Read): Target {
  return roundTrip<string[]>(name, {
    make: (random) => any.some(random, 3, any.text),
    encode: (texts) =>
      written((out) => {
        out.uint(texts.length);
        for (const text of texts) out.text(text, 'a text');
      }),
    decode: (bytes) => read(new ByteReader(bytes)),
    refusals: ['BAD_REQUEST', 'CORRUPT'],
  });
}

const sound: Read = (input) => readCounted(input, () => input.text());

/** Calls `wrong` if the count exceeds what the input can hold. */
function believing(wrong: (count: number) => unknown): Read {
  return (input) => {
    const count = input.uint();
    if (count > 2 ** 27) wrong(count);
    return repeated(count, () => input.text());
  };
}

function recurse(count: number): number {
  return count && 1 + recurse(count - 1);
}

const kept: unknown[] = [];

serve([
  planted('sound', sound),
  planted(
    'type-error',
    believing((count) => (kept[count] as string).length),
  ),
  planted('stack-overflow', believing(recurse)),
  planted(
    'disguised-crash',
    believing(() => {
      throw asQuorliteError(new RangeError('planted'));
    }),
  ),
  planted(
    'unhandled-rejection',
    believing(() => Promise.reject(new Error('planted'))),
  ),
  planted(
    'endless-loop',
    believing(() => {
      for (;;);
    }),
  ),
  planted(
    'large-buffer',
    believing(() => kept.push(new Uint8Array(2 ** 28))),
  ),
  planted(
    'endless-list',
    believing(() => {
      // V8 lets `new Array(1000)` exceed a thread's heap limit.
      for (;;) kept.push(Array.from({ length: 1000 }, () => 0));
    }),
  ),
  planted('loses-a-text', (input) => sound(input).slice(0, 2)),
  planted('accepts-half-pairs', (input) =>
    sound(input).map((text) => text.replaceAll('\0', '\ud83d')),
  ),
  planted('refuses-valid', (input) =>
    sound(input).map((text) => {
      if (text === '') throw malformed('planted');
      return text;
    }),
  ),
  planted('readers-differ', (input) =>
    agreed(
      () => sound(new ByteReader(input.bytes)),
      () => {
        const strict = new ByteReader(input.bytes);
        const texts = sound(strict);
        strict.finish();
        return texts;
      },
    ),
  ),
  { ...planted('never-answers', sound), open: () => () => new Promise(() => {}) },
  {
    ...planted('never-past-the-header', sound),
    open: () => (trial) => {
      trial.input(Uint8Array.of(1));
      if (!trial.isIntact) throw malformed('planted');
    },
  },
]);
