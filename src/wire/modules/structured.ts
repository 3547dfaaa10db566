/**
 * The `structured` encoding of cache values and events. A value that JSON lacks becomes an object with a single tag, such as
 * `{"$date": "…"}`. Everything else keeps its shape and position, so any JSON reader can use the rest of the value.
 */
import { fromBase64, toBase64 } from '@exodus/bytes/base64.js';
import { badRequest } from '../../util/error.ts';

type Fields = { readonly [name: string]: unknown };
type ViewConstructor = new (buffer: ArrayBuffer) => ArrayBufferView;

/** Views other than `Uint8Array`, which has the tag `$blob`. Their tag is `$` and their name. */
const VIEWS: ReadonlyMap<string, ViewConstructor> = new Map(
  Object.entries<ViewConstructor>({
    Int8Array,
    Uint8ClampedArray,
    Int16Array,
    Uint16Array,
    Int32Array,
    Uint32Array,
    Float32Array,
    Float64Array,
    BigInt64Array,
    BigUint64Array,
    DataView,
  }),
);
const TAGGED_KINDS: readonly string[] = ['Date', 'Map', 'Set', 'ArrayBuffer', 'Uint8Array'];
const SPECIAL_NUMBERS: readonly unknown[] = ['NaN', 'Infinity', '-Infinity', '-0'];

/** The built-in type of a value, such as `Map`. Unlike `instanceof`, this also works for values from another realm. */
export function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/** Whether this encoding has a tag for the value. */
export function isTaggable(value: unknown): boolean {
  if (typeof value === 'number' || typeof value === 'bigint') return true;
  return TAGGED_KINDS.includes(kindOf(value)) || VIEWS.has(kindOf(value));
}

/** Converts a value to plain JSON data. Throws `BAD_REQUEST` for one that `fromTagged` could not restore. */
export function toTagged(value: unknown, ancestors: Set<unknown> = new Set()): unknown {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return value;
  if (value === undefined) return { $undefined: true };
  if (typeof value === 'bigint') return { $int: String(value) };
  if (typeof value === 'number') {
    if (Object.is(value, -0)) return { $number: '-0' };
    return Number.isFinite(value) ? value : { $number: String(value) };
  }
  if (ancestors.has(value))
    throw badRequest('the value has a circular reference, and was not stored');
  ancestors.add(value);
  const tagged = objectToTagged(value, (child) => toTagged(child, ancestors));
  ancestors.delete(value);
  return tagged;
}

function objectToTagged(value: object, convert: (child: unknown) => unknown): unknown {
  if (Array.isArray(value)) return Array.from(value, convert);
  const kind = kindOf(value);
  if (ArrayBuffer.isView(value) && isTaggable(value)) {
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    return { [kind === 'Uint8Array' ? '$blob' : `$${kind}`]: toBase64(bytes) };
  }
  switch (kind) {
    case 'ArrayBuffer':
      return { $ArrayBuffer: toBase64(new Uint8Array(value as ArrayBuffer)) };
    case 'Date':
      return { $date: Date.prototype.toJSON.call(value) };
    case 'Map':
      return { $map: Array.from(value as Map<unknown, unknown>, convert) };
    case 'Set':
      return { $set: Array.from(value as Set<unknown>, convert) };
  }
  const prototype: unknown = Object.getPrototypeOf(value);
  if (kind !== 'Object' || (prototype !== null && Object.getPrototypeOf(prototype) !== null)) {
    const name = value.constructor?.name || kind;
    throw badRequest(
      `the structured encoding cannot restore an instance of ${name}, so the value was not stored: convert it to plain data`,
    );
  }
  const fields = mapFields(value as Fields, convert);
  return tagOf(fields) === undefined ? fields : { $object: fields };
}

/** The opposite of `toTagged`. An unknown or malformed tag, which only another writer can produce, stays a plain object. */
export function fromTagged(data: unknown): unknown {
  if (typeof data !== 'object' || data === null) return data;
  if (Array.isArray(data)) return data.map(fromTagged);
  const fields = data as Fields;
  const tag = tagOf(fields);
  if (tag === '$undefined' && fields[tag] === true) return undefined;
  return (tag && untag(tag, fields[tag])) ?? mapFields(fields, fromTagged);
}

/** Null if the content does not fit the tag. */
function untag(tag: string, content: unknown): unknown {
  if (typeof content === 'string') return untagString(tag, content);
  if (content === null) return tag === '$date' ? new Date(Number.NaN) : null;
  if (!Array.isArray(content)) {
    const isEscaped = tag === '$object' && typeof content === 'object';
    return isEscaped ? mapFields(content as Fields, fromTagged) : null;
  }
  if (tag === '$set') return new Set(content.map(fromTagged));
  const isMap = tag === '$map' && content.every((pair) => Array.isArray(pair) && pair.length === 2);
  return isMap ? new Map(content.map(fromTagged) as [unknown, unknown][]) : null;
}

function untagString(tag: string, content: string): unknown {
  if (tag === '$date') return Number.isNaN(Date.parse(content)) ? null : new Date(content);
  if (tag === '$int') return /^-?\d+$/.test(content) ? BigInt(content) : null;
  if (tag === '$number') return SPECIAL_NUMBERS.includes(content) ? Number(content) : null;
  try {
    if (tag === '$blob') return fromBase64(content);
    const buffer = fromBase64(content, { format: 'arraybuffer' });
    if (tag === '$ArrayBuffer') return buffer;
    const View = VIEWS.get(tag.slice(1));
    return View ? new View(buffer) : null;
  } catch {
    // The content is not Base64, or its length is not a multiple of the element size.
    return null;
  }
}

/** The name of the only field, if it begins with `$`. */
function tagOf(fields: Fields): string | undefined {
  const names = Object.keys(fields);
  return names.length === 1 && names[0]!.startsWith('$') ? names[0] : undefined;
}

function mapFields(fields: Fields, convert: (value: unknown) => unknown): Fields {
  return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, convert(value)]));
}
