/** Keeps the values that a backup of another engine has in added columns (`node/engine-change/changed-defaults.ts`). */
import { type Engine, SqlError } from '../../../wasm/engine.ts';
import { Trusted } from '../../../wasm/sqlite/trusted.ts';
import {
  type ChangedDefault,
  changedDefaults,
  hasChangedRows,
} from '../../node/engine-change/changed-defaults.ts';
import { rewriteSteps } from '../../node/engine-change/rewrite-steps.ts';
import { foldCase, quotedName } from '../../sql/names.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { engineOf, requireSameDefaults } from '../../state-machine/database/engines.ts';
import { rewriteRows } from '../../state-machine/steps/engine-change/repairs.ts';
import { QuorliteError } from '../../util/error.ts';
import { editReplayed } from './edit-replayed.ts';

/**
 * Rewrites rows of a replayed database with its own engine, before `target` reads them. With `tables`, only those.
 * Throws `NOT_SUPPORTED` if a value would change, and `ENGINE_MISMATCH` if that needs a missing engine.
 */
export async function keepDefaults(
  machine: StateMachine,
  target: Engine,
  pace: () => Promise<void>,
  tables?: readonly string[],
): Promise<void> {
  if (machine.lacksEngine) return requireSameDefaults(machine, target, tables);
  if (machine.engineName === engineOf(target)) return;
  const columns = changedDefaults(machine, target).filter(
    ({ table }) => tables?.map(foldCase).includes(foldCase(table)) ?? true,
  );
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
  try {
    await editReplayed(machine, pace, async (writer) => {
      const steps = rewriteSteps(column, async (sql, params) => {
        await pace();
        return new Trusted(writer).run(sql, ...params);
      });
      for await (const step of steps) rewriteRows(writer, step);
    });
    return true;
  } catch (error) {
    if (error instanceof SqlError && error.kind === 'sql') return false;
    throw error;
  }
}
