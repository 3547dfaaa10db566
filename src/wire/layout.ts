/** Describes the bytes of a value once, for writing and for reading: lists, records, flags, and one of several kinds. */
import { type ByteReader, type ByteWriter, malformed, readCounted } from './bytes.ts';

/** The bytes of a `T`. */
export interface Layout<T, Whole = unknown> {
  /** `whole`: the record that it is a field of. */
  write(out: ByteWriter, value: T, whole?: Whole): void;
  /** Throws `BAD_REQUEST` for what is malformed. */
  read(input: ByteReader): T;
}

type Fields<T> = { readonly [K in keyof T]: Layout<Exclude<T[K], undefined>, T> };
type Untyped = { [name: string]: unknown };

/** A whole number from 0 on. */
export const UINT: Layout<number> = {
  write: (out, value) => out.uint(value),
  read: (input) => input.uint(),
};

/** A text that no caller gave. */
export const TEXT: Layout<string> = {
  write: (out, value) => out.text(value),
  read: (input) => input.text(),
};

/** Numbers by their names. */
export const NAMED_NUMBERS: Layout<{ readonly [name: string]: number }> = {
  write(out, numbers) {
    out.uint(Object.keys(numbers).length);
    for (const [name, value] of Object.entries(numbers)) {
      out.text(name);
      out.f64(value);
    }
  },
  read: (input) => Object.fromEntries(readCounted(input, () => [input.text(), input.f64()])),
};

/** How many there are, then each. */
export function list<T>(item: Layout<T>): Layout<readonly T[]> {
  return {
    write(out, items) {
      out.uint(items.length);
      for (const one of items) item.write(out, one);
    },
    read: (input) => readCounted(input, () => item.read(input)),
  };
}

/** Fields in the order in which they are named. */
export function record<T>(fields: Fields<T>): Layout<T> {
  return flagged({}, fields);
}

/**
 * The same behind a byte of flags. A field with a bit is there when the bit is set; a bit without a field is a boolean, which is
 * read as true or not at all. Without bits there is no such byte.
 */
export function flagged<T>(
  bits: { readonly [K in keyof T]?: number },
  fields: Partial<Fields<T>>,
): Layout<T> {
  const flags = Object.entries(bits) as [string, number][];
  const parts = Object.entries(fields) as [string, Layout<unknown>][];
  const isThere = (name: string, byte: number): boolean =>
    (~byte & (bits[name as keyof T] ?? 0)) === 0;
  return {
    write(out, value) {
      const from = value as Untyped;
      let byte = 0;
      for (const [name, bit] of flags) {
        if (from[name] || (from[name] === 0 && name in fields)) byte |= bit;
      }
      if (flags.length > 0) out.u8(byte);
      for (const [name, part] of parts) if (isThere(name, byte)) part.write(out, from[name], from);
    },
    read(input) {
      const into: Untyped = {};
      const byte = flags.length > 0 ? input.u8() : 0;
      for (const [name, bit] of flags) if (byte & bit) into[name] = true;
      for (const [name, part] of parts) if (isThere(name, byte)) into[name] = part.read(input);
      return into as T;
    },
  };
}

/** One of several kinds: a byte with its place among `layouts`, which is therefore append only, then its fields. */
export function oneOf<T extends { readonly type: string }>(
  what: string,
  layouts: { readonly [K in T['type']]: Layout<Omit<Extract<T, { readonly type: K }>, 'type'>> },
): Layout<T> {
  const types = Object.keys(layouts) as T['type'][];
  return {
    write(out, value) {
      out.u8(types.indexOf(value.type));
      layouts[value.type as T['type']].write(out, value as never);
    },
    read(input) {
      const type = types[input.u8()];
      if (type === undefined) throw malformed(what);
      return { type, ...layouts[type].read(input) } as unknown as T;
    },
  };
}
