/**
 * Refuses an action that generates a primary or UNIQUE key on the device. The cluster has its own rows, randomness and clock,
 * so later calls would pass a key that names no row, or another one.
 */

import { QuorliteError } from '../../../../util/error.ts';
import type { TracedStatement } from '../../apply/row-trace.ts';
import { calls, readsTable } from '../../offline/insert-syntax.ts';
import { computedKeys } from '../../offline/keys/computed-keys.ts';
import { keyText, type PassedValues } from '../../offline/keys/passed-values.ts';
import { RANDOM } from '../../offline/keys/uncheckable-keys.ts';
import type { Schema } from '../../offline/schema.ts';

/** Checks the last statement of `trace`. Throws `NOT_SUPPORTED`. */
export function refuseGeneratedKeys(
  schema: Schema,
  trace: readonly TracedStatement[],
  passed: PassedValues,
  subject: string,
): void {
  const { sql, changes } = trace.at(-1)!;
  for (const { table, column } of computedKeys(schema, { sql })) throw generatedKey(table, column);
  const insert = schema.insert(sql);
  const usedRandom = trace.some((statement) => statement.usedRandom);

  function isGenerated(table: string, column: string, text: string): boolean {
    const { id, defaults } = schema.table(table);
    const values = insert && schema.expressions(insert, column);
    if (values?.length === 0) return usedRandom && defaults.get(column)?.includes('(') === true;
    // A small random number can equal a passed one.
    if (values?.some((value) => calls(value, RANDOM))) return true;
    if (passed.all.has(text) || text === keyText(subject)) return false;
    // A NULL argument leaves the id to SQLite.
    return usedRandom || (column === id && insert !== null && !readsTable(insert));
  }

  for (const { table, before, after } of changes ?? []) {
    for (const column of after ? schema.table(table).keys.flat() : []) {
      const value = after!.get(column) ?? null;
      const isNew = before === undefined || keyText(before.get(column)) !== keyText(value);
      if (isNew && value !== null && isGenerated(table, column, keyText(value)))
        throw generatedKey(table, column);
    }
  }
}

function generatedKey(table: string, column: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `the action was not queued: it generates the key ${table}.${column}, and the cluster would choose another one`,
    {
      hint: 'pass the key as an argument, such as crypto.randomUUID(); leave a UNIQUE column NULL for a trigger to fill; or call the action with node.online.act',
    },
  );
}
