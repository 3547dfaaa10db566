/**
 * Starts the vector kernels on a memory of their own, and lays it out. All engine instances of a
 * thread share it, because calls are synchronous and leave no state.
 */
import { fromBase64 } from '@exodus/bytes/base64.js';
import type { Instance } from '../sqlite/instance.ts';
import { KERNELS_MODULE } from './kernels-module.ts';
import { type Kernels, scalarKernels } from './scalar-kernels.ts';

/** In WebAssembly pages of 64 KiB. */
const MEMORY_PAGES = 11;

/** Byte addresses. Each area fits the largest vector. */
export const AT = {
  a: 0,
  b: 262_144,
  query: 524_288,
  code: 561_152,
  sums: 573_440,
  hits: 577_536,
  /** One page for each level of a B-tree. */
  pages: 610_304,
} as const;

/** The kernels with views of their memory, which never grows. */
export interface Workspace {
  readonly kernels: Kernels;
  readonly u8: Uint8Array;
  readonly i32: Int32Array;
  readonly f32: Float32Array;
  readonly f64: Float64Array;
  readonly view: DataView;
}

let compiled: WebAssembly.Module | null | undefined;
let shared: Workspace | undefined;
/** By SQLite's exports, which a closed instance drops, so that its memory is not retained. */
const linkedKernels = new WeakMap<object, Kernels | null>();

/**
 * Returns null on a runtime that lacks SIMD or forbids compiling. workerd allows compiling only
 * while a Worker starts, so its loader calls this then.
 */
export function compileKernels(): WebAssembly.Module | null {
  if (compiled !== undefined) return compiled;
  try {
    compiled = new WebAssembly.Module(fromBase64(KERNELS_MODULE));
  } catch {
    compiled = null;
  }
  return compiled;
}

/** The kernels on the memory of an instance, or null without SIMD. */
export function kernelsOn(instance: Instance): Kernels | null {
  let kernels = linkedKernels.get(instance.x);
  if (kernels === undefined) {
    const module = compileKernels();
    kernels = module && (instance.link(module) as unknown as Kernels);
    linkedKernels.set(instance.x, kernels);
  }
  return kernels;
}

export function workspace(): Workspace {
  return (shared ??= createWorkspace(compileKernels()));
}

/** Without a module, it uses the scalar kernels. */
export function createWorkspace(module: WebAssembly.Module | null): Workspace {
  const memory = new WebAssembly.Memory({ initial: MEMORY_PAGES, maximum: MEMORY_PAGES });
  const { buffer } = memory;
  const exports = module && new WebAssembly.Instance(module, { sqlite: { memory } }).exports;
  return {
    kernels: (exports as Kernels | null) ?? scalarKernels(buffer),
    u8: new Uint8Array(buffer),
    i32: new Int32Array(buffer),
    f32: new Float32Array(buffer),
    f64: new Float64Array(buffer),
    view: new DataView(buffer),
  };
}
