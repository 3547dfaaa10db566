/**
 * The outline of a WebAssembly file: its sections, and the bodies of its functions, which nobody here looks into.
 * https://webassembly.github.io/spec/core/binary/modules.html
 */

/** Ids of the sections, in the order in which a file has them, but for `dataCount`, which stands before `code`. */
export const SECTION = {
  custom: 0,
  type: 1,
  import: 2,
  function: 3,
  table: 4,
  global: 6,
  export: 7,
  element: 9,
  code: 10,
  data: 11,
  dataCount: 12,
};

const HEADER = [0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0];

/** Reads numbers and runs of bytes one after the other. */
export class Reader {
  at = 0;
  #bytes;

  constructor(bytes) {
    this.#bytes = bytes;
  }

  get isAtEnd() {
    return this.at >= this.#bytes.length;
  }

  byte() {
    return this.#bytes[this.at++];
  }

  /** An unsigned number in LEB128. */
  number() {
    let value = 0;
    for (let shift = 0; ; shift += 7) {
      const byte = this.byte();
      value += (byte & 0x7f) * 2 ** shift;
      if (byte < 0x80) return value;
    }
  }

  /** The next `count` bytes, or as many as the number in front of them says. */
  bytes(count = this.number()) {
    this.at += count;
    return this.#bytes.subarray(this.at - count, this.at);
  }

  /** As many times what `read` gives as the number in front says. */
  list(read) {
    return Array.from({ length: this.number() }, (_, index) => read(index));
  }
}

/** An unsigned number in LEB128. */
export function unsigned(value) {
  const bytes = [];
  for (; value > 0x7f; value = Math.floor(value / 128)) bytes.push((value & 0x7f) | 0x80);
  return [...bytes, value];
}

/** A signed 32-bit number in LEB128, as constants are written. */
export function signed(value) {
  const bytes = [];
  for (; value < -64 || value > 63; value >>= 7) bytes.push((value & 0x7f) | 0x80);
  return [...bytes, value & 0x7f];
}

/** Bytes with their number in front. */
export function sized(bytes) {
  return Buffer.concat([Buffer.from(unsigned(bytes.length)), Buffer.from(bytes)]);
}

/** Parts with their number in front. */
export function listOf(parts) {
  return Buffer.concat([Buffer.from(unsigned(parts.length)), ...parts.map((x) => Buffer.from(x))]);
}

/** A list with more items at its end. */
export function extended(list, ...items) {
  const reader = new Reader(list);
  const count = reader.number() + items.length;
  const parts = [unsigned(count), list.subarray(reader.at), ...items];
  return Buffer.concat(parts.map((part) => Buffer.from(part)));
}

/** A text as files name things. */
export function named(text) {
  return sized(Buffer.from(text));
}

/** The contents of a file's sections by their ids; custom sections are left out. */
export function readSections(file) {
  const reader = new Reader(file);
  reader.bytes(HEADER.length);
  const sections = new Map();
  while (!reader.isAtEnd) {
    const id = reader.byte();
    const content = reader.bytes();
    if (id !== SECTION.custom) sections.set(id, content);
  }
  return sections;
}

/** A file of sections, each its id and content. What comes twice stands where it came first, as it came last. */
export function writeSections(sections) {
  const parts = [...new Map(sections)].flatMap(([id, content]) => [
    Buffer.from([id]),
    sized(content),
  ]);
  return Buffer.concat([Buffer.from(HEADER), ...parts]);
}

/** The bodies of a file's own functions. */
export function bodiesOf(sections) {
  const reader = new Reader(sections.get(SECTION.code));
  return reader.list(() => reader.bytes());
}
