/** Changes a state that belongs to no running node: a replayed backup, or the data of a survivor. */

import type { StateMachine } from '../../state-machine/contract.ts';
import type { RecordModule } from '../../state-machine/modules/contract.ts';
import { DRAFT, databases } from '../../state-machine/modules/databases.ts';
import type { ModuleRecords } from '../../state-machine/modules/records.ts';
import { restore } from '../../state-machine/steps/restore/state.ts';
import { BatchBuilder, SEED_BYTES } from '../../wire/command.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { EntryKind, makeEntry, stampEntry } from '../../wire/entry.ts';
import { encodeLevelChange, LEVEL_FLOOR } from '../../wire/feature-level.ts';
import { CANCEL } from '../../wire/modules/restore.ts';
import { type Operation, writeOperation } from '../../wire/operation.ts';
import { settled } from './successor-cluster.ts';

/** Applies an entry timed `now` to one database, which also cancels its restore if one is in progress in the backup. */
export function fastForward(machine: StateMachine, now: number): Promise<void> {
  const since = machine.modules?.recordsIfAny(restore)?.get('')?.since ?? 0;
  return applyAt(machine, now, { op: 'call', code: CANCEL.code, params: [since] });
}

/** Applies an operation to a replayed database, in an entry timed `now`. */
export function applyAt(machine: StateMachine, now: number, operation: Operation): Promise<void> {
  const builder = new BatchBuilder();
  builder.begin(0, 0, 0, undefined, undefined, { database: machine.database.id });
  writeOperation(builder.writer, operation);
  builder.end();
  const { wall, elapsed, applied } = machine;
  const present = Math.max(wall, Math.floor(now));
  const record = builder.finish(
    present,
    elapsed + present - (wall || present),
    new Uint8Array(SEED_BYTES),
  );
  const entry = stampEntry(record, applied.term, applied.index + 1, EntryKind.commands);
  return settled((done) => machine.apply(entry, null, done));
}

/** Raises the feature level of an old state to the floor, as a new leader would. */
export async function raiseToFloor(main: StateMachine, onServers: boolean): Promise<void> {
  if (main.level >= LEVEL_FLOOR) return;
  const { term, index } = main.applied;
  const change = encodeLevelChange({ level: LEVEL_FLOOR, isBootstrap: false, onServers });
  await settled((done) =>
    main.apply(makeEntry(term, index + 1, EntryKind.level, change), null, done),
  );
}

export function recordsIn<V>(machine: StateMachine, module: RecordModule<V>): ModuleRecords<V> {
  return machine.section(module.section) as ModuleRecords<V>;
}

/** The draft (`backup/restore/past-fork.ts`), unless a restore holds its pause. It is then abandoned, or between two steps of its fork. */
export function idleDraft(main: StateMachine): DatabaseId | undefined {
  const id = main.modules?.recordsIfAny(databases)?.committed(DRAFT, 0)?.id;
  if (id === undefined) return undefined;
  return main.databases.get(id)?.modules?.recordsIfAny(restore)?.get('') ? undefined : id;
}
