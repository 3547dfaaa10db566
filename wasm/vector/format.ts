/**
 * libSQL's six vector types: their blobs, their text form, and conversions. Results and messages
 * are replicated state from feature level 3.
 *
 * A blob of even length is float32. Any other ends with the number of its type.
 */
import { SqlFailure } from '../sqlite/extension.ts';

export const TYPE = { float32: 1, float64: 2, bit: 3, float8: 4, float16: 5, bfloat16: 6 } as const;
export type VectorType = (typeof TYPE)[keyof typeof TYPE];

/** By type number: libSQL's name of the type, and its two column types. */
const NAMES = ['', 'float32', 'float64', 'float1bit', 'float8', 'float16', 'floatb16'];
const BLOB_NAMES = ['', 'F32_BLOB', 'F64_BLOB', 'F1BIT_BLOB', 'F8_BLOB', 'F16_BLOB', 'FB16_BLOB'];
const COMPONENT_BITS = [0, 32, 64, 1, 8, 16, 16];

export const DIMENSIONS_MAX = 65_536;

export interface Shape {
  readonly type: VectorType;
  readonly dimensions: number;
}

/** `bytes` may be a view of SQLite's memory, which is valid only until SQLite allocates. */
export interface Vector extends Shape {
  readonly bytes: Uint8Array;
}

export type Components = Float32Array | Float64Array;

const NUMBER = /^[\t-\r ]*[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?[\t-\r ]*$/i;
const BLANK = /^[\t-\r ]*$/;
const COLUMN_TYPE = /^\s*(\w+)\s*\(\s*(\d+)\s*\)\s*$/;

const { fround } = Math;
const float = new Float32Array(1);
const floatBits = new Int32Array(float.buffer);

export function typeName(type: VectorType): string {
  return NAMES[type]!;
}

/** The shape that a column type such as `F32_BLOB(384)` or `FLOAT32(384)` declares, or null. */
export function shapeOfColumn(declared: string): Shape | null {
  const [, name = '', digits] = COLUMN_TYPE.exec(declared) ?? [];
  const type = Math.max(BLOB_NAMES.indexOf(name.toUpperCase()), NAMES.indexOf(name.toLowerCase()));
  const dimensions = Number(digits);
  const isValid = type > 0 && dimensions > 0 && dimensions <= DIMENSIONS_MAX;
  return isValid ? { type: type as VectorType, dimensions } : null;
}

export function columnType({ type, dimensions }: Shape): string {
  return `${BLOB_NAMES[type]}(${dimensions})`;
}

/** The length of the components, including the two parameters of float8. */
export function dataBytes(type: VectorType, dimensions: number): number {
  if (type === TYPE.float8) return 4 * Math.ceil(dimensions / 4) + 8;
  return Math.ceil((dimensions * COMPONENT_BITS[type]!) / 8);
}

export function fromBlob(bytes: Uint8Array): Vector {
  const isTagged = bytes.length % 2 === 1;
  const type = (isTagged ? bytes[bytes.length - 1] : TYPE.float32) as VectorType;
  const length = bytes.length - (isTagged ? 1 : 0);
  let dimensions = (8 * length) / COMPONENT_BITS[type]!;
  // The byte before the type counts unused bits or bytes.
  if (type === TYPE.bit) dimensions = 8 * length - bytes[length - 1]!;
  if (type === TYPE.float8) dimensions = length - 10 - bytes[length - 1]!;
  const isValid =
    Number.isInteger(dimensions) &&
    dimensions >= 0 &&
    (type !== TYPE.float8 || dataBytes(type, dimensions) === length - 2);
  if (!isValid) {
    throw new SqlFailure(
      `vector: a blob of ${bytes.length} bytes is not a vector; pass float32 values of 4 bytes each, or the result of vector32() or a similar function`,
    );
  }
  checkDimensions(dimensions);
  return { type, dimensions, bytes };
}

function checkDimensions(dimensions: number): void {
  if (dimensions <= DIMENSIONS_MAX) return;
  throw new SqlFailure(`vector: more than the maximum of ${DIMENSIONS_MAX} dimensions`);
}

/** Parses a list such as `[1, 2.5]`. Messages do not quote it, because it may be a bound value. */
export function fromText(text: string, isFloat64: boolean): Vector {
  const open = text.indexOf('[');
  const close = text.lastIndexOf(']');
  if (open < 0 || close < open || !BLANK.test(text.slice(0, open) + text.slice(close + 1))) {
    throw new SqlFailure(`vector: text must be a list of numbers in brackets, such as '[1, 2.5]'`);
  }
  const list = text.slice(open + 1, close);
  const items = BLANK.test(list) ? [] : list.split(',', DIMENSIONS_MAX + 1);
  checkDimensions(items.length);
  const values = isFloat64 ? new Float64Array(items.length) : new Float32Array(items.length);
  items.forEach((item, i) => {
    if (!NUMBER.test(item)) throw notFinite(i);
    values[i] = Number(item);
  });
  return encode(values, isFloat64 ? TYPE.float64 : TYPE.float32);
}

function notFinite(index: number): SqlFailure {
  return new SqlFailure(`vector: the value at position ${index} is not a finite number`);
}

function outOfRange(index: number, type: VectorType): SqlFailure {
  return new SqlFailure(`vector: the value at position ${index} is too large for ${NAMES[type]}`);
}

/** Writes the components to `out` from `at`, without checking them. */
export function decodeInto({ type, dimensions, bytes }: Vector, out: Components, at: number): void {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (type === TYPE.float32) {
    for (let i = 0; i < dimensions; i++) out[at + i] = view.getFloat32(4 * i, true);
  } else if (type === TYPE.float64) {
    for (let i = 0; i < dimensions; i++) out[at + i] = view.getFloat64(8 * i, true);
  } else if (type === TYPE.bit) {
    for (let i = 0; i < dimensions; i++) out[at + i] = 2 * ((bytes[i >> 3]! >> (i & 7)) & 1) - 1;
  } else if (type === TYPE.float8) {
    const end = dataBytes(type, dimensions);
    const step = view.getFloat32(end - 8, true);
    const lowest = view.getFloat32(end - 4, true);
    for (let i = 0; i < dimensions; i++) out[at + i] = fround(fround(step * bytes[i]!) + lowest);
  } else if (type === TYPE.float16) {
    for (let i = 0; i < dimensions; i++) out[at + i] = fromHalf(view.getUint16(2 * i, true));
  } else {
    for (let i = 0; i < dimensions; i++) out[at + i] = fromBits(view.getUint16(2 * i, true) << 16);
  }
}

/** The components, as doubles only for float64. Throws if one is NaN or infinite. */
export function decode(vector: Vector): Components {
  const { type, dimensions } = vector;
  const values =
    type === TYPE.float64 ? new Float64Array(dimensions) : new Float32Array(dimensions);
  decodeInto(vector, values, 0);
  for (let i = 0; i < dimensions; i++) if (!Number.isFinite(values[i])) throw notFinite(i);
  return values;
}

/** Returns a checked copy in another type, or in the same. */
export function convert(vector: Vector, type: VectorType): Vector {
  const values = decode(vector);
  if (type !== TYPE.float8 || vector.type !== type) return encode(values, type);
  // Quantizing again could move values.
  const copy = emptyVector(type, vector.dimensions);
  copy.bytes.set(vector.bytes.subarray(0, dataBytes(type, vector.dimensions)));
  return copy;
}

function emptyVector(type: VectorType, dimensions: number): Vector {
  const data = dataBytes(type, dimensions);
  if (type === TYPE.float32) return { type, dimensions, bytes: new Uint8Array(data) };
  const hasCount = type === TYPE.bit || type === TYPE.float8;
  const length = hasCount ? (data + 2) & ~1 : data;
  const bytes = new Uint8Array(length + 1);
  if (hasCount) bytes[length - 1] = (type === TYPE.bit ? 8 * length : data - 8) - dimensions;
  bytes[length] = type;
  return { type, dimensions, bytes };
}

function encode(values: Components, type: VectorType): Vector {
  const vector = emptyVector(type, values.length);
  const { bytes } = vector;
  const view = new DataView(bytes.buffer);
  for (let i = 0; i < values.length; i++) {
    const value = values[i]!;
    if (type === TYPE.bit) {
      if (value > 0) bytes[i >> 3]! |= 1 << (i & 7);
      continue;
    }
    if (!Number.isFinite(type === TYPE.float64 ? value : fround(value))) throw outOfRange(i, type);
    if (type === TYPE.float32) view.setFloat32(4 * i, value, true);
    else if (type === TYPE.float64) view.setFloat64(8 * i, value, true);
    else if (type === TYPE.bfloat16) view.setUint16(2 * i, bitsOf(value) >>> 16, true);
    else if (type === TYPE.float16) view.setUint16(2 * i, toHalf(value, i), true);
  }
  if (type === TYPE.float8) quantize(values, view);
  return vector;
}

/** Maps the range of the values to 0..255, and stores the step and the lowest value after them. */
function quantize(values: Components, view: DataView): void {
  let lowest = fround(values[0] ?? 0);
  let highest = 0;
  for (let i = 0; i < values.length; i++) {
    if (values[i]! <= lowest) lowest = fround(values[i]!);
    if (values[i]! > values[highest]!) highest = i;
  }
  const step = fround(fround(fround(values[highest] ?? 0) - lowest) / 255);
  if (!Number.isFinite(fround(fround(255 * step) + lowest))) throw outOfRange(highest, TYPE.float8);
  for (let i = 0; i < values.length; i++) {
    const above = values[i]! - lowest;
    const steps = fround((values instanceof Float32Array ? fround(above) : above) / step);
    view.setUint8(i, steps > 0 ? Math.min(255, Math.floor(steps + 0.5)) : 0);
  }
  const end = dataBytes(TYPE.float8, values.length);
  view.setFloat32(end - 8, step, true);
  view.setFloat32(end - 4, lowest, true);
}

function bitsOf(value: number): number {
  float[0] = value;
  return floatBits[0]!;
}

function fromBits(bits: number): number {
  floatBits[0] = bits;
  return float[0]!;
}

function fromHalf(half: number): number {
  const size = half & 0x7fff;
  if (size >= 0x7c00) return Number.NaN;
  if (size < 0x400) return (half > 0x7fff ? -size : size) / 16_777_216;
  return fromBits(((half & 0x8000) << 16) | ((size << 13) + (112 << 23)));
}

/** Rounds to even. Like libSQL, it first truncates a value that becomes subnormal. */
function toHalf(value: number, index: number): number {
  const bits = bitsOf(value);
  const exponent = ((bits >>> 23) & 255) - 112;
  const fraction = bits & 0x7fffff;
  if (exponent > 30) throw outOfRange(index, TYPE.float16);
  const wide =
    exponent > 0
      ? (exponent << 23) | fraction
      : (fraction | 0x800000) >> Math.min(31, 1 - exponent);
  const half = (wide + 0xfff + ((wide >> 13) & 1)) >> 13;
  if (half >= 0x7c00) throw outOfRange(index, TYPE.float16);
  return ((bits >>> 16) & 0x8000) | half;
}

/** The text form, with six significant digits like SQLite's `%g`. */
export function toText(vector: Vector): string {
  return `[${Array.from(decode(vector), formatted).join(',')}]`;
}

function formatted(value: number): string {
  const [digits, power] = value.toExponential(5).split('e') as [string, string];
  const exponent = Number(power);
  if (exponent >= -4 && exponent < 6) return String(Number(`${digits}e${power}`));
  return `${Number(digits)}e${power[0]}${power.slice(1).padStart(2, '0')}`;
}
