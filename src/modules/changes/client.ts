/** `db.changes(…)`: what applications call, and what they get. */
import { checkOptions } from '../../client/call-options.ts';
import type { Driver } from '../../client/driver.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { IntegerMode } from '../../client/statements.ts';
import type { ChangeFeed, ReadPage } from './contract.ts';
import { follow } from './listen.ts';
import { CHANGES } from './operations.ts';

export type * from './contract.ts';

/** Changes come from nodes that are at most so far behind the leader, milliseconds: not from one that is cut off. */
export const LAG_MS = 5000;
/** How much longer than its wait a read may take. */
export const PATIENCE_MS = 10_000;

/** See `ChangeFeed`. */
export function createChanges(
  { read }: ModuleCalls,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
  integers: IntegerMode,
): ChangeFeed['changes'] {
  return (options = {}) => {
    checkOptions('changes', options, ['tables', 'after', 'progress', 'signal']);
    const { tables, after, signal } = options;
    const page: ReadPage = (position, waitMs, consistency = { maxLagMs: LAG_MS }) =>
      read(
        { operation: CHANGES, params: [position, JSON.stringify(tables) ?? null, waitMs] },
        { consistency, integers: 'auto', timeoutMs: waitMs + PATIENCE_MS, signal },
      );
    const from = after === undefined ? null : String(after);
    // Asked at once: what is changed from here on counts, whenever the loop begins.
    const first = page(from, 0);
    first.catch(() => {});
    return follow({ ...options, page, clock, integers }, from, first);
  };
}
