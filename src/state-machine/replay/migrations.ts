/** How a migration runs before `Since.emulatedPragmas`. */
import { isCrash, isLimit, publicError } from '../database/errors.ts';
import type { CommandContext } from '../database/executor.ts';
import { checkForeignKeys } from '../database/foreign-keys.ts';
import { beginOfNext, endOfNext } from '../database/next-statement.ts';
import { runScriptStep } from '../database/script.ts';
import { foreignKeysPragma } from '../database/sql-text.ts';
import type { Sliced } from '../time-slicing.ts';

/** A `PRAGMA foreign_keys = OFF` anywhere in the file holds for all of it. */
export function* runLegacyMigration(context: CommandContext, sql: string): Sliced<void> {
  if (!(yield* turnsForeignKeysOff(context, sql))) {
    yield* runStatements(context, sql);
    return;
  }
  const { writer } = context;
  writer.setForeignKeys(false);
  try {
    yield* runStatements(context, sql);
    checkForeignKeys(context);
  } catch (error) {
    if (!isCrash(error)) writer.setForeignKeys(true);
    throw error;
  }
  writer.setForeignKeys(true);
}

function* turnsForeignKeysOff(context: CommandContext, sql: string): Sliced<boolean> {
  for (let from = yield* beginOfNext(context, sql, 0); from < sql.length;) {
    if (foreignKeysPragma(sql, from)?.enabled === false) return true;
    from = yield* beginOfNext(context, sql, yield* endOfNext(context, sql, from));
  }
  return false;
}

function* runStatements(context: CommandContext, sql: string): Sliced<void> {
  let position = 0;
  for (let from = yield* beginOfNext(context, sql, 0); from < sql.length;) {
    const pragma = foreignKeysPragma(sql, from);
    try {
      from = pragma?.end ?? (yield* runScriptStep(context, sql, from)).next;
    } catch (error) {
      if (isCrash(error) || isLimit(error)) throw error;
      throw publicError(error, position);
    }
    position++;
    from = yield* beginOfNext(context, sql, from);
    if (context.slicer.due()) yield;
  }
}
