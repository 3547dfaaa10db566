/**
 * Reads libSQL's vector formats outside the engine. A float32 vector is its little-endian elements.
 * The other formats have an odd length, and end with their type code.
 */
import { badRequest } from '../util/error.ts';

const VECTOR_TYPE = /^(?:F(?:1BIT|8|B?16|32|64)_BLOB|FLOAT(?:1BIT|8|B?16|32|64))\s*\(\s*\d+\s*\)$/i;
const TYPE = { f32: 1, f64: 2, bit: 3, f8: 4, f16: 5, bf16: 6 } as const;
const PREVIEW_ELEMENTS = 4;

/** Whether a declared type is one of libSQL's vector types, such as `F32_BLOB(384)`. */
export function isVectorType(declared: string | null | undefined): boolean {
  return VECTOR_TYPE.test(declared ?? '');
}

/**
 * Converts a stored vector to a `Float32Array`. It accepts a blob in any of the vector formats, and
 * text such as the result of `vector_extract`. Throws `BAD_REQUEST` for other values.
 *
 * @example
 * const rows = await db.query('SELECT embedding FROM docs', [], { decode: { F32_BLOB: toVector } });
 */
export function toVector(value: Uint8Array | string | number | bigint): Float32Array {
  const vector = typeof value === 'object' ? fromBytes(value) : fromText(`${value}`);
  if (vector !== null) return vector;
  throw badRequest('toVector() expects a vector: a blob, or text such as [0.5, 1]');
}

/** One short line for a value of a vector column. Null for another column, or a malformed vector. */
export function vectorPreview(
  declared: string | null | undefined,
  bytes: Uint8Array,
): string | null {
  const vector = isVectorType(declared) ? fromBytes(bytes) : null;
  if (vector === null) return null;
  const shown = Array.from(vector.subarray(0, PREVIEW_ELEMENTS), (x) => Number(x.toPrecision(4)));
  const more = vector.length > shown.length;
  return `[${shown.join(', ')}${more ? `, …] (${vector.length} dimensions)` : ']'}`;
}

function fromText(text: string): Float32Array | null {
  try {
    const list: unknown = JSON.parse(text);
    return Array.isArray(list) && list.every(Number.isFinite) ? Float32Array.from(list) : null;
  } catch {
    return null;
  }
}

function fromBytes(bytes: Uint8Array): Float32Array | null {
  const size = bytes.length & ~1;
  const view = new DataView(bytes.buffer, bytes.byteOffset, size);
  /** The formats with small elements store how much of their size is not elements. */
  const unused = bytes[size - 1]!;
  switch (bytes[size] ?? TYPE.f32) {
    case TYPE.f32:
      return filled(size / 4, (i) => view.getFloat32(4 * i, true));
    case TYPE.f64:
      return filled(size / 8, (i) => view.getFloat64(8 * i, true));
    case TYPE.bit:
      return filled(8 * size - unused, (i) => ((bytes[i >> 3]! >> (i & 7)) & 1 ? 1 : -1));
    case TYPE.f8: {
      // The elements are padded to four bytes. A scale and an offset follow.
      const end = size - 10;
      if (end % 4 !== 0) return null;
      return filled(
        end - unused,
        (i) => Math.fround(bytes[i]! * view.getFloat32(end, true)) + view.getFloat32(end + 4, true),
      );
    }
    case TYPE.f16:
      return filled(size / 2, (i) => fromFloat16(view.getUint16(2 * i, true)));
    case TYPE.bf16:
      return new Float32Array(
        new Uint32Array(size / 2).map((_, i) => view.getUint16(2 * i, true) << 16).buffer,
      );
    default:
      return null;
  }
}

function filled(length: number, element: (i: number) => number): Float32Array | null {
  if (!Number.isInteger(length) || length < 0) return null;
  const vector = new Float32Array(length);
  for (let i = 0; i < length; i++) vector[i] = element(i);
  return vector;
}

function fromFloat16(bits: number): number {
  const sign = bits >> 15 ? -1 : 1;
  const exponent = (bits >> 10) & 31;
  const fraction = bits & 1023;
  if (exponent === 31) return fraction ? Number.NaN : sign * Infinity;
  return sign * (exponent ? 1024 + fraction : 2 * fraction) * 2 ** (exponent - 25);
}
