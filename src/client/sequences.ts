/** The client of `db.sequences`. It only sends SQL. */

import { badRequest } from '../util/error.ts';
import {
  DISABLE_SEQUENCE,
  ENABLE_SEQUENCE,
  SEQUENCES_TABLE,
  sequenceSql,
} from '../wire/sequences.ts';
import { checkOptions, FENCED_OPTIONS, READ_OPTIONS } from './call-options.ts';
import type { FencingOptions, ReadOptions } from './statements.ts';

/** A sequence, as listed by `Sequences.list`. */
export interface SequenceEntry {
  /** The name of its table. */
  readonly table: string;
  /** The sequence has neither generated nor reserved this id or a higher one. Beyond 2^53 − 1, it is a bigint. */
  readonly next: number | bigint;
}

/**
 * Sequences, available as `db.sequences`. The generated ids of a table with a sequence are unique and never reused, and
 * do not make concurrent transactions conflict. They have gaps, and are not in commit order.
 */
export interface Sequences {
  /**
   * Makes a sequence generate the `INTEGER PRIMARY KEY` of a table, starting above its rows. Does nothing if the table
   * has one. It is a schema change, like `PRAGMA quorlite_enable_sequence(TABLE)` in a migration. Returns its log index.
   *
   * @example
   * await db.sequences.enable('orders');
   */
  enable(table: string, options?: FencingOptions): Promise<{ readonly index: number }>;
  /**
   * Lets SQLite number the rows of a table again. Does nothing if the table has no sequence. Returns the log index.
   *
   * @example
   * await db.sequences.disable('orders');
   */
  disable(table: string, options?: FencingOptions): Promise<{ readonly index: number }>;
  /**
   * Lists the sequences of the database, ordered by table.
   *
   * @example
   * const tables = (await db.sequences.list()).map(({ table }) => table);
   */
  list(options?: ReadOptions): Promise<SequenceEntry[]>;
}

const HAS_TABLE = `SELECT 1 FROM sqlite_schema WHERE name = '${SEQUENCES_TABLE}'`;
// A driver that drops a table leaves its row behind.
const LIST = `SELECT t.name, s.next FROM sqlite_schema AS t CROSS JOIN ${SEQUENCES_TABLE} AS s
  ON s.name = t.name WHERE t.type = 'table' ORDER BY s.name`;

export function createSequences(
  execute: (
    sql: string,
    params: [],
    options?: FencingOptions,
  ) => Promise<{ readonly index: number }>,
  queryRaw: (
    sql: string,
    params: [],
    options?: ReadOptions,
  ) => Promise<{ readonly rows: unknown[][] }>,
): Sequences {
  async function change(
    pragma: Parameters<typeof sequenceSql>[0],
    table: string,
    options: FencingOptions | undefined,
  ): Promise<{ index: number }> {
    checkOptions('a change of a sequence', options, FENCED_OPTIONS);
    if (typeof table !== 'string' || table === '')
      throw badRequest('a table name must be a string that is not empty');
    return { index: (await execute(sequenceSql(pragma, table), [], options)).index };
  }

  return {
    enable: (table, options) => change(ENABLE_SEQUENCE, table, options),
    disable: (table, options) => change(DISABLE_SEQUENCE, table, options),
    async list(options) {
      checkOptions('sequences.list', options, READ_OPTIONS);
      if ((await queryRaw(HAS_TABLE, [], options)).rows.length === 0) return [];
      const { rows } = await queryRaw(LIST, [], options);
      return rows.map(([table, next]) => ({ table, next }) as SequenceEntry);
    },
  };
}
