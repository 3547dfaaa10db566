/**
 * The codes that a vector index stores, and the form of a query that is compared with them.
 * Decision 0048 documents the code, which is frozen.
 *
 * A code has the signs of a vector's components after a fixed rotation. Their product with the
 * rotated query, times the code's scale, estimates the cosine of the two vectors without bias. The
 * error has the variance (1 − cosine²) × (bits × scale² − 1) / (bits − 1), plus that from rounding
 * the query to four bits. The kernels solve for the largest cosine within a few standard
 * deviations, which gives a probable lower bound on the distance.
 */
import { SqlFailure } from '../sqlite/extension.ts';
import type { Metric } from './distance.ts';
import { decode, decodeInto, TYPE, type Vector } from './format.ts';
import { AT, type Workspace } from './kernels.ts';
import { QUERY_HEADER_BYTES } from './scalar-kernels.ts';

/** Standard deviations that a bound allows. A row as far as the k-th is missed once in 93 times. */
const CODE_DEVIATIONS = 2.3;
/** More, because the rounding of the query shifts the estimates of similar rows together. */
const QUERY_DEVIATIONS = 3;
/** For the first, rough bound. The share of differing signs estimates the angle divided by π. */
const SIGN_DEVIATIONS = 2.5;
/** The best distance between 16 levels for a normal distribution, in standard deviations. */
const LEVEL_WIDTH = 0.335;

const X = AT.a / 4;

function bitsOf(dimensions: number): number {
  return (dimensions + 63) & ~63;
}

export function codeBytes(dimensions: number): number {
  return bitsOf(dimensions) / 8 + 8;
}

/** Leaves the rotated unit vector at `AT.a`, and returns the vector's length. */
function rotateUnit({ kernels, u8, f32 }: Workspace, vector: Vector): number {
  const { type, dimensions, bytes } = vector;
  const wide = type === TYPE.float64 ? decode(vector) : null;
  if (type === TYPE.float32) u8.set(bytes, AT.a);
  else if (wide === null) decodeInto(vector, f32, X);
  const values = wide ?? f32.subarray(X, X + dimensions);
  let squares = 0;
  for (let i = 0; i < dimensions; i++) squares += values[i]! * values[i]!;
  if (!Number.isFinite(squares)) {
    // Reports a NaN or an infinity.
    decode(vector);
    throw new SqlFailure('vector index: the values are too large to compute a distance');
  }
  const norm = Math.sqrt(squares);
  const factor = norm > 0 ? 1 / norm : 0;
  for (let i = 0; i < dimensions; i++) f32[X + i] = values[i]! * factor;
  f32.fill(0, X + dimensions, X + bitsOf(dimensions));
  kernels.rotate(AT.a, bitsOf(dimensions));
  return norm;
}

/** The result is valid until the next call. */
export function codeOf(space: Workspace, vector: Vector): Uint8Array {
  const { u8, i32, f32, view } = space;
  const norm = rotateUnit(space, vector);
  const signBytes = bitsOf(vector.dimensions) / 8;
  let sum = 0;
  for (let byte = 0; byte < signBytes; byte++) {
    let signs = 0;
    for (let bit = 0; bit < 8; bit++) {
      // Sets the bit for a positive value, without a branch that the CPU cannot predict.
      const word = i32[X + 8 * byte + bit]!;
      signs |= ((-word & ~word) >>> 31) << bit;
      sum += Math.abs(f32[X + 8 * byte + bit]!);
    }
    u8[AT.code + byte] = signs;
  }
  view.setFloat32(AT.code + signBytes, sum > 0 ? 1 / sum : 0, true);
  view.setFloat32(AT.code + signBytes + 4, norm, true);
  return u8.subarray(AT.code, AT.code + signBytes + 8);
}

/** Writes the kernels' `Query` at `AT.query`. Returns false for a zero vector, which has no direction. */
export function setQuery(space: Workspace, query: Vector, metric: Metric): boolean {
  const { u8, f32, f64 } = space;
  const norm = rotateUnit(space, query);
  if (norm === 0) return false;
  const bits = bitsOf(query.dimensions);
  const planes = AT.query + QUERY_HEADER_BYTES;
  const width = LEVEL_WIDTH / Math.sqrt(bits);
  u8.fill(0, planes, planes + bits / 2);
  let valueSum = 0;
  let levelSum = 0;
  let levelSquares = 0;
  let product = 0;
  for (let i = 0; i < bits; i++) {
    const value = f32[X + i]!;
    const nibble = Math.min(15, Math.max(0, Math.ceil(value / width) + 7));
    for (let plane = 0; plane < 4; plane++) {
      u8[planes + 32 * (i >> 6) + 8 * plane + ((i >> 3) & 7)]! |=
        ((nibble >> plane) & 1) << (i & 7);
    }
    const level = 2 * nibble - 15;
    valueSum += Math.abs(value);
    levelSum += Math.abs(level);
    levelSquares += level * level;
    product += level * value;
  }
  // With this value of one level, the estimate for the query's own code is 1.
  const unit = valueSum / levelSum;
  const roundingError = Math.max(0, 1 - 2 * unit * product + unit * unit * levelSquares);
  // Two float1bit vectors differ in (1 − cosine) × dimensions / 2 bits.
  const cosineFactor = query.type === TYPE.bit ? query.dimensions / 2 : 1;
  f64.set(
    [
      bits,
      unit,
      (CODE_DEVIATIONS * CODE_DEVIATIONS) / (bits - 1),
      QUERY_DEVIATIONS * QUERY_DEVIATIONS * roundingError,
      norm,
      metric === 'cosine' ? cosineFactor : 0,
      (SIGN_DEVIATIONS * Math.sqrt(bits)) / 2,
      Math.PI / bits,
    ],
    AT.query / 8,
  );
  return true;
}
