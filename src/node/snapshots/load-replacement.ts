/** Loads the state of a snapshot while the state that it replaces keeps serving. */

import type { PageBacking } from '../../../wasm/page-store.ts';
import type { ClusterMachine } from '../../state-machine/contract.ts';
import { runToCompletion, type Sliced } from '../../state-machine/time-slicing.ts';
import type { CheckpointContent } from '../../storage/contract.ts';
import { loadMachine, type OpenMachineOptions, openMachine } from '../open-machine.ts';

/** The state machine that is being replaced. */
export interface Predecessor {
  /** Called once, unless the load fails first. The load does not yield afterwards. */
  close(): void;
  /** Throws to abandon the load. */
  check(): void;
}

/**
 * Two state machines cannot share the scratch file, and memory may not hold all pages of both. The load therefore yields only
 * while it reads the snapshot's pages in place.
 */
export function* loadReplacement(
  options: OpenMachineOptions,
  snapshot: CheckpointContent,
  old: Predecessor,
): Sliced<ClusterMachine> {
  const { storage, limits } = options;
  if (limits.pageCacheBytes === 0 || storage.openPages === undefined) {
    old.close();
    return openMachine(options, snapshot, true);
  }

  const scratch = new InheritedScratch(storage.openPages, old);
  const openPages = (): PageBacking => scratch;
  const loading = loadMachine({ ...options, storage: { ...storage, openPages } }, snapshot, true);
  let step = loading.next();
  while (!step.done && !scratch.isOpen) {
    yield;
    try {
      old.check();
    } catch (error) {
      loading.throw(error);
    }
    step = loading.next();
  }
  const machine = step.done ? step.value : runToCompletion(loading);
  scratch.open();
  return machine;
}

/** A scratch file that is opened on first use, after its previous owner is closed. */
class InheritedScratch implements PageBacking {
  readonly #open: () => PageBacking;
  /** Null once it is closed, so that its memory is freed. */
  #owner: Predecessor | null;
  #backing: PageBacking | undefined;

  constructor(open: () => PageBacking, owner: Predecessor) {
    this.#open = open;
    this.#owner = owner;
  }

  get isOpen(): boolean {
    return this.#owner === null;
  }

  open(): PageBacking {
    this.#owner?.close();
    this.#owner = null;
    this.#backing ??= this.#open();
    return this.#backing;
  }

  read(place: number, out: Uint8Array): void {
    this.open().read(place, out);
  }

  write(places: Int32Array, pages: readonly Uint8Array[], count: number): void {
    this.open().write(places, pages, count);
  }

  truncate(places: number): void {
    this.#backing?.truncate(places);
  }

  close(): void {
    this.#backing?.close();
  }
}
