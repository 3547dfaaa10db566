/** Long polling for module reads. */
import type { StatementResult } from '../../wire/result.ts';
import type { ModuleResult } from './contract.ts';
import type { ModuleRecords } from './records.ts';

/** A module read that has no result yet. */
export interface PendingRead {
  /** How long it may wait for a change, milliseconds. */
  readonly waitMs: number;
  /** Identifies the awaited record. Many reads may share a subject. */
  readonly subject: string;
  /** Whether the subject has changed since the last call. */
  subjectChanged(): boolean;
  /** Whether this read may now have a different result. */
  hasChanged(): boolean;
}

/**
 * Adds a `PendingRead` to a result with `waitMs`. Thousands may wait, so it retains nothing of the
 * original read.
 */
export function waiting(
  section: string,
  records: Pick<ModuleRecords<unknown>, 'watch'>,
  { columns, rows, waitMs, waitsFor, isOver }: ModuleResult,
): StatementResult & { readonly pending: PendingRead } {
  const changed = records.watch(waitsFor);
  const pending: PendingRead = {
    waitMs: waitMs!,
    subject: `${section} ${waitsFor ?? ''}`,
    subjectChanged: records.watch(waitsFor),
    hasChanged: isOver === undefined ? changed : () => changed() && isOver(),
  };
  return { rowsAffected: 0, lastInsertRowid: 0, columns, rows, pending };
}
