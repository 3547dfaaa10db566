/** Keeps the values that a backup of another engine has in added columns (`node/engine-change/changed-defaults.ts`). */
import { type Engine, SqlError } from '../../../wasm/engine.ts';
import { Trusted } from '../../../wasm/sqlite/trusted.ts';
import {
  type ChangedDefault,
  changedDefaults,
  hasChangedRows,
} from '../../node/engine-change/changed-defaults.ts';
import { rewriteSteps } from '../../node/engine-change/rewrite-steps.ts';
import { clusterSettings } from '../../node/engine-change/schema.ts';
import { fastForward } from '../../node/recovery/fast-forward.ts';
import { foldCase, quotedName } from '../../sql/names.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { engineOf, SCRATCH_HOST } from '../../state-machine/database/engines.ts';
import { engineLimits } from '../../state-machine/settings/state.ts';
import { rewriteRows } from '../../state-machine/steps/engine-change/repairs.ts';
import { EngineChangeStep } from '../../state-machine/steps/engine-change/step.ts';
import { QuorliteError } from '../../util/error.ts';

/**
 * Rewrites rows of a replayed database with its own engine, before `target` reads them. With `tables`, only those.
 * Throws `NOT_SUPPORTED` if a value would change.
 */
export async function keepDefaults(
  machine: StateMachine,
  target: Engine,
  pace: () => Promise<void>,
  tables?: readonly string[],
): Promise<void> {
  if (machine.lacksEngine || machine.engineName === engineOf(target)) return;
  const columns = changedDefaults(machine, target).filter(
    ({ table }) => tables?.map(foldCase).includes(foldCase(table)) ?? true,
  );
  if (columns.length === 0) return;
  // The rows would overwrite the pages that an unfinished restore has staged.
  await fastForward(machine, machine.wall);
  for (const column of columns) {
    const isRewritten = !column.isMarked && (await rewrite(machine, column, pace));
    if (isRewritten || !hasChangedRows(machine, target, column)) continue;
    throw new QuorliteError(
      'NOT_SUPPORTED',
      `older rows of table ${quotedName(column.table)} have ${column.value} in ${quotedName(column.column)}, but this cluster's SQLite would read that default differently`,
      { hint: 'restore into a data directory instead', outcome: 'not-applied' },
    );
  }
}

/** Returns false if SQLite refuses it, as for a constraint with an application's function. */
async function rewrite(
  machine: StateMachine,
  column: ChangedDefault,
  pace: () => Promise<void>,
): Promise<boolean> {
  const database = machine.databases.step(EngineChangeStep).host.catalog.get(machine.database.id)!;
  for (const _ of database.dropStagedPages()) await pace();
  database.closeWriter();
  const limits = engineLimits(clusterSettings(machine));
  const writer = machine.engine.openWriter(database.store, SCRATCH_HOST, limits);
  writer.featureLevel = machine.level;
  try {
    const steps = rewriteSteps(column, async (sql, params) => {
      await pace();
      return new Trusted(writer).run(sql, ...params);
    });
    for await (const step of steps) rewriteRows(writer, step);
    return true;
  } catch (error) {
    if (error instanceof SqlError && error.kind === 'sql') return false;
    throw error;
  } finally {
    writer.close();
    database.retireReaders();
  }
}
