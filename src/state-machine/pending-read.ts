/** What a read of a module waits for that has nothing to tell yet. */
import type { StatementResult } from '../wire/result.ts';
import type { ModuleAnswer } from './module.ts';
import type { ModuleRecords } from './module-records.ts';

/** A read of a module that has nothing to tell yet. */
export interface PendingRead {
  /** How long it may wait for a change, milliseconds. */
  readonly waitMs: number;
  /** What it waits for; many reads may have the same subject. */
  readonly subject: string;
  /** Whether the subject has changed since this was asked last. */
  subjectChanged(): boolean;
  /** Whether it has changed so that this read may be answered otherwise. */
  hasChanged(): boolean;
}

/** An answer with `waitMs` as one that waits for `records`. Thousands may wait: it holds on to nothing of the read that gave it. */
export function waiting(
  section: string,
  records: Pick<ModuleRecords<unknown>, 'watch'>,
  { columns, rows, waitMs, waitsFor, isOver }: ModuleAnswer,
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
