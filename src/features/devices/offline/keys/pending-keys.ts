/**
 * The keys that pending writes compute. No new write does, but one from before release 0.8 may, and a migration can turn a
 * computed column into a key. Until the replica has those writes, no other write may use these columns.
 */
import { QuorliteError } from '../../../../util/error.ts';
import type { Schema } from '../schema.ts';
import { computedKeys, type KeyColumn } from './computed-keys.ts';

export class PendingKeys {
  /** Each with the last write that computes it. */
  readonly #columns = new Map<string, KeyColumn & { readonly write: number }>();
  #schema: Schema | undefined;
  /** The newest write that has been searched with that schema. */
  #searchedId = 0;

  /** A rebase has run a statement of this write. */
  ran(schema: Schema, write: number, sql: string): void {
    if (schema !== this.#schema) this.#searchedId = 0;
    this.#schema = schema;
    if (write < this.#searchedId) return;
    this.#searchedId = write;
    for (const key of computedKeys(schema, { sql }))
      this.#columns.set(`${key.table}\0${key.column}`, { ...key, write });
  }

  /** Forgets the writes that are settled, unless the replica still lacks them. */
  retain(pending: ReadonlyMap<number, unknown>, missing: readonly { id: number }[]): void {
    for (const [name, { write }] of this.#columns)
      if (!pending.has(write) && !missing.some(({ id }) => id === write))
        this.#columns.delete(name);
  }

  /** Throws `NOT_SUPPORTED`. */
  refuseUses(schema: Schema, sql: string): void {
    for (const { table, column } of this.#columns.values()) {
      const isUsed =
        (schema.access(sql).columns !== null && schema.selectsBy(sql, table, column)) ||
        schema.insert(sql)?.table === table ||
        schema
          .access(sql)
          .written.some((child) => schema.referencesTo(child, table, column).length);
      if (!isUsed) continue;
      throw new QuorliteError(
        'NOT_SUPPORTED',
        `the write was not queued: it uses ${table}.${column}, which a pending write computes and the cluster may assign differently`,
        { hint: 'connect, wait until sync.status().pending is 0, and read the row again' },
      );
    }
  }
}
