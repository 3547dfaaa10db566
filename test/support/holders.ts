/** Steps, snapshots and holders of the transaction manager, for tests without a node. */

import { ADMIN, Claim } from '../../src/node/pools.ts';
import {
  type ActiveDatabase,
  type Holder,
  newHolder,
  RANDOM_BYTES,
  type Request,
} from '../../src/node/transactions/holder.ts';
import type { Snapshot } from '../../src/node/transactions/write-lock.ts';
import type { PendingWrite } from '../../src/node/writes/pending-write.ts';
import type { StateMachine } from '../../src/state-machine/contract.ts';
import { ByteWriter } from '../../src/wire/bytes.ts';
import type { Command } from '../../src/wire/command.ts';
import { COMMIT_CODE, STEP_CODE } from '../../src/wire/operation.ts';
import { type Step, writeStep } from '../../src/wire/transaction-steps.ts';

/** A local write for which a client waits. `sequence` tells it from others. */
export function pendingWrite(sequence: number = 0): PendingWrite {
  return { sequence, done() {}, deadline: 0, origin: 0 } as unknown as PendingWrite;
}

export function requestOf(fields: Pick<Step, 'action'> & Partial<Step>, scope = ''): Request {
  const step = { id: 'a', ticket: 0, number: 1, flags: 0, ...fields };
  const out = new ByteWriter();
  writeStep(out, step.action === 'commit' ? COMMIT_CODE : STEP_CODE, step);
  const command = { body: out.view(), scope } as Command;
  return { write: pendingWrite(step.number), command, step };
}

export interface FakeSnapshot extends Snapshot {
  readonly pages: Snapshot['pages'] & {
    isExpired: boolean;
    occupiedBytes: number;
    isClosed: boolean;
  };
}

export function fakeSnapshot(index: number = 1): FakeSnapshot {
  const pages = {
    isExpired: false,
    occupiedBytes: 0,
    isClosed: false,
    close(): void {
      pages.isClosed = true;
    },
  };
  const settings = { entryBytes: 10_000 };
  return { pages, index, settings, schemaAt: 0, ahead: 0 } as unknown as FakeSnapshot;
}

/** A holder in `main`, with an idle limit of five seconds. */
export function holderOf(begin: Request, database: ActiveDatabase, now = 0): Holder {
  const machine = { isDeleted: false, database: { id: 0, limits: {} } } as StateMachine;
  const given = {
    machine,
    database,
    claim: new Claim({ owner: ADMIN, database: 0 }),
    arrivedAt: now,
    maxIdleMs: 5000,
  };
  return newHolder(begin, given, new Uint8Array(RANDOM_BYTES));
}
