/** The record of copied tables at feature level 7. */
import type { LogIndex } from '../../../../wire/entry.ts';
import type { TableMarks } from '../../../database/table-marks.ts';

/** The changes of the table that its copy may lack. */
export const Missed = { nothing: 0, inserts: 1, anything: 2 } as const;

/** Names are folded. */
export interface Copy {
  readonly table: string;
  readonly copy: string;
  /** Whether the copy is meant to replace the table. Otherwise only its rename shows that. */
  readonly isReplacement: boolean;
  /** The sender of the last statement that has copied rows (`wire/sender.ts`). */
  readonly sender: number;
  /** Whether that statement had a condition. */
  readonly isPartial: boolean;
  readonly missed: number;
}

export const NO_COPIES: readonly Copy[] = [];

/** Bounds on the record. They decide the state hash, so a change needs a new feature level. */
const MAX = { copies: 32, nameLength: 128 } as const;

/** Whether the copy already has the table's former name. Writers then use the copy, so the table is not watched. */
export function hasTakenOver({ table, copy, isReplacement }: Copy): boolean {
  return isReplacement && table.includes(copy);
}

export function readCopies(note: string): readonly Copy[] {
  return note === '' ? NO_COPIES : JSON.parse(note);
}

/** Above the limit, it keeps the newest copies, and replacements before others. */
export function writeCopies(tables: TableMarks, copies: readonly Copy[]): void {
  const kept = copies
    .filter(({ table, copy }) => Math.max(table.length, copy.length) <= MAX.nameLength)
    .sort((a, b) => Number(a.isReplacement) - Number(b.isReplacement))
    .slice(-MAX.copies);
  tables.note = kept.length === 0 ? '' : JSON.stringify(kept);
}

/** Marks the tables that the entry at `index` has changed without a statement. */
export function markChanged(tables: TableMarks, index: LogIndex): void {
  const isChanged = (name: string): boolean => tables.changedAt(name) === index;
  const copies = readCopies(tables.note).map((one) => {
    // A schema change counts as a change of every table, so it does not show that the copy has followed.
    const hasFollowed = isChanged(one.copy) && tables.schemaChangedAt !== index;
    const isMissed = isChanged(one.table) && !hasFollowed && !hasTakenOver(one);
    return isMissed ? { ...one, missed: Missed.anything } : one;
  });
  writeCopies(tables, copies);
}
