/** Calls actions on a test state machine. */

import { onTestFinished } from 'vitest';
import type { SharingDefinition } from '../../src/features/devices/sharing/wire/definition.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import type { ActionRequest } from '../../src/wire/action.ts';
import { bindSubject } from '../../src/wire/action-subject.ts';
import { ByteReader } from '../../src/wire/bytes.ts';
import type { Operation } from '../../src/wire/operation.ts';
import { type CommandOutcome, decodeOutcome } from '../../src/wire/result.ts';
import { NO_POSITION, OUTCOMES } from '../../src/wire/upload.ts';
import { epochPrefix } from '../../src/wire/upload-epochs.ts';
import { resultBlob } from '../../src/wire/upload-results.ts';
import {
  applyOne,
  openTestMachine,
  operationBytes,
  raiseLevel,
  resultOf,
  TEST_WALL,
  type TestMachineOptions,
} from './entries.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from './sharing.ts';

export const ADA = groupKey('ada');
export const BOB = groupKey('bob');

export function act(
  subject: string,
  name: string,
  args: object = {},
): { op: 'action' } & ActionRequest {
  return { op: 'action', subject, name, version: 1, args: args as ActionRequest['args'] };
}

export function share(definition: unknown, replaces: number = 0): Operation {
  return { op: 'share', definition: JSON.stringify(definition), replaces };
}

export function script(sql: string): Operation {
  return { op: 'batch', sql, atomic: true };
}

/** The lists, extended by `sql` and `more`. Ada owns a list with the item `a`, and Bob one with `b`. */
export function openLists(
  more: Partial<SharingDefinition> = {},
  sql: string = '',
  options?: TestMachineOptions,
  level?: number,
): StateMachine {
  const machine = openTestMachine(options);
  onTestFinished(() => machine.close());
  raiseLevel(machine, level);
  const tables = { ...LISTS.tables, ...more.tables };
  for (const operation of [
    script(LISTS_SCHEMA + sql),
    share({ ...LISTS, ...more, tables, actions: { ...LISTS.actions, ...more.actions } }),
    act('ada', 'create', { group: ADA, name: 'A' }),
    act('bob', 'create', { group: BOB, name: 'B' }),
    act('ada', 'add', { group: ADA, id: 'a', text: 'tent' }),
    act('bob', 'add', { group: BOB, id: 'b', text: 'secret' }),
  ])
    resultOf(applyOne(machine, operation));
  return machine;
}

/** A bound upload. Bytes are a rejection. */
export function upload(
  user: string,
  calls: readonly (Operation | Uint8Array)[],
  { first = 1, epoch = epochAt(TEST_WALL) } = {},
): { operation: Uint8Array } {
  const writes = calls.map((call, at) => ({
    sequence: first + at,
    time: 5,
    seed: new Uint8Array(16),
    isRejected: call instanceof Uint8Array,
    body: call instanceof Uint8Array ? call : operationBytes(call),
  }));
  const head = { cluster: 'c', user, epoch, after: NO_POSITION };
  return { operation: bindSubject(operationBytes({ op: 'upload', head, writes }), user) };
}

export function epochAt(wallMs: number): string {
  return epochPrefix(wallMs).padEnd(32, '0');
}

export function outcomesOf(uploaded: CommandOutcome | undefined): CommandOutcome[] {
  return OUTCOMES.read(new ByteReader(resultBlob(resultOf(uploaded)))).map((one) =>
    decodeOutcome(one),
  );
}

export function codeOf(outcome: CommandOutcome | undefined): string {
  return outcome!.ok ? 'ok' : outcome!.error.code;
}
