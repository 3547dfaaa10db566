/**
 * The data directory lock for Bun on Windows, whose `open` lacks Node's exclusive flag. It opens an
 * unshared handle through FFI, which is released when the process exits.
 */
import { toNamespacedPath } from 'node:path';

/** Signatures for `bun:ffi`. */
export const KERNEL_FUNCTIONS = {
  CreateFileW: { args: ['ptr', 'u32', 'u32', 'ptr', 'u32', 'u32', 'ptr'], returns: 'i64' },
  CloseHandle: { args: ['i64'], returns: 'i32' },
} as const;

export interface Kernel {
  CreateFileW(
    path: Uint8Array,
    access: number,
    share: number,
    security: null,
    disposition: number,
    flags: number,
    template: null,
  ): bigint;
  CloseHandle(handle: bigint): number;
}

/**
 * `FILE_GENERIC_READ | FILE_GENERIC_WRITE`. Values from 2^31 up, such as `GENERIC_READ`, are not
 * passed correctly.
 */
const READ_AND_WRITE = 0x12019f;
const NO_SHARING = 0;
const OPEN_ALWAYS = 4;
const FILE_ATTRIBUTE_NORMAL = 0x80;
const INVALID_HANDLE = -1n;

/** Returns null if FFI is unavailable. */
export function loadKernel(): Kernel | null {
  try {
    const { dlopen } = process.getBuiltinModule('bun:ffi') as unknown as {
      dlopen(library: string, functions: object): { readonly symbols: Kernel };
    };
    return dlopen('kernel32.dll', KERNEL_FUNCTIONS).symbols;
  } catch {
    return null;
  }
}

/** Opens or creates the file exclusively. Returns a function that closes it, or null on failure. */
export function openExclusive(path: string, kernel: Kernel): (() => void) | null {
  const handle = kernel.CreateFileW(
    Buffer.from(`${toNamespacedPath(path)}\0`, 'utf16le'),
    READ_AND_WRITE,
    NO_SHARING,
    null,
    OPEN_ALWAYS,
    FILE_ATTRIBUTE_NORMAL,
    null,
  );
  return handle === INVALID_HANDLE ? null : () => void kernel.CloseHandle(handle);
}
