/**
 * Results of internal operations. Released formats have no type for them, so they are encoded in the two counters of a
 * statement's result. Only this file knows which counter holds what.
 */
import type { StatementResult } from './result.ts';

/** Starts the response to a transaction's step. */
export interface StepHead {
  /** One of `State`. */
  readonly state: number;
  readonly ticket: number;
}

export function encodeStepHead({ state, ticket }: StepHead): StatementResult {
  return { rowsAffected: state, lastInsertRowid: ticket };
}

export function decodeStepHead(result: StatementResult): StepHead {
  return { state: result.rowsAffected, ticket: Number(result.lastInsertRowid) };
}

/** The response to the begin of a transaction says whether the leader accepts `FLAG_PIPELINED`. */
export function encodePipelining(isAccepted: boolean): StatementResult[] {
  return isAccepted ? [{ rowsAffected: 0, lastInsertRowid: 0 }] : [];
}

export function decodePipelining(results: readonly StatementResult[]): boolean {
  return results.length > 0;
}

/** The response to the begin of a bare lock. */
export interface LockGrant {
  /** The lock is revoked after this long without a keep-alive. 0 from a leader that has no bare locks. */
  readonly maxIdleMs: number;
  readonly isExclusive: boolean;
}

export function encodeLockGrant({ maxIdleMs, isExclusive }: LockGrant): StatementResult[] {
  return [{ rowsAffected: maxIdleMs, lastInsertRowid: Number(isExclusive) }];
}

export function decodeLockGrant([result]: readonly StatementResult[]): LockGrant {
  return { maxIdleMs: result?.rowsAffected ?? 0, isExclusive: result?.lastInsertRowid === 1 };
}

/** The response to a node that borrows the write lock. */
export interface LoanGrant {
  /** The leader's date. */
  readonly wall: number;
  /** Every earlier write is at or before this log index, which may not be committed yet. */
  readonly index: number;
}

export function encodeLoanGrant({ wall, index }: LoanGrant): StatementResult[] {
  return [{ rowsAffected: index, lastInsertRowid: wall }];
}

export function decodeLoanGrant([result]: readonly StatementResult[]): LoanGrant {
  return { wall: Number(result!.lastInsertRowid), index: result!.rowsAffected };
}

/** The response to the keep-alive of a loan. */
export interface LoanState {
  /** The number of writes and transactions that wait for it. */
  readonly waiting: number;
  /** Whether no further transaction may start under it. */
  readonly isRecalled: boolean;
}

export function encodeLoanState({ waiting, isRecalled }: LoanState): StatementResult[] {
  return [{ rowsAffected: waiting, lastInsertRowid: Number(isRecalled) }];
}

/** A lost loan has no result. */
export function decodeLoanState([result]: readonly StatementResult[]): LoanState {
  if (result === undefined) return { waiting: 0, isRecalled: true };
  return { waiting: result.rowsAffected, isRecalled: Number(result.lastInsertRowid) === 1 };
}

/** The first id of a block that was reserved from a sequence. */
export function encodeReservation(first: bigint): StatementResult {
  const isSafe = first <= Number.MAX_SAFE_INTEGER;
  return { rowsAffected: 0, lastInsertRowid: isSafe ? Number(first) : first };
}

/** Returns 0 if nothing was reserved. */
export function decodeReservation(result: StatementResult | null): bigint {
  return BigInt(result?.lastInsertRowid ?? 0);
}

/** The result of zeroing unused space: how many pages another write has changed since the sender read them. */
export function encodeChangedPages(count: number): StatementResult {
  return { rowsAffected: count, lastInsertRowid: 0 };
}

export function decodeChangedPages(result: StatementResult): number {
  return result.rowsAffected;
}
