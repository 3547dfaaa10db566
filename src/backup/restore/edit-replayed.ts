/** Changes a replayed database before its pages replace those of a running cluster. */
import type { Writer } from '../../../wasm/engine.ts';
import { clusterSettings } from '../../node/engine-change/schema.ts';
import { fastForward } from '../../node/recovery/fast-forward.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { SCRATCH_HOST } from '../../state-machine/database/engines.ts';
import { engineLimits } from '../../state-machine/settings/state.ts';
import { EngineChangeStep } from '../../state-machine/steps/engine-change/step.ts';

/** `edit` writes with the database's own engine. */
export async function editReplayed(
  machine: StateMachine,
  pace: () => Promise<void>,
  edit: (writer: Writer) => Promise<void> | void,
): Promise<void> {
  // The writes would overwrite the pages that an unfinished restore has staged.
  await fastForward(machine, machine.wall);
  const database = machine.databases.step(EngineChangeStep).host.catalog.get(machine.database.id)!;
  for (const _ of database.dropStagedPages()) await pace();
  database.closeWriter();
  const limits = engineLimits(clusterSettings(machine));
  const writer = machine.engine.openWriter(database.store, SCRATCH_HOST, limits);
  writer.featureLevel = machine.level;
  try {
    await edit(writer);
  } finally {
    writer.close();
    database.retireReaders();
  }
}
