/** Reads and writes the replicated records of bare locks, with which a lock outlives its leader (decision 0058). */

import type { StateMachine } from '../../state-machine/contract.ts';
import { type LockRecord, writeLocks } from '../../state-machine/modules/write-locks.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { FORGET_LOCK, RECORD_LOCK } from '../../wire/modules/write-locks.ts';
import { writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { encodeCommand, NO_SESSION, operationBytes } from '../writes/encode-command.ts';
import type { Host } from './host.ts';

type Done = (outcome: CommandOutcome) => void;

export function lockRecords(main: StateMachine): Map<DatabaseId, LockRecord> {
  const records = [...(main.modules?.recordsIfAny(writeLocks)?.all() ?? [])];
  return new Map(records.map(([key, record]) => [Number(key), record]));
}

export function recordLock(host: Host, database: DatabaseId, lock: LockRecord, done: Done): void {
  propose(host, RECORD_LOCK, [database, lock.id, lock.ticket, Number(lock.isExclusive)], done);
}

/** If this fails, the next leader restores the lock, and revokes it when no keep-alive arrives. */
export function forgetLock(host: Host, database: DatabaseId, id: string): void {
  propose(host, FORGET_LOCK, [database, id], () => {});
}

function propose(
  { replica }: Host,
  { code }: ModuleOperation,
  params: (string | number)[],
  done: Done,
): void {
  const operation = operationBytes((out) => writeOperation(out, { op: 'call', code, params }));
  replica.proposals.proposeAlone(encodeCommand(NO_SESSION, operation), false, done);
}
