/** Exact distances between vectors. As in libSQL, they are rounded to float32. */
import { SqlFailure } from '../sqlite/extension.ts';
import { dataBytes, decode, decodeInto, TYPE, typeName, type Vector } from './format.ts';
import { AT, type Workspace } from './kernels.ts';
import { countBits, type Kernels } from './scalar-kernels.ts';

export type Metric = 'cosine' | 'l2';

/** A float32 sum of squares below this may have lost digits to underflow. */
const TINY = 1e-30;

/** The cosine distance of a zero vector is NaN. That of two float1bit vectors counts differing bits. */
export function distance(space: Workspace, metric: Metric, a: Vector, b: Vector): number {
  const { type, dimensions } = a;
  if (type !== b.type) {
    throw new SqlFailure(
      `vector_distance: vectors must have the same type: ${typeName(type)} != ${typeName(b.type)}; convert one with vector32() or a similar function`,
    );
  }
  if (dimensions !== b.dimensions) {
    throw new SqlFailure(
      `vector_distance: vectors must have the same length: ${dimensions} != ${b.dimensions}`,
    );
  }
  if (type === TYPE.bit) return hamming(metric, a, b);
  if (type === TYPE.float64) return inDoubles(metric, a, b);
  const count = (dimensions + 15) & ~15;
  load(space, a, AT.a, count);
  load(space, b, AT.b, count);
  const found = floatDistance(space.kernels, metric, AT.a, AT.b, count, space.f64, AT.sums);
  return found >= 0 ? found : inDoubles(metric, a, b);
}

/**
 * The distance of two runs of floats in the memory of `kernels`, or -1 if it needs doubles. `count`
 * is a multiple of 16, and `sums` is the address of three free doubles in `f64`.
 */
export function floatDistance(
  kernels: Kernels,
  metric: Metric,
  a: number,
  b: number,
  count: number,
  f64: Float64Array,
  sums: number,
): number {
  if (metric === 'l2') {
    const sum = kernels.squaredDistance(a, b, count);
    return isPrecise(sum) ? Math.fround(Math.sqrt(sum)) : -1;
  }
  kernels.products(a, b, count, sums);
  const aa = f64[(sums >> 3) + 1]!;
  const bb = f64[(sums >> 3) + 2]!;
  return isPrecise(aa) && isPrecise(bb) ? cosineDistance(f64[sums >> 3]!, aa, bb) : -1;
}

function isPrecise(sum: number): boolean {
  return sum > TINY && sum < Infinity;
}

/** Copies a vector to the kernels as `count` floats, padded with zeros. */
function load({ u8, f32 }: Workspace, vector: Vector, at: number, count: number): void {
  if (vector.type === TYPE.float32 && vector.bytes.length % 2 === 0) u8.set(vector.bytes, at);
  else decodeInto(vector, f32, at / 4);
  for (let i = vector.dimensions; i < count; i++) f32[at / 4 + i] = 0;
}

function cosineDistance(ab: number, aa: number, bb: number): number {
  return Math.fround(Math.min(2, Math.max(0, 1 - ab / Math.sqrt(aa * bb))));
}

/** Also reports the NaN or infinity that spoiled a float32 sum. */
function inDoubles(metric: Metric, a: Vector, b: Vector): number {
  const x = decode(a);
  const y = decode(b);
  let ab = 0;
  let aa = 0;
  let bb = 0;
  let squares = 0;
  for (let i = 0; i < x.length; i++) {
    const apart = x[i]! - y[i]!;
    ab += x[i]! * y[i]!;
    aa += x[i]! * x[i]!;
    bb += y[i]! * y[i]!;
    squares += apart * apart;
  }
  if (metric === 'l2') return Math.fround(Math.sqrt(squares));
  return aa * bb > 0 && aa * bb < Infinity ? cosineDistance(ab, aa, bb) : Number.NaN;
}

function hamming(metric: Metric, a: Vector, b: Vector): number {
  if (metric === 'l2') {
    throw new SqlFailure(
      'vector_distance: l2 distance is not supported for float1bit vectors; use vector_distance_cos',
    );
  }
  let differing = 0;
  for (let i = dataBytes(TYPE.bit, a.dimensions); i-- > 0;) {
    differing += countBits(a.bytes[i]! ^ b.bytes[i]!);
  }
  return differing;
}
