/**
 * The log format of an interactive transaction. It is a `txn` of all statements, including reads
 * and failed ones, each with its timestamp and a digest of its result. A replay that produces the
 * same digests has run the same transaction.
 *
 *     field `transcript`: 32 B seed, then per statement u8 flags, uint wall, uint digest,
 *     and with `FLAG_IDS` its ids (`../sequences/id-ranges.ts`)
 *     (empty if the transaction was lost)
 *
 * With `FLAG_CALLS`, module operations follow the statements: the check of a distributed lock, and those that the
 * transaction has added to its commit. They have no notes.
 */
import { must } from '../../util/assert.ts';
import type { QuorliteError } from '../../util/error.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { SEED_BYTES } from '../../wire/command.ts';
import { Digest } from '../../wire/digest.ts';
import type { HeldLock } from '../../wire/held-lock.ts';
import { fencingStatement } from '../../wire/modules/locks/fencing.ts';
import {
  FLAG_CALLS,
  FLAG_SLOW,
  FLAG_TRANSCRIPT,
  Op,
  writeStatement,
} from '../../wire/operation.ts';
import type { StatementResult } from '../../wire/result.ts';
import * as Since from '../../wire/since.ts';
import type { CommandContext } from '../database/executor.ts';
import { type IdRanges, readIdRanges, writeIdRanges } from '../sequences/id-ranges.ts';
import type { Sliced } from '../time-slicing.ts';
import { engineMessage } from '../wording.ts';

/** The SQL may contain several statements. Shares a byte with `FLAG_DISTINCT`. */
export const FLAG_SCRIPT = 1;
/** From level 4: the statement runs at the time of its log entry, not at `wall`. */
export const FLAG_ENTRY_TIME = 2;
/** From level 4: `lastInsertRowid` may differ from the one that the leader returned. The commit returns the final one. */
export const FLAG_ANY_ID = 4;
/** From level 5: the statement has drawn ids from sequences, and uses them again. */
export const FLAG_IDS = 8;
/** Maximum transcript bytes per statement, besides its ids. */
export const NOTE_BYTES = 17;
/** Words digested between two clock checks. */
const WORDS_PER_CLOCK_CHECK = 100_000;

/** The inputs of a statement besides its SQL and parameters. */
export interface StatementInputs {
  /** Position in the transaction, which seeds its random numbers. */
  readonly position: number;
  readonly flags: number;
  readonly wall: number;
}

export interface Recorded extends StatementInputs {
  /** SQL and parameters, encoded as in a `txn`. */
  readonly bytes: Uint8Array;
  /** Set when it begins to run, and again if another write overtakes the transaction. */
  wall: number;
  /** Set when it has run. */
  digest: number;
  /** Its digest under `FLAG_ANY_ID`. */
  anyIdDigest?: number;
  /** The ids that belong to it, once it has needed any from a sequence. */
  ids?: IdRanges;
}

/** The results of a statement or script, or its error. */
export type Answer = readonly StatementResult[] | QuorliteError;

/**
 * Proposed for a transaction that the leader has lost. It fails, unless its session or key shows
 * that it has already committed.
 */
export const LOST_TRANSCRIPT: Uint8Array = /* @__PURE__ */ Uint8Array.of(
  Op.txn,
  FLAG_TRANSCRIPT,
  0,
  0,
);

/** `flags` are added to those of every statement. */
export function encodeTranscript(
  seed: Uint8Array,
  statements: readonly Recorded[],
  slow: boolean,
  flags: number = 0,
  lock?: HeldLock,
  calls: readonly { readonly bytes: Uint8Array }[] = [],
): Uint8Array {
  const notes = new ByteWriter(seed.length + (statements.length + 1) * NOTE_BYTES);
  let bytes = 0;
  notes.raw(seed);
  for (const statement of statements) {
    notes.u8(statement.flags | flags | (statement.ids ? FLAG_IDS : 0));
    notes.uint(statement.wall);
    notes.uint(flags & FLAG_ANY_ID ? must(statement.anyIdDigest) : statement.digest);
    if (statement.ids) writeIdRanges(notes, statement.ids);
    bytes += statement.bytes.length;
  }
  for (const call of calls) bytes += call.bytes.length;
  const callCount = calls.length + (lock ? 1 : 0);
  const out = new ByteWriter(notes.length + bytes + 32);
  out.u8(Op.txn);
  out.u8(FLAG_TRANSCRIPT | (slow ? FLAG_SLOW : 0) | (callCount > 0 ? FLAG_CALLS : 0));
  out.blob(notes.view());
  out.uint(statements.length + callCount);
  for (const statement of statements) out.raw(statement.bytes);
  if (lock) writeStatement(out, fencingStatement(lock), statements.length);
  for (const call of calls) out.raw(call.bytes);
  return out.view();
}

/** A copy of an encoded transcript, with `FLAG_ENTRY_TIME` in every statement. */
export function withEntryTime(transcript: Uint8Array): Uint8Array {
  const copy = new Uint8Array(transcript);
  const notes = new ByteReader(new ByteReader(copy, 2).blob(), SEED_BYTES);
  while (notes.remaining > 0) {
    notes.bytes[notes.at]! |= FLAG_ENTRY_TIME;
    const [flags] = [notes.u8(), notes.uint(), notes.uint()];
    if (flags & FLAG_IDS) readIdRanges(notes);
  }
  return copy;
}

/** The values of `lastInsertRowid` other than 0. */
export function rowIdsOf(answer: Answer): (number | bigint)[] {
  if ('code' in answer) return [];
  return answer.map(({ lastInsertRowid }) => lastInsertRowid).filter((id) => id !== 0);
}

/** What `FLAG_ANY_ID` compares: only whether a result has a row id, so that the client can match the final ids in order. */
export function withAnyIds(answer: Answer): Answer {
  if ('code' in answer) return answer;
  return answer.map((result) => ({
    ...result,
    lastInsertRowid: Number(result.lastInsertRowid !== 0),
  }));
}

/**
 * A 53-bit digest of everything that a caller can observe in a result, keyed by the transaction's
 * seed.
 */
export function* digestOf(
  answer: Answer,
  seed: Uint8Array,
  { slicer, level }: Pick<CommandContext, 'slicer' | 'level'>,
): Sliced<number> {
  const digest = new Digest(seed);
  if ('code' in answer) {
    const { code, sqliteCode = null, statement = null, message } = answer;
    const text = level >= Since.wordingFreeState ? engineMessage(answer) : message;
    digest.add([code, sqliteCode, statement, code === 'SQL_CONSTRAINT' ? text : null]);
    return digest.value;
  }
  for (const { rowsAffected, lastInsertRowid, columns = [], rows = [] } of answer) {
    digest.add([rowsAffected, lastInsertRowid, rows.length]);
    digest.add(columns.map(({ name }) => name));
    for (const row of rows) {
      digest.add(row);
      if (digest.words < WORDS_PER_CLOCK_CHECK) continue;
      digest.words = 0;
      if (slicer.due()) yield;
    }
  }
  return digest.value;
}
