/** `db.changes(…)`: what applications call, and what they get. */
import { latePart } from '../../client/at-hand.ts';
import { checkOptions } from '../../client/call-options.ts';
import type { IntegerMode, ReadOptions, Row } from '../../client/contract.ts';
import type { Driver } from '../../client/driver.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { SqlValue } from '../../wire/value.ts';
import { CHANGES } from './operations.ts';

/** Changes come from nodes that are at most so far behind the leader, milliseconds: not from one that is cut off. */
export const LAG_MS = 5000;
/** How much longer than its wait a read may take. */
export const PATIENCE_MS = 10_000;

/** Which row has changed. */
interface ChangedRow {
  readonly table: string;
  /** Its primary key; with `rowid` where the table has none, or where it holds a NULL. */
  readonly key: Row;
  /** Absent in tables WITHOUT ROWID. */
  readonly rowid?: number | bigint;
}

/** What happened to a row or to a table. `T` is what rows look like. */
export type Change<T = Row> =
  | (ChangedRow & { readonly op: 'insert'; readonly after: T })
  /** `oldKey` is there when the key has changed. */
  | (ChangedRow & {
      readonly op: 'update';
      readonly oldKey?: Row;
      readonly before: T;
      readonly after: T;
    })
  | (ChangedRow & { readonly op: 'delete'; readonly before: T })
  /** `to` is the new name of a table that was renamed. */
  | {
      readonly op: 'create' | 'alter';
      readonly table: string;
      readonly sql: string;
      readonly to?: string;
    }
  /** `reset`: the table has changed in ways that are not told; who keeps a copy reads it again. */
  | { readonly op: 'drop' | 'reset'; readonly table: string };

/** What one transaction has changed, or a piece of that. */
export interface ChangeEvent<T = Row> {
  /** Where it stands: `after` it a listener goes on, at any node. */
  readonly id: string;
  /** Index of the log entry: a read with this `minIndex` sees the changes. */
  readonly index: number;
  /** The leader's clock, milliseconds since 1970. */
  readonly time: number;
  /** In the order in which they were made. */
  readonly changes: readonly Change<T>[];
  /** The transaction goes on in the next event. */
  readonly more?: true;
}

/** Options of `changes`. */
export interface ChangeOptions {
  /** Absent: all. */
  readonly tables?: readonly string[] | undefined;
  /** The `id` of the last event that was handled, or an index of the log; 0 for all that is kept; absent: from now on. */
  readonly after?: string | number | undefined;
  /** Also yields events without changes, whose `id` says how far the feed is: for those who store their position. */
  readonly progress?: boolean | undefined;
  /** Ends the loop with `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** Reads what `CHANGES` answers. */
export type ReadPage = (
  after: string | null,
  waitMs: number,
  consistency?: ReadOptions['consistency'],
) => Promise<readonly (readonly SqlValue[])[]>;

/** The change feed of one client. */
export interface ChangeFeed {
  /**
   * What transactions change, in the order of the log, once the cluster setting `changeMs` has turned the feed on. The loop goes on over
   * failures of nodes; who was away for so long that changes are gone gets `INDEX_GONE`.
   *
   * @example
   * for await (const { id, changes } of db.changes({ tables: ['orders'], after })) await handle(changes);
   */
  changes<T = Row>(options?: ChangeOptions): AsyncIterableIterator<ChangeEvent<T>>;
}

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
    return (async function* () {
      const { follow } = await latePart('changes', () => import('./listen.ts'));
      yield* follow({ ...options, page, clock, integers }, from, first);
    })();
  };
}
