/**
 * The listeners of `onApplied`. Each is called once for all entries applied within a short
 * interval.
 */
import type { Timers } from '../../platform/contract.ts';
import type { Logger } from '../../platform/logger.ts';
import type { ReadableState } from '../../state-machine/contract.ts';
import type { AppliedChange } from '../contract.ts';
import type { Watchers } from '../watchers.ts';

const GATHER_MS = 10;

export interface AppliedListenersOptions {
  readonly platform: { readonly timers: Timers };
  readonly logger: Logger;
}

export class AppliedListeners {
  readonly #options: AppliedListenersOptions;
  readonly #watchers: Watchers;
  readonly #machine: () => ReadableState;
  /** One function per listener, which reports the changes since its last call. */
  readonly #all = new Set<() => void>();
  #isDue = false;
  /** The node is watched only while there are listeners. */
  #unwatch = (): void => {};

  /** `machine` returns the current state machine, which a snapshot replaces. */
  constructor(options: AppliedListenersOptions, watchers: Watchers, machine: () => ReadableState) {
    this.#options = options;
    this.#watchers = watchers;
    this.#machine = machine;
  }

  /** Adds a listener for future changes. Returns a function that removes it. */
  add(run: (change: AppliedChange) => unknown, names: readonly string[] | null): () => void {
    let known = this.#machine();
    let since = known.applied.index;
    const notify = (): void => {
      const machine = this.#machine();
      const { index } = machine.applied;
      const changed = names?.filter((name) => machine.tableChangedAt(name) > since);
      const tables = machine === known ? (changed ?? []) : null;
      const hasChanged = tables === null || (index > since && changed?.length !== 0);
      known = machine;
      since = index;
      if (hasChanged) void this.#call(run, { index, tables });
    };
    if (this.#all.size === 0) this.#unwatch = this.#watchers.watch(() => this.#changed());
    this.#all.add(notify);
    return () => {
      this.#all.delete(notify);
      if (this.#all.size === 0) this.#unwatch();
    };
  }

  close(): void {
    this.#all.clear();
    this.#unwatch();
  }

  #changed(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#options.platform.timers.after(GATHER_MS, () => {
      this.#isDue = false;
      for (const notify of this.#all) notify();
    });
  }

  /** Errors of a listener, including asynchronous ones, are only logged. */
  async #call(run: (change: AppliedChange) => unknown, change: AppliedChange): Promise<void> {
    try {
      await run(change);
    } catch (error) {
      this.#options.logger.error('onApplied listener failed', { reason: String(error) });
    }
  }
}
