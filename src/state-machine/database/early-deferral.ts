/**
 * Linearizable reads wait for every committed entry, including the first attempt of a long write. In an entry that a
 * leader with threads has marked, that attempt therefore stops early (decision 0045).
 */
import { interruptedError, type SqlError } from '../../../wasm/engine.ts';
import { STATEMENT_STEP_MARGIN } from '../../../wasm/limits.ts';
import { FLAG_TRANSCRIPT, Op } from '../../wire/operation.ts';
import { type Features, featureOperationAt } from '../features.ts';
import type { ClusterSettings } from '../settings/settings.ts';

/** One statement may take the steps of a command divided by this. */
const STATEMENT_DIVISOR = 10;

/**
 * Stops an attempt before a statement that changes the schema or the statistics of a large database. Every attempt would
 * reach that statement, so unlike another limit it needs no canonical run.
 */
export const LARGE_SCHEMA_CHANGE: SqlError = interruptedError('steps');

/**
 * Whether the operation at `start` may be deferred early. A deferred commit of an interactive transaction would be
 * overtaken, and the operations of features bound their own work.
 */
export function mayDeferEarly(features: Features, bytes: Uint8Array, start: number): boolean {
  const isTranscript = bytes[start] === Op.txn && (bytes[start + 1]! & FLAG_TRANSCRIPT) !== 0;
  return !isTranscript && featureOperationAt(features, bytes, start) === undefined;
}

/** The soft or the hard limit on the steps of one statement. */
export function statementSteps(
  { softSteps, hardSteps }: ClusterSettings,
  canonical: boolean,
): number {
  const soft = Math.ceil(softSteps / STATEMENT_DIVISOR);
  if (!canonical) return soft;
  return Math.max(Math.ceil(hardSteps / STATEMENT_DIVISOR), soft + STATEMENT_STEP_MARGIN);
}
