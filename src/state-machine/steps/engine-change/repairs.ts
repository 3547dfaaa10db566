/** The cleaning steps of an engine change. They change no value of an ordinary column. */

import type { Writer } from '../../../../wasm/engine.ts';
import { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { quotedName } from '../../../sql/names.ts';
import type { CleaningResult, CleaningStep } from '../../../wire/cleaning.ts';
import { MARKS_TABLE, WRONG_ENTRIES } from '../../../wire/index-marks.ts';
import * as Since from '../../../wire/since.ts';
import type { CommandContext } from '../../database/executor.ts';

/** `reindex` rebuilds the index that `table` names. `rewrite` runs `rewriteRows`. */
export function repair(context: CommandContext, step: CleaningStep): CleaningResult {
  const { writer, markedIndexes, capture } = context;
  const sql = new Trusted(writer);
  const isReindex = step.kind === 'reindex';
  // A failed step may have changed a part of its index or rows.
  context.mustUndo = true;
  capture?.before({ sql: '', from: 0, readonly: true }, 'none', context);
  const text = isReindex ? `REINDEX main.${quotedName(step.table)}` : '';
  const run = (): unknown => (isReindex ? sql.run(text) : rewriteRows(writer, step));
  if (!markedIndexes.exist) run();
  else markedIndexes.runInternal({ sql: text, from: 0 }, [step.table.toLowerCase()], run);
  const mayChangeValues =
    !isReindex && context.level >= Since.recomputedColumns && hasStoredColumns(sql, step.table);
  if (mayChangeValues) capture?.reset(step.table);
  const tables = mayChangeValues ? [step.table.toLowerCase()] : [];
  // Cached results and live queries may lack rows, and a driver must verify its own indexes again.
  context.recordWrites(isReindex ? ['sqlite_schema'] : tables);
  return {};
}

function hasStoredColumns(sql: Trusted, table: string): boolean {
  return sql.run(`PRAGMA main.table_xinfo(${quotedName(table)})`).some((row) => row[6] === 3);
}

/** Makes the indexes in `after` the only ones that are marked as wrong. A driver's mark shows that it has rebuilt its index since. */
export function markWrongIndexes(
  context: CommandContext,
  { after = [] }: CleaningStep,
): CleaningResult {
  const sql = new Trusted(context.writer);
  context.mustUndo = true;
  context.capture?.before({ sql: '', from: 0, readonly: true }, 'none', context);
  sql.editSchema(() => {
    sql.run(`CREATE TABLE IF NOT EXISTS ${MARKS_TABLE} (name TEXT, reason TEXT)`);
    sql.run(`DELETE FROM ${MARKS_TABLE} WHERE reason = ?`, WRONG_ENTRIES);
    const mark = `INSERT INTO ${MARKS_TABLE} SELECT name, ? FROM sqlite_schema
      WHERE type = 'index' AND name = ? AND name NOT IN (SELECT name FROM ${MARKS_TABLE})`;
    for (const index of after) sql.run(mark, WRONG_ENTRIES, index);
  });
  context.recordWrites(['sqlite_schema']);
  return {};
}

/**
 * Stores a column's value in rows that are older than the column, and computes their stored generated columns again. `after`
 * has the column, and optionally a name of the rowid with its first and last value.
 */
export function rewriteRows(
  writer: Writer,
  { table, after = [] }: Pick<CleaningStep, 'table' | 'after'>,
): void {
  const [column, rowid] = after.map((name) => quotedName(`${name}`));
  const range = rowid ? `WHERE ${rowid} BETWEEN ? AND ?` : '';
  const update = `UPDATE OR ABORT main.${quotedName(table)} SET ${column} = ${column} ${range}`;
  new Trusted(writer).runWithoutActions(update, ...after.slice(2, 4));
}
