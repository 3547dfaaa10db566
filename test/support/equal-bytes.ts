/** Speeds up `toEqual` for large byte arrays, which Vitest compares element by element. */
import { expect } from 'vitest';

const MIN_BYTES = 256;
/** A setup file runs again for each test file, but its worker keeps the testers. */
const IS_ADDED = Symbol.for('quorlite/test/equal-bytes');

/** Leaves everything except equal arrays of the same class to Vitest. */
function areEqualBytes(a: unknown, b: unknown): true | undefined {
  if (!(a instanceof Uint8Array && b instanceof Uint8Array)) return undefined;
  if (a.length < MIN_BYTES || a.constructor !== b.constructor) return undefined;
  return Buffer.compare(a, b) === 0 ? true : undefined;
}

if (!Reflect.has(globalThis, IS_ADDED)) {
  Reflect.set(globalThis, IS_ADDED, true);
  expect.addEqualityTesters([areEqualBytes]);
}
