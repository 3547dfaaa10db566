/** Encodes the argument of `addToCommit` as a statement of a `txn`. */
import { badRequest } from '../../util/error.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import { checkLock, fencingStatement } from '../../wire/modules/locks/fencing.ts';
import { callOfPart } from '../../wire/modules/transaction-parts.ts';
import { beginStatement, type CallStatement } from '../../wire/operation.ts';
import { writeParams } from '../../wire/value.ts';
import type { CommitOperation } from './contract.ts';

/** `database` is that of the transaction. Throws `BAD_REQUEST`. */
export function encodeCommitOperation(
  operation: CommitOperation,
  database: string | undefined,
): Uint8Array {
  const call = callOf(Object(operation), database);
  if (!call)
    throw badRequest(
      'addToCommit expects one object with either a topic, a cache, a counter or a lock',
    );
  const out = new ByteWriter();
  beginStatement(out, call);
  writeParams(out, call.params);
  return out.view();
}

function callOf(operation: CommitOperation, database: string | undefined): CallStatement | null {
  if (!('lock' in operation)) return callOfPart(operation);
  if (Object.keys(operation).length > 1) return null;
  const lock = checkLock(operation.lock, database);
  return lock ? fencingStatement(lock) : null;
}
