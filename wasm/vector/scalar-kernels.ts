/**
 * `kernels.c` in JavaScript, with the same operations in the same order. A node that cannot compile
 * SIMD must still apply the log, and get the same bits.
 */

/** The exports of `kernels.c`. Arguments other than counts are byte addresses. */
export interface Kernels {
  products(a: number, b: number, count: number, out: number): void;
  squaredDistance(a: number, b: number, count: number): number;
  rotate(x: number, count: number): void;
  bound(query: number, code: number): number;
  /** Only an optimization, which the scalar kernels lack. */
  scan?(query: number, page: number, from: number, to: number, limit: number, hits: number): number;
}

/** The eight doubles that precede the bit planes of a query. */
export const QUERY_HEADER_BYTES = 64;

const { fround, imul, sqrt } = Math;

export function scalarKernels(buffer: ArrayBufferLike): Kernels {
  const f32 = new Float32Array(buffer);
  const view = new DataView(buffer);
  const parts = new Float32Array(16);

  function sum(a: number, b: number, count: number, isDifference: boolean): number {
    parts.fill(0);
    for (let i = 0; i < count; i++) {
      const x = f32[a / 4 + i]!;
      const y = f32[b / 4 + i]!;
      const apart = fround(x - y);
      parts[i & 15]! += fround(isDifference ? apart * apart : x * y);
    }
    let total = 0;
    for (let i = 0; i < 4; i++) {
      total += fround(fround(parts[i]! + parts[i + 4]!) + fround(parts[i + 8]! + parts[i + 12]!));
    }
    return total;
  }

  return {
    products(a, b, count, out) {
      view.setFloat64(out, sum(a, b, count, false), true);
      view.setFloat64(out + 8, sum(a, a, count, false), true);
      view.setFloat64(out + 16, sum(b, b, count, false), true);
    },
    squaredDistance: (a, b, count) => sum(a, b, count, true),
    rotate: (x, count) => rotate(f32.subarray(x / 4, x / 4 + count)),
    bound: (query, code) => lowerBound(view, query, code),
  };
}

function rotate(x: Float32Array): void {
  const count = x.length;
  const block = 1 << (31 - Math.clz32(count));
  for (let round = 0; round < 4; round++) {
    for (let i = 0; i < count; i++) {
      let hash = imul(round * count + 1 + i, 0x9e3779b1);
      hash = imul(hash ^ (hash >>> 15), 0x85ebca6b);
      if (imul(hash ^ (hash >>> 13), 0xc2b2ae35) < 0) x[i] = -x[i]!;
    }
    const part = round % 2 ? x.subarray(count - block) : x.subarray(0, block);
    for (let stride = 1; stride < block; stride *= 2) butterflies(part, stride);
    shrink(part, block);
    if (block === count) continue;
    butterflies(x, count / 2);
    shrink(x, 2);
  }
}

function butterflies(x: Float32Array, stride: number): void {
  for (let start = 0; start < x.length; start += 2 * stride) {
    for (let i = start; i < start + stride; i++) {
      const a = x[i]!;
      const b = x[i + stride]!;
      x[i] = a + b;
      x[i + stride] = a - b;
    }
  }
}

function shrink(x: Float32Array, square: number): void {
  const factor = fround(1 / sqrt(square));
  for (let i = 0; i < x.length; i++) x[i]! *= factor;
}

function lowerBound(view: DataView, query: number, code: number): number {
  const field = (index: number): number => view.getFloat64(query + 8 * index, true);
  const bits = field(0);
  const queryNorm = field(4);
  const cosineFactor = field(5);
  const scale = view.getFloat32(code + bits / 8, true);
  const norm = view.getFloat32(code + bits / 8 + 4, true);

  function differingIn(plane: number): number {
    let count = 0;
    for (let byte = 0; byte < bits / 8; byte += 4) {
      const at = query + QUERY_HEADER_BYTES + 32 * (byte >> 3) + 8 * plane + (byte & 7);
      count += countBits(view.getInt32(code + byte) ^ view.getInt32(at));
    }
    return count;
  }

  function distanceAt(gap: number): number {
    if (cosineFactor > 0) return gap * cosineFactor;
    const apart = norm - queryNorm;
    const distance = sqrt(apart * apart + 2 * norm * queryNorm * gap) - 1e-6 * (norm + queryNorm);
    // biome-ignore lint/complexity/useMathMinMax: NaN must give 0
    return distance > 0 ? distance : 0;
  }

  const signs = differingIn(3);
  const angle = (signs - field(6)) * field(7);
  const square = angle > 0 ? angle * angle : 0;
  const rough = distanceAt(Math.max(0, square * (0.5 - square * (1 / 24))));
  if (scale === 0) return cosineFactor > 0 ? Infinity : rough;

  const differing = 8 * signs + 4 * differingIn(2) + 2 * differingIn(1) + differingIn(0);
  const estimate = scale * field(1) * (15 * bits - 2 * differing);
  const a = field(2) * (bits * scale * scale - 1);
  const b = field(3) * scale * scale;
  const cosine = (estimate + sqrt((a + b) * (1 + a) - a * estimate * estimate)) / (1 + a);
  return Math.max(rough, distanceAt(estimate < 1 && cosine < 1 ? 1 - cosine : 0));
}

/** The number of set bits in a 32-bit word. */
export function countBits(word: number): number {
  word -= (word >>> 1) & 0x55555555;
  word = (word & 0x33333333) + ((word >>> 2) & 0x33333333);
  return imul((word + (word >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}
