/**
 * Rebuilds tables from the change feed alone. Throws on a change that is inconsistent with earlier
 * ones.
 */
import { deepStrictEqual, ok } from 'node:assert';
import { changeJson } from '../../src/api/modules/changes/json.ts';
import type { Row } from '../../src/client/contract.ts';
import type { Change } from '../../src/client/modules/changes/client.ts';

/** The forms of ALTER TABLE that tests use. */
const ALTER = /(ADD|DROP|RENAME) COLUMN (\w+)(?: TO (\w+)|.* DEFAULT (\d+))?/;

export class Mirror {
  /** Rows by their keys. */
  readonly tables: Map<string, Map<string, Row>> = new Map();

  apply(change: Change): void {
    const { table } = change;
    const rows = this.tables.get(table)!;
    ok((rows === undefined) === (change.op === 'create'), `${change.op} of ${table}`);
    ok(change.op !== 'reset', `${table} is reset`);
    if (change.op === 'create') this.tables.set(table, new Map());
    if (change.op === 'drop') this.tables.delete(table);
    if (change.op === 'alter') this.#alter(table, change.sql, change.to);
    if ('before' in change) {
      const key = changeJson(('oldKey' in change && change.oldKey) || change.key);
      deepStrictEqual(change.before, rows.get(key), changeJson([change, rows.get(key) ?? null]));
      rows.delete(key);
    }
    if ('after' in change) {
      ok(!rows.has(changeJson(change.key)), `the key of ${changeJson(change)} is taken`);
      rows.set(changeJson(change.key), change.after);
    }
  }

  /** The rows of a table, as `sortedRows` gives them. */
  rows(table: string): string[] {
    return sortedRows([...this.tables.get(table)!.values()]);
  }

  #alter(table: string, sql: string, to: string | undefined): void {
    const rows = this.tables.get(table)!;
    if (to !== undefined) {
      this.tables.delete(table);
      this.tables.set(to, rows);
      return;
    }
    const [, verb, column = '', renamed = '', preset] = ALTER.exec(sql)!;
    for (const [key, { [column]: value = null, ...rest }] of rows) {
      if (verb === 'ADD') rows.set(key, { ...rest, [column]: preset ? Number(preset) : null });
      else rows.set(key, verb === 'DROP' ? rest : { ...rest, [renamed]: value });
    }
  }
}

/** Normalizes rows for comparison, ignoring the order of rows and columns. */
export function sortedRows(rows: readonly Row[]): string[] {
  return rows.map((row) => Object.entries(row).map(changeJson).sort().join()).sort();
}
