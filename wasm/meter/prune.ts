/**
 * Removes the functions that Quorlite never calls from the `sqlite3.wasm` that the package ships (decision 0020). Only
 * the build uses it. Function indexes, the table, the data and all reachable code stay the same.
 */
import { KIND, OP, Reader, readImportKind, readInstruction, SECTION, Sections } from './binary.ts';

/** The helpers of SQLite's own JavaScript API, and the session extension. */
const OPTIONAL_EXPORTS = /^sqlite3(__wasm|session|changeset|changegroup)_/;
const USED_EXPORTS: ReadonlySet<string> = new Set([
  'sqlite3__wasm_config_i',
  'sqlite3__wasm_db_config_ip',
  'sqlite3__wasm_vtab_config',
  'sqlite3changeset_apply',
  'sqlite3session_attach',
  'sqlite3session_changeset',
  'sqlite3session_create',
  'sqlite3session_delete',
  'sqlite3session_patchset',
]);

/** It has no locals, and is valid for every signature. */
const EMPTY_BODY = [0, OP.unreachable, OP.end];

function isUsedAnywhere(name: string): boolean {
  return !OPTIONAL_EXPORTS.test(name) || USED_EXPORTS.has(name);
}

/** `isUsed` selects the exports that remain. `unusedPointers` are function pointers that are never called; the first is 1. */
export function prune(
  module: Uint8Array,
  isUsed: (name: string) => boolean = isUsedAnywhere,
  unusedPointers: readonly number[] = [],
): Uint8Array<ArrayBuffer> {
  const sections = new Sections(module);
  const imports = sections.read(SECTION.import).list(readImportKind);
  const imported = imports.filter((kind) => kind === KIND.function).length;
  const bodies = sections.read(SECTION.code).list((item) => item.sized());
  const exports = sections.readExports().filter(({ name }) => isUsed(name));
  const table = sections.read(SECTION.element).list(readTableSegment).flat();
  const reachable = new Set([
    sections.read(SECTION.start).uint(),
    ...table.filter((_, at) => !unusedPointers.includes(at + 1)),
    ...exports.filter(({ kind }) => kind === KIND.function).map(({ index }) => index),
  ]);
  for (const index of reachable) {
    if (index < imported) continue;
    for (const callee of calleesOf(bodies[index - imported]!)) reachable.add(callee);
  }
  const kept = bodies.map((body, at) => (reachable.has(imported + at) ? body : EMPTY_BODY));
  return sections.encode(kept, exports);
}

/** Returns the functions that indirect calls can reach. */
function readTableSegment(input: Reader): number[] {
  const isPlain =
    input.uint() === 0 && readInstruction(input) === OP.i32Const && input.byte() === OP.end;
  if (!isPlain) throw new Error('a table segment is not a list of functions at a constant offset');
  return input.list((item) => item.uint());
}

/** `readInstruction` throws for the other instructions that name a function: `ref.func` and `return_call`. */
function calleesOf(body: Uint8Array): number[] {
  const input = new Reader(body);
  input.list((locals) => locals.skipNumbers(2));
  const callees: number[] = [];
  while (!input.isDone) {
    const { at } = input;
    if (readInstruction(input) === OP.call) callees.push(new Reader(body.subarray(at + 1)).uint());
  }
  return callees;
}
