/** The client of `db.changes()`. */

import { CHANGES } from '../../../wire/modules/changes/operations.ts';
import { afterOf, positionArgs } from '../../../wire/modules/positions.ts';
import { checkOptions } from '../../call-options.ts';
import type { Driver } from '../../driver.ts';
import type { ModuleCalls } from '../../module-calls.ts';
import type { IntegerMode } from '../../statements.ts';
import { POLL_MARGIN_MS } from '../retry-wait.ts';
import { subscriptionPages } from '../subscription-pages.ts';
import type { ChangeFeed } from './contract.ts';
import { follow } from './listen.ts';
import { checkFeedTables } from './tables.ts';

export type * from './contract.ts';

export function createChanges(
  calls: ModuleCalls,
  clock: Pick<Driver, 'pause' | 'monotonicMs'>,
  integers: IntegerMode,
): ChangeFeed['changes'] {
  return (options = {}) => {
    checkOptions('changes', options, ['tables', 'after', 'progress', 'signal']);
    const { tables, after, signal } = options;
    const from = afterOf(after);
    const page = subscriptionPages(calls, from, {
      // The last row is the position.
      hasEvents: (rows) => rows.length > 1,
      read({ read }, at, waitMs, consistency) {
        const [position, ...kind] = positionArgs(at);
        return read(
          {
            operation: CHANGES,
            params: [position, JSON.stringify(tables) ?? null, waitMs, ...kind],
          },
          { consistency, integers: 'auto', timeoutMs: waitMs + POLL_MARGIN_MS, signal },
        );
      },
    });
    // Requested immediately, so that the feed starts at this call even if the loop begins later.
    const first = Promise.all([
      page(from, 0),
      checkFeedTables(tables, (sql, params) => calls.query(sql, params, { signal })),
    ]).then(([rows]) => rows);
    first.catch(() => {});
    return follow({ ...options, page, clock, integers }, from, first);
  };
}
