/** A restore never lowers the version of a sharing definition, because earlier rules may allow more. */
import { SqlError } from '../../../wasm/engine.ts';
import { Trusted } from '../../../wasm/sqlite/trusted.ts';
import { inspect } from '../../node/engine-change/schema.ts';
import { fastForward } from '../../node/recovery/fast-forward.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { HAS_SHARING, READ_SHARING, sharingStatements } from '../../wire/action-tables.ts';
import { editReplayed } from './edit-replayed.ts';

export type StoredDefinition = [version: number, json: string];

/** Call it between entries. Undefined also if the database is too damaged to read it, which a restore must be able to repair. */
export function definitionOf(machine: StateMachine): StoredDefinition | undefined {
  try {
    return inspect(machine, machine.engine, (sql) =>
      sql.run(HAS_SHARING).length > 0 ? sql.run<StoredDefinition>(READ_SHARING)[0] : undefined,
    );
  } catch (error) {
    if (error instanceof SqlError) return undefined;
    throw error;
  }
}

/** Replaces an earlier definition of `restored` with `current`, and returns warnings. Without any, it serves no user. */
export async function keepSharing(
  restored: StateMachine,
  current: StoredDefinition | undefined,
  pace: () => Promise<void>,
): Promise<string[]> {
  const earlier = current && definitionOf(restored);
  if (!earlier || earlier[0] >= current[0]) return [];
  await editReplayed(restored, pace, (writer) => {
    const sql = new Trusted(writer);
    for (const statement of sharingStatements(...current)) sql.run(...statement);
  });
  await fastForward(restored, restored.wall);
  return [
    `the sharing definition stays at version ${current[0]}, although the backup has version ${earlier[0]}: if it needs later migrations, users wait until you apply them`,
  ];
}
