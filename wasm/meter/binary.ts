/** Reads and writes the parts of WebAssembly's binary format that SQLite's builds use. */

const HEADER_BYTES = 8;
export const SECTION = {
  type: 1,
  import: 2,
  function: 3,
  global: 6,
  export: 7,
  start: 8,
  element: 9,
  code: 10,
} as const;
export const KIND = { function: 0, table: 1, memory: 2, global: 3 } as const;
export const TYPE = { i32: 0x7f, i64: 0x7e, f64: 0x7c, none: 0x40, function: 0x60 } as const;
export const OP = {
  unreachable: 0x00,
  block: 0x02,
  loop: 0x03,
  if: 0x04,
  end: 0x0b,
  brIf: 0x0d,
  brTable: 0x0e,
  call: 0x10,
  callIndirect: 0x11,
  localGet: 0x20,
  localSet: 0x21,
  globalGet: 0x23,
  globalSet: 0x24,
  i64Load: 0x29,
  i32Const: 0x41,
  i64Const: 0x42,
  f32Const: 0x43,
  f64Const: 0x44,
  i64Unequal: 0x52,
  i64Less: 0x53,
  i32ShiftRight: 0x76,
  i64Subtract: 0x7d,
  i64FromU32: 0xad,
  f64FromI64: 0xb9,
  /** The second byte of these is in the low bits. */
  memoryCopy: 0xfc0a,
  memoryFill: 0xfc0b,
} as const;

export type Bytes = ArrayLike<number>;

interface Export {
  readonly name: string;
  readonly kind: number;
  index: number;
}

interface Section {
  readonly id: number;
  content: Uint8Array;
}

/** The sections of a module. Changes do not affect the original bytes. */
export class Sections {
  readonly #header: Uint8Array;
  readonly #sections: Section[] = [];

  constructor(module: Uint8Array) {
    if (String.fromCharCode(...module.subarray(0, 4)) !== '\0asm')
      throw new Error('it is not a WebAssembly module');
    this.#header = module.subarray(0, HEADER_BYTES);
    const input = new Reader(module.subarray(HEADER_BYTES));
    while (!input.isDone) this.#sections.push({ id: input.byte(), content: input.sized() });
  }

  read(id: number): Reader {
    return new Reader(this.#find(id).content);
  }

  readExports(): Export[] {
    return this.read(SECTION.export).list((item) => ({
      name: String.fromCharCode(...item.sized()),
      kind: item.byte(),
      index: item.uint(),
    }));
  }

  write(id: number, pieces: readonly Bytes[]): void {
    this.#find(id).content = join(pieces);
  }

  /** Returns the module with these function bodies and exports. */
  encode(bodies: readonly Bytes[], exports: readonly Export[]): Uint8Array<ArrayBuffer> {
    this.write(SECTION.code, [uint(bodies.length), ...bodies.flatMap(sized)]);
    this.write(SECTION.export, [
      uint(exports.length),
      ...exports.flatMap(({ name, kind, index }) => [
        ...sized(Array.from(name, (character) => character.charCodeAt(0))),
        [kind, ...uint(index)],
      ]),
    ]);
    const encoded = this.#sections.flatMap(({ id, content }) => [[id], ...sized(content)]);
    return join([this.#header, ...encoded]);
  }

  #find(id: number): Section {
    const found = this.#sections.find((one) => one.id === id);
    if (found === undefined) throw new Error('it is not a complete build of SQLite');
    return found;
  }
}

/** Returns the opcode and skips the immediates. The ranges are those of the WebAssembly 2.0 binary format. */
export function readInstruction(input: Reader): number {
  const op = input.byte();
  const isIn = (first: number, last: number): boolean => op >= first && op <= last;
  // Variables, memory size, integer constants, blocks, branches and direct calls.
  if (
    isIn(0x20, 0x24) ||
    isIn(0x3f, 0x42) ||
    isIn(0x02, 0x04) ||
    isIn(0x0c, 0x0d) ||
    op === OP.call
  )
    input.skipNumbers(1);
  // Loads and stores.
  else if (isIn(0x28, 0x3e) || op === OP.callIndirect) input.skipNumbers(2);
  else if (op === OP.brTable) input.skipNumbers(input.uint() + 1);
  else if (op === OP.f32Const) input.at += 4;
  else if (op === OP.f64Const) input.at += 8;
  else if (op === 0xfc) return readExtended(input);
  else if (op === 0xfd) skipVector(input);
  // Arithmetic, and control instructions without immediates.
  else if (!isIn(0x45, 0xc4) && !isIn(0x1a, 0x1b) && op > 0x05 && op !== OP.end && op !== 0x0f)
    throw unsupported(op);
  return op;
}

/** Saturating conversions and bulk memory instructions. */
function readExtended(input: Reader): number {
  const op = 0xfc00 + input.uint();
  if (op === OP.memoryCopy) input.skipNumbers(2);
  else if (op === OP.memoryFill) input.skipNumbers(1);
  else if (op > 0xfc07) throw unsupported(op);
  return op;
}

/** A SIMD instruction may have a memory operand, a lane, or 16 bytes. */
function skipVector(input: Reader): void {
  const op = input.uint();
  if (op <= 11 || (op >= 84 && op <= 93)) input.skipNumbers(2);
  if ((op >= 21 && op <= 34) || (op >= 84 && op <= 91)) input.at++;
  if (op === 12 || op === 13) input.at += 16;
}

function unsupported(op: number): Error {
  return new Error(`its instruction 0x${op.toString(16)} cannot be metered`);
}

export function readImportKind(input: Reader): number {
  input.sized();
  input.sized();
  const kind = input.byte();
  if (kind === KIND.table) input.byte();
  if (kind === KIND.table || kind === KIND.memory) input.skipNumbers(1 + (input.byte() & 1));
  else input.skipNumbers(kind === KIND.function ? 1 : 2);
  return kind;
}

/** Numbers are in LEB128, which a linker may pad. */
export class Reader {
  readonly #bytes: Uint8Array;
  at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  get isDone(): boolean {
    return this.at >= this.#bytes.length;
  }

  byte(): number {
    return this.#bytes[this.at++]!;
  }

  uint(): number {
    const byte = this.byte();
    return byte > 0x7f ? byte - 0x80 + 0x80 * this.uint() : byte;
  }

  skipNumbers(count: number): void {
    for (let i = 0; i < count; i++) this.uint();
  }

  sized(): Uint8Array {
    const length = this.uint();
    this.at += length;
    return this.#bytes.subarray(this.at - length, this.at);
  }

  list<T>(readItem: (input: Reader) => T): T[] {
    return Array.from({ length: this.uint() }, () => readItem(this));
  }

  rest(): Uint8Array {
    return this.#bytes.subarray(this.at);
  }
}

export function uint(value: number): number[] {
  return value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...uint(value >>> 7)];
}

function sized(content: Bytes): Bytes[] {
  return [uint(content.length), content];
}

export function join(pieces: readonly Bytes[]): Uint8Array<ArrayBuffer> {
  const joined = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    joined.set(piece, at);
    at += piece.length;
  }
  return joined;
}
