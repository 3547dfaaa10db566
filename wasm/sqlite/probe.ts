/**
 * Probes a SQLite build for its version and memory addresses. That takes tens of milliseconds, more
 * than the rest of a start, so the results for this release's build are recorded in `places.ts`.
 */
import type { WrappedFunction } from './charged-functions.ts';
import { type CounterOffsets, findCounters } from './find-counters.ts';
import { findRowidFunction, findWrapped } from './find-definitions.ts';
import type { RowidFunction } from './functions.ts';
import type { Instance } from './instance.ts';

export interface Probed {
  readonly version: string;
  readonly counters: CounterOffsets;
  /** SQLite's functions that are charged to the budget. */
  readonly wrapped: readonly WrappedFunction[];
  readonly rowid: RowidFunction;
}

/** The recorded probe results of a build. */
export interface KnownModule {
  /** SHA-256, lower-case hex. */
  readonly hash: string;
  readonly probed: Probed;
}

/** `instance` must be fresh, and is unusable afterwards. */
export function probe(instance: Instance): Probed {
  return {
    version: instance.text(instance.x.sqlite3_libversion()) ?? '',
    counters: findCounters(instance),
    wrapped: findWrapped(instance),
    rowid: findRowidFunction(instance),
  };
}
