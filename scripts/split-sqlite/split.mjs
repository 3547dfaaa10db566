/**
 * Splits SQLite's module in two: the hot one has what ordinary SQL calls, the cold one the rest, which comes later. Every
 * function is in one of them as SQLite's project compiled it, byte for byte. In the other one a few instructions stand in
 * its place, which call it through the table that both share; all numbers of functions stay as they were.
 *
 * While the cold module is not there its entries in the table are null. Who calls one of them first calls the table's last
 * entry, where the host has put a function that links the cold module (`wasm/sqlite/split.ts`).
 */
import { createHash } from 'node:crypto';
import {
  bodiesOf,
  extended,
  listOf,
  named,
  Reader,
  readSections,
  SECTION,
  signed,
  sized,
  unsigned,
  writeSections,
} from './binary.mjs';

const I32 = 0x7f;
const FUNCREF = 0x70;
const KIND = { function: 0, table: 1, global: 3 };
const OP = {
  unreachable: 0x00,
  if: 0x04,
  end: 0x0b,
  call: 0x10,
  callIndirect: 0x11,
  localGet: 0x20,
  tableGet: 0x25,
  i32Const: 0x41,
  refIsNull: 0xd1,
};
const NO_LOCALS = 0;
const NO_RESULT = 0x40;

/**
 * `file` is `sqlite3.wasm`; `isHot` says which of its own functions, counted from 0, the first module gets, and `isAsked` which
 * exports it has. Both modules name the file and the split that they come from.
 */
export function splitModule(file, isHot, isAsked) {
  const source = readSource(file, isAsked);
  const all = source.bodies.map((_, index) => index);
  const hot = all.filter((index) => isHot(index));
  const cold = all.filter((index) => !isHot(index));
  const slots = new Map();
  const enter = (index) => slots.set(index, source.tableLength + slots.size);
  const byCold = calledBy(source, cold);
  const byHot = new Set([...calledBy(source, hot), ...seenFromOutside(source)]);
  hot.filter((index) => byCold.has(index)).forEach(enter);
  cold.filter((index) => byHot.has(index)).forEach(enter);
  const plan = { hot, cold, slots, linker: source.tableLength + slots.size };
  const hash = (content) => createHash('sha256').update(content).digest();
  const label = Buffer.concat([named('split'), hash(file), hash([...slots.keys()].join())]);
  return { hot: hotModule(source, plan, label), cold: coldModule(source, plan, label) };
}

function readSource(file, isAsked) {
  const sections = readSections(file);
  sections.set(SECTION.export, exportsOf(sections.get(SECTION.export), isAsked));
  const reader = (id) => new Reader(sections.get(id));
  const types = reader(SECTION.type);
  const functions = reader(SECTION.function);
  const table = reader(SECTION.table);
  table.bytes(3); // one table, of functions, without an upper bound
  const imports = WebAssembly.Module.imports(new WebAssembly.Module(file));
  return {
    sections,
    bodies: bodiesOf(sections),
    /** Each as its parameters and results. */
    types: types.list(() => {
      types.byte();
      return [types.bytes(), types.bytes()];
    }),
    /** By function, the number of its type. */
    typeOf: functions.list(() => functions.number()),
    tableLength: table.number(),
    /** Imported functions have the first numbers. */
    imported: imports.filter(({ kind }) => kind === 'function').length,
  };
}

/** The exports whose names are asked for. */
function exportsOf(section, isAsked) {
  const reader = new Reader(section);
  const items = reader.list(() => {
    const from = reader.at;
    const name = Buffer.from(reader.bytes()).toString();
    reader.byte();
    reader.number();
    return { name, bytes: section.subarray(from, reader.at) };
  });
  return listOf(items.filter(({ name }) => isAsked(name)).map(({ bytes }) => bytes));
}

/** The functions that some call, and a few more: whatever looks like a call is taken for one. */
function calledBy({ bodies, imported }, callers) {
  const called = new Set();
  for (const index of callers) {
    const body = bodies[index];
    for (let at = body.indexOf(OP.call); at >= 0; at = body.indexOf(OP.call, at + 1)) {
      const reader = new Reader(body);
      reader.at = at + 1;
      called.add(reader.number() - imported);
    }
  }
  return called;
}

/** The functions that are exported or have an entry in the table. */
function seenFromOutside({ sections, imported }) {
  const exported = new Reader(sections.get(SECTION.export));
  const exports = exported.list(() => {
    exported.bytes();
    const isFunction = exported.byte() === KIND.function;
    const index = exported.number();
    return isFunction ? index : 0;
  });
  const entered = new Reader(sections.get(SECTION.element));
  const entries = entered.list(() => {
    entered.bytes(2); // flags of an active segment, and the constant that says where it begins
    entered.number();
    entered.byte();
    return entered.list(() => entered.number());
  });
  return [...exports, ...entries.flat()].map((index) => index - imported);
}

/** SQLite's own module with calls in the place of cold functions, and one more function: the gate to them. */
function hotModule(source, plan, label) {
  const { sections, bodies, typeOf, imported } = source;
  const gate = [OP.call, ...unsigned(imported + bodies.length)];
  const parts = [...bodies, gateBody(source, plan)];
  for (const index of plan.cold) parts[index] = callBody(source, plan, index, gate);
  const functions = [...typeOf, typeLike(source, [I32], [I32])];
  // What nobody here calls may have any type: one for all compresses best.
  for (const index of plan.cold) if (!plan.slots.has(index)) functions[index] = 0;
  const stack = [...named('stack_pointer'), KIND.global, 0];
  const hot = elements(source, plan, plan.hot);
  return writeSections([
    // Without a count of segments a module is invalid whose code names one.
    ...[...sections].filter(([id]) => id !== SECTION.dataCount),
    [SECTION.function, listOf(functions.map(unsigned))],
    [SECTION.table, listOf([[FUNCREF, 0, ...unsigned(plan.linker + 1)]])],
    [SECTION.export, extended(sections.get(SECTION.export), stack)],
    [SECTION.element, extended(sections.get(SECTION.element), hot)],
    [SECTION.code, listOf(parts.map(sized))],
    [SECTION.data, oneSegment(sections.get(SECTION.data))],
    [SECTION.custom, label],
  ]);
}

/** The same memory from one segment: the zeros between hundreds of them compress better than their addresses. */
function oneSegment(section) {
  const reader = new Reader(section);
  const segments = reader.list(() => {
    reader.bytes(2); // flags of an active segment, and the constant that says where it begins
    const address = reader.number();
    reader.byte();
    return { address, bytes: reader.bytes() };
  });
  const [{ address: start }, last] = [segments[0], segments.at(-1)];
  const memory = Buffer.alloc(last.address + last.bytes.length - start);
  for (const { address, bytes } of segments) memory.set(bytes, address - start);
  return listOf([
    Buffer.concat([Buffer.from([0, OP.i32Const, ...signed(start), OP.end]), sized(memory)]),
  ]);
}

/** The cold functions, with memory, table and stack of the hot module, and calls in the place of its functions. */
function coldModule(source, plan, label) {
  const { sections, bodies } = source;
  const parts = [...bodies];
  for (const index of plan.hot) parts[index] = callBody(source, plan, index, []);
  const table = [...named('split'), ...named('table'), KIND.table, FUNCREF, 0, 0];
  const stack = [...named('split'), ...named('stack_pointer'), KIND.global, I32, 1];
  return writeSections([
    [SECTION.type, sections.get(SECTION.type)],
    [SECTION.import, extended(sections.get(SECTION.import), table, stack)],
    [SECTION.function, sections.get(SECTION.function)],
    [SECTION.element, listOf([elements(source, plan, plan.cold)])],
    [SECTION.code, listOf(parts.map(sized))],
    [SECTION.custom, label],
  ]);
}

/** Puts those of `functions` into the table that have an entry there: they stand side by side. */
function elements({ imported }, { slots }, functions) {
  const entered = functions.filter((index) => slots.has(index));
  const offset = [OP.i32Const, ...signed(slots.get(entered[0])), OP.end];
  return [0, ...offset, ...listOf(entered.map((index) => unsigned(imported + index)))];
}

/** Calls a function of the other module; `gate` takes the number of its entry, and gives it back. */
function callBody({ types, typeOf }, { slots }, index, gate) {
  if (!slots.has(index)) return [NO_LOCALS, OP.unreachable, OP.end];
  const [parameters] = types[typeOf[index]];
  const passed = [...parameters].flatMap((_, at) => [OP.localGet, ...unsigned(at)]);
  const entry = [OP.i32Const, ...signed(slots.get(index)), ...gate];
  const call = [OP.callIndirect, ...unsigned(typeOf[index]), 0];
  return [NO_LOCALS, ...passed, ...entry, ...call, OP.end];
}

/** Gives back the number of an entry; has the cold module linked before when there is nothing in it yet. */
function gateBody(source, { linker }) {
  const isMissing = [OP.localGet, 0, OP.tableGet, 0, OP.refIsNull];
  const type = unsigned(typeLike(source, [], []));
  const link = [OP.i32Const, ...signed(linker), OP.callIndirect, ...type, 0];
  return [NO_LOCALS, ...isMissing, OP.if, NO_RESULT, ...link, OP.end, OP.localGet, 0, OP.end];
}

/** The number of a type by its parameters and results. */
function typeLike({ types }, ...wanted) {
  const isLike = (type) => type.every((values, side) => `${[...values]}` === `${wanted[side]}`);
  return types.findIndex(isLike);
}
