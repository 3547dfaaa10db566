/**
 * Encodes and hashes large HTTP writes in time slices, so that they do not block the event loop.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import type { ByteWriter } from '../wire/bytes.ts';
import { beginStatement, beginTransaction, type Operation } from '../wire/operation.ts';
import { writeParams } from '../wire/value.ts';
import { type Clock, Slice } from './turns.ts';

/** An operation with more parameter lists is encoded in time slices. */
const MANY_LISTS = 1000;
/** Bytes hashed between clock checks. */
const HASH_BYTES = 256 * 1024;

export function hasManyLists(operation: Operation): operation is Operation & { op: 'txn' } {
  if (operation.op !== 'txn') return false;
  let lists = 0;
  for (const { many } of operation.statements) lists += many?.length ?? 1;
  return lists > MANY_LISTS;
}

/**
 * Equivalent to `writeOperation`, in time slices. The values come from validated JSON, so none is
 * rejected.
 */
export async function writeInTurns(
  clock: Clock,
  out: ByteWriter,
  operation: Operation & { op: 'txn' },
): Promise<void> {
  const slice = new Slice(clock);
  beginTransaction(out, operation);
  for (const statement of operation.statements) {
    beginStatement(out, statement);
    for (const params of statement.many ?? [statement.params]) {
      writeParams(out, params);
      if (slice.isOver) await slice.next();
    }
  }
}

export async function hashInTurns(clock: Clock, bytes: Uint8Array): Promise<Uint8Array> {
  const slice = new Slice(clock);
  const hash = sha256.create();
  for (let at = 0; at < bytes.length; at += HASH_BYTES) {
    hash.update(bytes.subarray(at, at + HASH_BYTES));
    if (slice.isOver) await slice.next();
  }
  return hash.digest();
}
