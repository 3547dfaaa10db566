/**
 * Disk fault injection for tests and simulations. Wraps a folder and consults a plan before each
 * operation. It has no randomness of its own.
 */
import {
  FileError,
  type FileErrorKind,
  type FileFolder,
  type FileHandle,
} from '../platform/files.ts';

export type FileOperationKind =
  'open' | 'read' | 'write' | 'truncate' | 'sync' | 'rename' | 'remove' | 'syncFolder';

export interface FileOperation {
  readonly kind: FileOperationKind;
  /** The file, or the old name of a rename; '' for the folder. */
  readonly file: string;
  /** Offset of a read, write or truncate; otherwise 0. */
  readonly position: number;
  /** Bytes of a read or write; else 0. */
  readonly length: number;
  /** Number of earlier operations on this folder. */
  readonly number: number;
}

/**
 * - `error`: the operation fails without any effect.
 * - `short`: a read or write transfers only `bytes`.
 * - `flip`: one bit of the data is inverted, counted from the start of the operation.
 * - `hang`: an asynchronous sync never completes.
 * - `crash`: this and all later operations throw `SimulatedCrash`.
 */
export type Fault =
  | { readonly type: 'error'; readonly kind: FileErrorKind }
  | { readonly type: 'short'; readonly bytes: number }
  | { readonly type: 'flip'; readonly bit: number }
  | { readonly type: 'hang' }
  | { readonly type: 'crash' };

/** Returns the fault for an operation, or null for none. */
export type FaultPlan = (operation: FileOperation) => Fault | null;

export class SimulatedCrash extends Error {
  override readonly name = 'SimulatedCrash';
}

export function createFaultyFolder(inner: FileFolder, plan: FaultPlan): FileFolder {
  const faults = new Faults(plan);
  return {
    label: inner.label,
    open(name, options) {
      faults.check('open', name);
      return faultyHandle(inner.open(name, options), name, faults);
    },
    list: () => inner.list(),
    exists: (name) => inner.exists(name),
    rename(from, to) {
      faults.check('rename', from);
      inner.rename(from, to);
    },
    remove(name) {
      faults.check('remove', name);
      inner.remove(name);
    },
    syncFolder() {
      faults.check('syncFolder', '');
      inner.syncFolder();
    },
    lock: () => inner.lock(),
    unlock: () => inner.unlock(),
  };
}

class Faults {
  readonly #plan: FaultPlan;
  #number = 0;
  #dead = false;

  constructor(plan: FaultPlan) {
    this.#plan = plan;
  }

  /** Throws for an error or crash. Returns any other fault, for the caller to apply. */
  check(
    kind: FileOperationKind,
    file: string,
    position = 0,
    length = 0,
  ): Exclude<Fault, { type: 'error' | 'crash' }> | null {
    if (this.#dead) throw new SimulatedCrash('the process is dead');
    const fault = this.#plan({ kind, file, position, length, number: this.#number++ });
    if (fault === null) return null;
    if (fault.type === 'error') {
      throw new FileError(fault.kind, `${kind} of ${file || 'the folder'} failed (${fault.kind})`);
    }
    if (fault.type === 'crash') {
      this.#dead = true;
      throw new SimulatedCrash(`died at ${kind} of ${file}`);
    }
    return fault;
  }
}

function faultyHandle(inner: FileHandle, name: string, faults: Faults): FileHandle {
  return {
    size: () => inner.size(),
    read(out, position) {
      const fault = faults.check('read', name, position, out.length);
      if (fault?.type === 'short') {
        return inner.read(out.subarray(0, Math.max(1, fault.bytes)), position);
      }
      const count = inner.read(out, position);
      if (fault?.type === 'flip') flip(out.subarray(0, count), fault.bit);
      return count;
    },
    write(bytes, position) {
      const fault = faults.check('write', name, position, bytes.length);
      if (fault?.type === 'short') {
        return fault.bytes === 0 ? 0 : inner.write(bytes.subarray(0, fault.bytes), position);
      }
      if (fault?.type === 'flip') {
        const changed = bytes.slice();
        flip(changed, fault.bit);
        return inner.write(changed, position);
      }
      return inner.write(bytes, position);
    },
    truncate(size) {
      faults.check('truncate', name, size);
      inner.truncate(size);
    },
    sync() {
      faults.check('sync', name);
      inner.sync();
    },
    syncAsync(done) {
      let failure: FileError | null = null;
      try {
        if (faults.check('sync', name)?.type === 'hang') return;
      } catch (error) {
        if (!(error instanceof FileError)) throw error;
        failure = error;
      }
      inner.syncAsync((error) => done(failure ?? error));
    },
    close: () => inner.close(),
  };
}

function flip(bytes: Uint8Array, bit: number): void {
  const at = Math.floor(bit / 8);
  if (at < bytes.length) bytes[at] = bytes[at]! ^ (1 << (bit % 8));
}
