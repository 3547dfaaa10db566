/** The replicated record of the tables that were copied recently. It is stored as the note of the `TableMarks`. */

/** A copy of a table, of which there can be several. Names are folded. */
export interface Copy {
  readonly table: string;
  readonly copy: string;
  /** The date of the last statement that has copied rows. */
  readonly at: number;
  /** Whether another transaction has changed the table since. */
  readonly isChanged: boolean;
}

/** A record of feature level 7. */
interface UndatedCopy {
  readonly table: string;
  readonly copy: string;
  readonly isReplacement: boolean;
  readonly missed: number;
}

export const NO_COPIES: readonly Copy[] = [];

/** These decide the state hash, so a change needs a new feature level. */
const MAX = { copies: 128, nameLength: 128, ageMs: 3_600_000 } as const;

/** The date can also be set back. */
export function isRecent({ at }: Copy, wall: number): boolean {
  return Math.abs(wall - at) < MAX.ageMs;
}

/** The recent copies. An unfinished rebuild of feature level 7 counts as made at `wall`. */
export function readCopies(note: string, wall: number): readonly Copy[] {
  if (note === '') return NO_COPIES;
  return (JSON.parse(note) as (Copy | UndatedCopy)[]).flatMap((one) => {
    if ('at' in one) return isRecent(one, wall) ? [one] : [];
    const { table, copy, isReplacement, missed } = one;
    return isReplacement ? [{ table, copy, at: wall, isChanged: missed > 0 }] : [];
  });
}

/** Above the limit, it keeps the newest copies. */
export function noteOf(copies: readonly Copy[]): string {
  const kept = copies
    .filter(({ table, copy }) => Math.max(table.length, copy.length) <= MAX.nameLength)
    .slice(-MAX.copies);
  return kept.length === 0 ? '' : JSON.stringify(kept);
}
