/** Types of `db.changes()`. */

import type { SqlValue } from '../../../wire/value.ts';
import type { ReadOptions, Row } from '../../statements.ts';

/** Identifies the row that a change affects. */
interface ChangedRow {
  /** The table name. */
  readonly table: string;
  /** The primary key columns. Includes `rowid` if the table has no primary key or the key contains a NULL. */
  readonly key: Row;
  /** The rowid. Absent for `WITHOUT ROWID` tables. */
  readonly rowid?: number | bigint;
}

/** One change to a row or a table, discriminated by `op`. `T` is the row type. */
export type Change<T = Row> =
  | (ChangedRow & {
      /** A row was inserted. */
      readonly op: 'insert';
      /** The new row. */
      readonly after: T;
    })
  | (ChangedRow & {
      /** A row was updated. */
      readonly op: 'update';
      /** The previous key. Present only if the key changed. */
      readonly oldKey?: Row;
      /** The row before the update. */
      readonly before: T;
      /** The row after the update. */
      readonly after: T;
    })
  | (ChangedRow & {
      /** A row was deleted. */
      readonly op: 'delete';
      /** The deleted row. */
      readonly before: T;
    })
  | {
      /** A table was created or altered. */
      readonly op: 'create' | 'alter';
      /** The table name; for a rename, the old name. */
      readonly table: string;
      /** The SQL of the schema change. */
      readonly sql: string;
      /** The new name. Present only if the table was renamed. */
      readonly to?: string;
    }
  | {
      /** `drop`: the table was dropped. `reset`: the feed cannot report the changed rows, so reload the table. */
      readonly op: 'drop' | 'reset';
      /** The table name. */
      readonly table: string;
    };

/** The changes made by one transaction. A large transaction is split into several events. */
export interface ChangeEvent<T = Row> {
  /** The event's position in the feed. Pass it as `after` to resume on any node. */
  readonly id: string;
  /** The log index of the transaction. A read with this `minIndex` sees the changes. */
  readonly index: number;
  /** The date of the transaction's log entry, in Unix milliseconds. 0 in progress events. */
  readonly time: number;
  /** The changes, in the order in which they were made. */
  readonly changes: readonly Change<T>[];
  /** Set if the transaction continues in the next event. */
  readonly more?: true;
}

/** Options for `db.changes`. */
export interface ChangeOptions {
  /** The tables to follow. Default: all tables. */
  readonly tables?: readonly string[] | undefined;
  /** The event `id` or log index to resume after, or 0 for all retained changes. Default: only new changes. */
  readonly after?: string | number | undefined;
  /**
   * Also yields empty events whose `id` is the current feed position, so that a stored position stays within the
   * retention period while the tables are idle. Default: false.
   */
  readonly progress?: boolean | undefined;
  /** Aborts the iteration with `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** Reads one result page of the `CHANGES` operation. */
export type ReadPage = (
  after: string | null,
  waitMs: number,
  consistency?: ReadOptions['consistency'],
) => Promise<readonly (readonly SqlValue[])[]>;

/** The change data capture (CDC) API of a client. */
export interface ChangeFeed {
  /**
   * Streams committed row and schema changes in log order. The cluster setting `changeMs` must be set to enable the
   * feed.
   *
   * The iterator reconnects after node failures. It throws `INDEX_GONE` if changes after its position have expired, and
   * `NOT_SUPPORTED` if the feed is disabled. Without `after`, it throws if no node accepts the subscription within 10 s.
   *
   * @example
   * for await (const { id, changes } of db.changes({ tables: ['orders'], after })) await handle(changes);
   */
  changes<T = Row>(options?: ChangeOptions): AsyncIterableIterator<ChangeEvent<T>>;
}
