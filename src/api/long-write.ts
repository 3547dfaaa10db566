/**
 * Encodes and hashes large HTTP writes in time slices, so that they do not block the event loop.
 */
import { sha256 } from '@noble/hashes/sha2.js';
import { type ByteWriter, type EncodedTexts, SQL_TEXT } from '../wire/bytes.ts';
import { encodeLongText, LONG_TEXT_UNITS } from '../wire/long-text.ts';
import { beginStatement, beginTransaction, type Operation } from '../wire/operation.ts';
import { type Params, writeParams } from '../wire/value.ts';
import { type Clock, runInSlices, TimeSlice } from './time-slice.ts';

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
export async function writeInSlices(
  clock: Clock,
  out: ByteWriter,
  operation: Operation & { op: 'txn' },
): Promise<void> {
  const slice = new TimeSlice(clock);
  beginTransaction(out, operation);
  for (const statement of operation.statements) {
    beginStatement(out, statement);
    for (const params of statement.many ?? [statement.params]) {
      writeParams(out, params);
      if (slice.isOver) await slice.next();
    }
  }
}

export async function hashInSlices(clock: Clock, bytes: Uint8Array): Promise<Uint8Array> {
  const slice = new TimeSlice(clock);
  const hash = sha256.create();
  for (let at = 0; at < bytes.length; at += HASH_BYTES) {
    hash.update(bytes.subarray(at, at + HASH_BYTES));
    if (slice.isOver) await slice.next();
  }
  return hash.digest();
}

export interface LongTexts {
  readonly encoded: EncodedTexts;
  /** Total size of the encoded strings and of the blob values. */
  readonly bytes: number;
}

/**
 * Encodes an operation's long SQL and string values ahead of the write. Throws `BAD_REQUEST` for
 * SQL that `writeOperation` would reject.
 */
export async function encodeLongTexts(clock: Clock, operation: Operation): Promise<LongTexts> {
  const encoded = new Map<string, readonly Uint8Array[]>();
  const slice = new TimeSlice(clock);
  let bytes = 0;
  for (const text of textsOf(operation)) {
    if (text instanceof Uint8Array) bytes += text.length;
    if (typeof text !== 'string' || text.length < LONG_TEXT_UNITS) continue;
    const pieces = await runInSlices(encodeLongText(text, SQL_TEXT), slice);
    encoded.set(text, pieces);
    for (const { length } of pieces) bytes += length;
  }
  if (encoded.size > 0) await slice.next();
  return { encoded, bytes };
}

function* textsOf(operation: Operation): Iterable<unknown> {
  switch (operation.op) {
    case 'migrate':
      for (const { sql } of operation.migrations) yield sql;
      return;
    case 'batch':
      yield operation.sql;
      return;
    case 'execute':
      yield operation.sql;
      yield* valuesOf(operation.params);
      return;
    case 'txn':
      for (const { sql, params, many } of operation.statements) {
        yield sql;
        yield* valuesOf(params);
        for (const list of many ?? []) yield* valuesOf(list);
      }
      return;
    case 'call':
      yield* valuesOf(operation.params);
      return;
    case 'action':
    case 'share':
    case 'upload':
    case 'openSession':
    case 'closeSession':
    case 'evictSession':
    case 'tick':
    case 'settings':
      return;
    default:
      operation satisfies never;
  }
}

/** Skips malformed strings. `writeOperation` rejects them, and can name the parameter. */
function* valuesOf(params: Params<unknown> = []): Iterable<unknown> {
  for (const value of Object.values(params)) {
    if (typeof value !== 'string' || (value.length >= LONG_TEXT_UNITS && value.isWellFormed())) {
      yield value;
    }
  }
}
