/**
 * What an engine has to find out about its compiled modules once: version, places in memory. It takes tens of milliseconds of
 * processor time, more than a whole start otherwise needs, and depends on the file alone: for this release's it is known.
 */
import type { WrappedFunction } from './charged.ts';
import { type CounterOffsets, findCounters } from './find-counters.ts';
import { findRowidFunction, findWrapped } from './find-definitions.ts';
import type { Instance } from './instance.ts';
import type { RowidFunction } from './rowid.ts';

/** What `probe` found. */
export interface Probed {
  readonly version: string;
  readonly counters: CounterOffsets;
  /** SQLite's functions that are charged to the budget. */
  readonly wrapped: readonly WrappedFunction[];
  readonly rowid: RowidFunction;
}

/** What probing finds in the file with this hash. */
export interface KnownModule {
  /** SHA-256, lower-case hex. */
  readonly hash: string;
  readonly probed: Probed;
}

/** Looks into a fresh instance, which is not to be used for anything else. */
export function probe(instance: Instance): Probed {
  return {
    version: instance.text(instance.x.sqlite3_libversion()) ?? '',
    counters: findCounters(instance),
    wrapped: findWrapped(instance),
    rowid: findRowidFunction(instance),
  };
}
