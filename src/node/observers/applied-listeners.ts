/** How often listeners of `onApplied` are called at most: once for all writes that came within a moment. */
import type { Timers } from '../../platform/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { AppliedChange } from '../contract.ts';
import type { Watchers } from '../watchers.ts';

/** Changes are gathered for so long, milliseconds. */
const GATHER_MS = 10;

/** What the listeners hear of. */
export interface AppliedHost {
  readonly platform: { readonly timers: Timers };
  readonly logger: Logger;
}

/** See the file's comment. */
export class AppliedListeners {
  readonly #host: AppliedHost;
  readonly #watchers: Watchers;
  readonly #machine: () => StateMachine;
  /** For each listener what tells it that of which it has not heard yet. */
  readonly #all = new Set<() => void>();
  #isDue = false;
  /** Ends the watching, which only listeners are worth. */
  #unwatch = (): void => {};

  /** `machine` gives the state of now: another one when a snapshot took the place of everything. */
  constructor(host: AppliedHost, watchers: Watchers, machine: () => StateMachine) {
    this.#host = host;
    this.#watchers = watchers;
    this.#machine = machine;
  }

  /** Adds one that has seen everything so far; returns a function that withdraws it. */
  add(run: (change: AppliedChange) => unknown, names: readonly string[] | null): () => void {
    let known = this.#machine();
    let since = known.applied.index;
    const tell = (): void => {
      const machine = this.#machine();
      const { index } = machine.applied;
      const changed = names?.filter((name) => machine.tableChangedAt(name) > since);
      const tables = machine === known ? (changed ?? []) : null;
      const isNews = tables === null || (index > since && changed?.length !== 0);
      known = machine;
      since = index;
      if (isNews) void this.#call(run, { index, tables });
    };
    if (this.#all.size === 0) this.#unwatch = this.#watchers.watch(() => this.#changed());
    this.#all.add(tell);
    return () => {
      this.#all.delete(tell);
      if (this.#all.size === 0) this.#unwatch();
    };
  }

  /** Nobody is told any more. */
  close(): void {
    this.#all.clear();
    this.#unwatch();
  }

  #changed(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#host.platform.timers.after(GATHER_MS, () => {
      this.#isDue = false;
      for (const tell of this.#all) tell();
    });
  }

  /** What a listener does wrong is its own affair, also when it does so later. */
  async #call(run: (change: AppliedChange) => unknown, change: AppliedChange): Promise<void> {
    try {
      await run(change);
    } catch (error) {
      this.#host.logger.error('onApplied listener failed', { reason: String(error) });
    }
  }
}
