/** Arbitrary Unicode strings for property tests. */
import * as fc from 'fast-check';

/**
 * Any code point except surrogates. fast-check's unit `binary` is equivalent, but retains 90 MB of
 * tables, which slow down every garbage collection in later test files of the same process.
 */
const codePoint: fc.Arbitrary<string> = fc
  .oneof(fc.nat(0xd7ff), fc.integer({ min: 0xe000, max: 0x10ffff }), fc.nat(0x7f))
  .map((point) => String.fromCodePoint(point));

/** Any well-formed string. */
export const anyText: fc.Arbitrary<string> = fc.string({ unit: codePoint });
