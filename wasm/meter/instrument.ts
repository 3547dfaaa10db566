/**
 * Adds a fuel counter to SQLite's WebAssembly module (decision 0052). Every loop iteration, every call of a function
 * that calls others, and every bulk copy subtracts from it, and the module traps when it is negative. Nothing else
 * changes: results, memory layout and function indexes stay the same.
 *
 * The amounts decide which writes are deferred, so they are part of feature level 4.
 *
 * It also adds the hook with which sequences choose rowids (decision 0066). The hook uses no fuel.
 */
import {
  type Bytes,
  join,
  KIND,
  OP,
  Reader,
  readImportKind,
  readInstruction,
  SECTION,
  Sections,
  TYPE,
  uint,
} from './binary.ts';

/** The export that `instrument` adds to a build in which it finds `NEW_ROWID`. */
export interface RowidExports {
  /** `pointer` is the table index of a function that takes `argument`, the cursor and the result's register. 0 removes it. */
  setRowidHook(pointer: number, argument: number): void;
}

/** The exports that `instrument` adds. */
export interface FuelExports {
  getFuel(): number;
  /** `Infinity` sets the largest amount, which is also the initial one. */
  setFuel(fuel: number): void;
  /** Subtracts like the module's own code, and so may trap. */
  useFuel(fuel: number): void;
}

/** A loop or function costs its number of instructions up to this. Longer code has branches, and runs only in part. */
const COST_MAX = 48;
/** A bulk copy or fill costs one unit for 2^this bytes. */
const BULK_SHIFT = 1;
/** These exports use no fuel, because their work depends on earlier allocations. The values are their parameter counts. */
const ALLOCATOR: ReadonlyMap<string, number> = new Map([
  ['malloc', 1],
  ['realloc', 2],
  ['free', 1],
]);

const I64_FROM_F64 = [0xfc, 0x06];
const I64_MAX = [OP.i64Const, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x00];

/**
 * The opcode `OP_NewRowid` in an official build: the code up to where it has its cursor and its register in these
 * locals, and the code with which it ends, which branches to the next opcode.
 */
interface NewRowid {
  readonly start: string;
  readonly end: string;
  readonly cursor: number;
  readonly register: number;
  readonly depth: number;
}

/** For SQLite 3.55.0 and 3.54.1. */
const NEW_ROWID: readonly NewRowid[] = [
  {
    start:
      '20 00 20 05 10 e1 07 21 0b 02 40 20 00 28 02 60 20 05 28 02 04 41 02 74 6a 28 02 00 22 09',
    end: '20 09 42 00 37 03 18 20 09 41 00 3a 00 03 20 0b 20 08 37 03 00 0c 32',
    cursor: 9,
    register: 11,
    depth: 50,
  },
  {
    start:
      '20 00 20 05 10 d6 07 21 0a 02 40 20 00 28 02 60 20 05 28 02 04 41 02 74 6a 28 02 00 22 08',
    end: '20 08 41 00 36 02 18 20 08 41 00 3a 00 03 20 0a 20 2e 37 03 00 0c 32',
    cursor: 8,
    register: 10,
    depth: 50,
  },
];

/** Only a few functions are larger, and the virtual machine is one of them. */
const LARGE_BYTES = 16_384;

/**
 * Returns the instrumented copy of a module, or the module itself if it is such a copy. Throws if the module has an
 * instruction that no build of SQLite uses.
 */
export function instrument(module: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  const sections = new Sections(module);
  /** Returns the position of the new item. */
  function append(id: number, item: Bytes): number {
    const items = sections.read(id);
    const count = items.uint();
    sections.write(id, [uint(count + 1), items.rest(), item]);
    return count;
  }

  const exports = sections.readExports();
  if (exports.some(({ name }) => name === 'useFuel')) return module;

  const imports = sections.read(SECTION.import).list(readImportKind);
  const imported = (kind: number): number => imports.filter((one) => one === kind).length;
  const addGlobal = (type: number, value: number[]): number =>
    imported(KIND.global) + append(SECTION.global, [type, 1, ...value, OP.end]);
  const types = sections.read(SECTION.function).list((item) => item.uint());
  const bodies = sections.read(SECTION.code).list((item) => item.sized());
  function addFunction(type: number, body: number[]): number {
    bodies.push(Uint8Array.from([...body, OP.end]));
    return imported(KIND.function) + append(SECTION.function, uint(type));
  }
  const addType = (signature: number[]): number =>
    append(SECTION.type, [TYPE.function, ...signature]);
  function addExport(
    name: keyof (FuelExports & RowidExports),
    signature: number[],
    code: number[],
  ): void {
    const index = addFunction(addType(signature), [0, ...code]);
    exports.push({ name, kind: KIND.function, index });
  }

  function addFuel(): void {
    const fuel = fuelCode(addGlobal(TYPE.i64, I64_MAX), addGlobal(TYPE.i32, [OP.i32Const, 0]));
    const originals = [...bodies];
    for (const [at, body] of originals.entries()) bodies[at] = instrumentBody(body, fuel);
    for (const exported of exports) {
      const parameters = ALLOCATOR.get(exported.name);
      if (parameters === undefined) continue;
      const at = exported.index - imported(KIND.function);
      bodies[at] = originals[at]!;
      exported.index = addFunction(types[at]!, unmeteredCall(exported.index, parameters, fuel));
    }
    const amount = [OP.localGet, 0, ...I64_FROM_F64];
    addExport('getFuel', [0, 1, TYPE.f64], [...fuel.get, OP.f64FromI64]);
    addExport('setFuel', [1, TYPE.f64, 0], [...amount, ...fuel.set]);
    addExport('useFuel', [1, TYPE.f64, 0], fuel.use(amount));
  }

  function addRowidHook(opcode: NewRowid): void {
    const body = bodies.find((one) => one.length > LARGE_BYTES && offsetAfter(one, opcode.end) > 0);
    const at = body === undefined ? -1 : offsetAfter(body, opcode.start);
    if (body === undefined || at < 0) return;
    const pointer = uint(addGlobal(TYPE.i32, [OP.i32Const, 0]));
    const argument = uint(addGlobal(TYPE.i32, [OP.i32Const, 0]));
    const call = rowidHookCall(
      opcode,
      pointer,
      argument,
      addType([3, TYPE.i32, TYPE.i32, TYPE.i32, 0]),
    );
    bodies[bodies.indexOf(body)] = join([body.subarray(0, at), call, body.subarray(at)]);
    const store = [OP.localGet, 0, OP.globalSet, ...pointer, OP.localGet, 1, OP.globalSet];
    addExport('setRowidHook', [2, TYPE.i32, TYPE.i32, 0], [...store, ...argument]);
  }

  addFuel();
  for (const opcode of NEW_ROWID) addRowidHook(opcode);

  return sections.encode(bodies, exports);
}

/** The offset after the first occurrence of these hexadecimal bytes, or -1. */
function offsetAfter(body: Uint8Array, hex: string): number {
  const bytes = hex.split(' ').map((digits) => Number.parseInt(digits, 16));
  for (let at = body.indexOf(bytes[0]!); at >= 0; at = body.indexOf(bytes[0]!, at + 1))
    if (bytes.every((byte, i) => body[at + i] === byte)) return at + bytes.length;
  return -1;
}

/** Calls the hook if one is set. If it leaves a rowid other than 0 in the register, the rest of the opcode is skipped. */
function rowidHookCall(
  opcode: NewRowid,
  pointer: number[],
  argument: number[],
  type: number,
): number[] {
  const { cursor, register, depth } = opcode;
  return [
    [OP.globalGet, ...pointer, OP.if, TYPE.none],
    [OP.globalGet, ...argument, OP.localGet, cursor, OP.localGet, register],
    [OP.globalGet, ...pointer, OP.callIndirect, ...uint(type), 0],
    [OP.localGet, register, OP.i64Load, 3, 0, OP.i64Const, 0, OP.i64Unequal, OP.brIf, depth + 1],
    [OP.end],
  ].flat();
}

/** The instruction sequences that access the counter. */
interface FuelCode {
  readonly get: number[];
  readonly set: number[];
  /** Subtracts the value that `amount` pushes, and traps below zero. */
  use(amount: number[]): number[];
  /** `use` of each constant up to `COST_MAX`. */
  readonly constants: number[][];
  /** Precedes a bulk instruction, whose length is on the stack. */
  readonly bulk: number[];
}

/** The parameters are indexes of globals. */
function fuelCode(counter: number, scratch: number): FuelCode {
  const get = [OP.globalGet, ...uint(counter)];
  const set = [OP.globalSet, ...uint(counter)];
  const check = [...get, OP.i64Const, 0, OP.i64Less, OP.if, TYPE.none, OP.unreachable, OP.end];
  const use = (amount: number[]): number[] => [...get, ...amount, OP.i64Subtract, ...set, ...check];
  const length = [OP.globalGet, ...uint(scratch)];
  const cost = [...length, OP.i32Const, BULK_SHIFT, OP.i32ShiftRight, OP.i64FromU32];
  return {
    get,
    set,
    use,
    constants: Array.from({ length: COST_MAX + 1 }, (_, amount) => use([OP.i64Const, amount])),
    bulk: [OP.globalSet, ...uint(scratch), ...use(cost), ...length],
  };
}

/** The body of a function that calls `callee` with unlimited fuel, and then restores the counter from a local. */
function unmeteredCall(callee: number, parameters: number, fuel: FuelCode): number[] {
  return [
    [1, 1, TYPE.i64],
    [...fuel.get, OP.localSet, parameters, ...I64_MAX, ...fuel.set],
    ...Array.from({ length: parameters }, (_, i) => [OP.localGet, i]),
    [OP.call, ...uint(callee), OP.localGet, parameters, ...fuel.set],
  ].flat();
}

/** A place where fuel is used. `instructions` excludes nested loops, and is -1 before a bulk instruction. */
interface Site {
  readonly at: number;
  instructions: number;
}

function instrumentBody(body: Uint8Array, fuel: FuelCode): Uint8Array {
  const input = new Reader(body);
  input.list((locals) => locals.skipNumbers(2));
  let current: Site = { at: input.at, instructions: 0 };
  const sites = [current];
  const enclosing = [current];
  let hasCalls = false;
  while (!input.isDone) {
    const { at } = input;
    const op = readInstruction(input);
    current.instructions++;
    if (op === OP.block || op === OP.if) enclosing.push(current);
    else if (op === OP.end) current = enclosing.pop()!;
    else if (op === OP.call || op === OP.callIndirect) hasCalls = true;
    else if (op === OP.memoryCopy || op === OP.memoryFill) sites.push({ at, instructions: -1 });
    else if (op === OP.loop) {
      enclosing.push(current);
      current = { at: input.at, instructions: 0 };
      sites.push(current);
    }
  }
  const pieces: Bytes[] = [];
  let copied = 0;
  // A function without calls cannot recurse, so its loops bound its time.
  for (const { at, instructions } of hasCalls ? sites : sites.slice(1)) {
    const code = instructions < 0 ? fuel.bulk : fuel.constants[Math.min(instructions, COST_MAX)]!;
    pieces.push(body.subarray(copied, at), code);
    copied = at;
  }
  return join([...pieces, body.subarray(copied)]);
}
