/** Reads the change feed of a state machine. */
import type { ChangeEvent } from '../../src/modules/changes/client.ts';
import { decodePage } from '../../src/modules/changes/decode.ts';
import { CHANGES } from '../../src/modules/changes/operations.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';

/** All events behind a position, page by page. */
export function eventsBehind(
  machine: StateMachine,
  after: string | number,
  tables: readonly string[] | null = null,
): ChangeEvent[] {
  const all: ChangeEvent[] = [];
  for (let at = String(after); at !== String(machine.applied.index); ) {
    const { rows } = machine.readModule(CHANGES.name, [at, tables && JSON.stringify(tables)]);
    const { events, reached } = decodePage(rows, tables);
    all.push(...events);
    at = reached;
  }
  return all;
}
