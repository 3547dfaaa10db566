/**
 * Runs the import steps that could not be staged: rows for existing tables, and statements of a
 * script. They are ordinary writes, with triggers and without extra rights. Foreign keys must hold
 * at their end.
 */
import type { Trusted } from '../../../../wasm/sqlite/trusted.ts';
import { foldCase } from '../../../sql/names.ts';
import { isCrash } from '../../../state-machine/database/errors.ts';
import type { CommandContext } from '../../../state-machine/database/executor.ts';
import { checkForeignKeys } from '../../../state-machine/database/foreign-keys.ts';
import { pragmaAt } from '../../../state-machine/database/pragmas.ts';
import { refuseDanglingKeys } from '../../../state-machine/database/savepoint.ts';
import { runScriptStep } from '../../../state-machine/database/script.ts';
import { foreignKeysPragma } from '../../../state-machine/database/sql-text.ts';
import { withTemp } from '../../../state-machine/database/temp-objects.ts';
import type { Sliced } from '../../../state-machine/time-slicing.ts';
import { ByteWriter } from '../../../wire/bytes.ts';
import {
  type ImportStep,
  isRowsKey,
  type Publish,
  type StatementStep,
  stepsIn,
} from '../../../wire/import-steps.ts';
import * as Since from '../../../wire/since.ts';
import { DEFERRED } from './journal.ts';
import { atLine, type Inserter, insertRows } from './rows.ts';

/** Returns row counts by folded table name. */
export function* runDeferred(
  context: CommandContext,
  sql: Trusted,
  { isScript, checksKeys, replaced }: Publish,
): Sliced<Map<string, number>> {
  if (checksKeys && replaced.some(isRowsKey) && context.level >= Since.replacedRows) {
    // No ON DELETE action runs, and only the keys of the changed tables are checked.
    return yield* context.keys.during(() => {
      context.applyPragma(pragmaAt('PRAGMA foreign_keys = OFF')!);
      return runSteps(context, storedSteps(sql));
    });
  }
  const restore = (): void => {
    enforce(context, true);
    context.writer.exec('PRAGMA defer_foreign_keys = OFF');
  };
  try {
    enforce(context, !isScript);
    context.writer.exec('PRAGMA defer_foreign_keys = ON');
    const counts = yield* withTemp(context, () => runSteps(context, storedSteps(sql)));
    // Unlike `refuseDanglingKeys`, this check names the tables.
    if (checksKeys || context.writer.deferredForeignKeysPending()) checkForeignKeys(context);
    if (!isScript) refuseDanglingKeys(context);
    restore();
    return counts;
  } catch (error) {
    if (!isCrash(error)) restore();
    throw error;
  }
}

function* runSteps(
  context: CommandContext,
  steps: Iterable<ImportStep>,
): Sliced<Map<string, number>> {
  const counts = new Map<string, number>();
  const into: Inserter = {
    prefix: '',
    takesGroups: () => false,
    prepare: (text) => context.writer.prepare(text)!,
    run: (statement) => context.run(statement, null, 0, 'inserts').rowsAffected,
  };
  for (const step of steps) {
    if (step.type === 'statement') yield* runStatement(context, step);
    else {
      const table = foldCase(step.table);
      counts.set(table, (counts.get(table) ?? 0) + (yield* insertRows(context, into, step)));
    }
    if (context.slicer.due()) yield;
  }
  return counts;
}

function* runStatement(context: CommandContext, { sql, line }: StatementStep): Sliced<void> {
  const pragma = foreignKeysPragma(sql, 0);
  try {
    if (pragma === null) yield* runScriptStep(context, sql, 0);
    else enforce(context, pragma.enabled);
  } catch (error) {
    throw atLine(error, line);
  }
}

function enforce(context: CommandContext, on: boolean): void {
  context.writer.setForeignKeys(on);
  // Enforcement changes which tables a statement writes.
  context.schema++;
}

/** Loads one slice at a time. */
function* storedSteps(sql: Trusted): Generator<ImportStep> {
  for (let after = 0; ;) {
    const pieces = sql.run<[number, Uint8Array]>(
      `SELECT slice, bytes FROM ${DEFERRED} WHERE slice = (SELECT min(slice) FROM ${DEFERRED} WHERE slice > ?) ORDER BY piece`,
      after,
    );
    if (pieces.length === 0) return;
    after = pieces[0]![0];
    const whole = new ByteWriter();
    for (const [, bytes] of pieces) whole.raw(bytes);
    yield* stepsIn(whole.view());
  }
}
