/**
 * Starts the vector kernels, and lays out their memory. All engine instances of a thread share
 * them, because calls are synchronous and leave no state.
 */
import { KERNELS_MODULE } from './kernels-module.ts';
import { type Kernels, scalarKernels } from './scalar-kernels.ts';

const MEMORY_BYTES = 786_432;

/** Byte addresses. Each area fits the largest vector. */
export const AT = {
  a: 65_536,
  b: 327_680,
  query: 589_824,
  code: 626_688,
  sums: 638_976,
  hits: 643_072,
  /** One page for each level of a B-tree. */
  pages: 675_840,
} as const;

/** The kernels with views of their memory, which never grows. */
export interface Workspace {
  readonly kernels: Kernels;
  readonly u8: Uint8Array;
  readonly f32: Float32Array;
  readonly f64: Float64Array;
  readonly view: DataView;
}

let compiled: WebAssembly.Module | null | undefined;
let shared: Workspace | undefined;

/**
 * Returns null on a runtime that lacks SIMD or forbids compiling. workerd allows compiling only
 * while a Worker starts, so its loader calls this then.
 */
export function compileKernels(): WebAssembly.Module | null {
  if (compiled !== undefined) return compiled;
  try {
    const bytes = Uint8Array.from(atob(KERNELS_MODULE), (letter) => letter.charCodeAt(0));
    compiled = new WebAssembly.Module(bytes);
  } catch {
    compiled = null;
  }
  return compiled;
}

export function workspace(): Workspace {
  return (shared ??= createWorkspace(compileKernels()));
}

/** Without a module, it uses the scalar kernels. */
export function createWorkspace(module: WebAssembly.Module | null): Workspace {
  const exports = module && new WebAssembly.Instance(module).exports;
  const memory = exports?.['memory'] as WebAssembly.Memory | undefined;
  const buffer = memory?.buffer ?? new ArrayBuffer(MEMORY_BYTES);
  return {
    kernels: (exports as Kernels | null) ?? scalarKernels(buffer),
    u8: new Uint8Array(buffer),
    f32: new Float32Array(buffer),
    f64: new Float64Array(buffer),
    view: new DataView(buffer),
  };
}
