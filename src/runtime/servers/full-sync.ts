/**
 * Syncs that reach the storage medium. On macOS, `fsync` leaves the data in the drive's cache, and only
 * `fcntl(fd, F_FULLFSYNC)` flushes that. Node.js and Deno make that call themselves. On Bun, it is made through FFI.
 */
import { fdatasyncSync, fsyncSync } from 'node:fs';

/** The C interface of a platform's full sync. */
export interface FullSyncCall {
  readonly library: string;
  /** The command of `fcntl`. */
  readonly command: number;
  /** The function that returns the address of this thread's `errno`. */
  readonly errno: string;
  /** The values of `errno` that mean lost writes. A later sync could succeed although they stay lost. */
  readonly failures: { readonly [errno: number]: string };
}

interface Ffi {
  dlopen(
    library: string,
    functions: object,
  ): { readonly symbols: { readonly [name: string]: (...args: number[]) => number } };
  readonly read: { i32(address: number, offset: number): number };
}

const MACOS: FullSyncCall = {
  library: '/usr/lib/libSystem.B.dylib',
  command: 51,
  errno: '__error',
  failures: { 5: 'EIO', 6: 'ENXIO', 28: 'ENOSPC', 69: 'EDQUOT' },
};

/** Null where the runtime's own syncs suffice. */
export const FULL_SYNC: FullSyncCall | null =
  process.platform === 'darwin' && 'Bun' in globalThis ? MACOS : null;

/**
 * Returns the full sync for this thread, or null if FFI is unavailable. Other threads run the source text of this
 * function, so it must not refer to anything outside it.
 */
export function loadFullSync(call: FullSyncCall): ((fd: number) => void) | null {
  const EINTR = 4;
  try {
    const { dlopen, read } = process.getBuiltinModule('bun:ffi') as unknown as Ffi;
    const { symbols } = dlopen(call.library, {
      // On ARM64, variadic arguments are passed on the stack, which FFI cannot do. This command has none.
      fcntl: { args: ['i32', 'i32'], returns: 'i32' },
      [call.errno]: { args: [], returns: 'ptr' },
    });
    const errnoAt = symbols[call.errno]!();
    return (fd) => {
      for (let errno = EINTR; errno === EINTR;) {
        if (symbols['fcntl']!(fd, call.command) !== -1) return;
        errno = read.i32(errnoAt, 0);
        const code = call.failures[errno];
        if (code) throw Object.assign(new Error(`${code}: F_FULLFSYNC failed`), { code });
      }
      // The file system refuses it, as network file systems can.
      process.getBuiltinModule('node:fs').fsyncSync(fd);
    };
  } catch {
    return null;
  }
}

let fullSync: ReturnType<typeof loadFullSync> | undefined;

/** Makes a file or directory durable. With `data`, its times may be left out. */
export function syncFile(fd: number, what: 'all' | 'data' = 'all'): void {
  if (fullSync === undefined) fullSync = FULL_SYNC && loadFullSync(FULL_SYNC);
  if (fullSync !== null) fullSync(fd);
  else if (what === 'data') fdatasyncSync(fd);
  else fsyncSync(fd);
}
