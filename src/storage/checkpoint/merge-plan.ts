/**
 * Size-tiered compaction of checkpoint files, as in Bigtable's merging compaction and Cassandra's
 * size tiers. The oldest file is the base, which contains everything.
 *
 * A file's level is the logarithm of its size. `CHECKPOINT_FAN_IN` adjacent files of one level are
 * merged into one of about the next level, so a changed page is rewritten once per level. The base
 * is rewritten when the deltas together exceed a share of it. For a database of n bytes, write
 * amplification is O(log n), and each level has at most `CHECKPOINT_FAN_IN` - 1 deltas.
 */
import { CHECKPOINT_DELTA_SHARE, CHECKPOINT_FAN_IN, CHECKPOINT_LEVEL_BYTES } from '../limits.ts';

/**
 * Returns the position of the oldest file to merge into the new one, along with all newer files:
 * `sizes.length` for none, 0 for all.
 *
 * `sizes` are the file sizes, oldest first, and `cutBytes` estimates the new changes. Files below
 * `levelBytes` are level 0. At most `mostBytes` of existing files are merged. Later plans correct
 * for a result that is smaller or larger than estimated.
 *
 * @example
 * firstToMerge([1e9, 1e6, 1e6, 1e6], 1e6); // 1: four files of one level
 */
export function firstToMerge(
  sizes: readonly number[],
  cutBytes: number,
  levelBytes: number = CHECKPOINT_LEVEL_BYTES,
  mostBytes: number = Number.POSITIVE_INFINITY,
): number {
  const [base = 0, ...deltas] = sizes;
  const older = deltas.reduce((sum, bytes) => sum + bytes, 0);
  const outgrown = older + cutBytes > base * CHECKPOINT_DELTA_SHARE;
  if (outgrown && base + older <= mostBytes) return 0;
  let from = sizes.length;
  /** Bytes chosen for merging so far, and bytes of the files between those and the current one. */
  let merged = cutBytes;
  let between = 0;
  /** The highest level so far, and the number of files counted towards it. */
  let level = levelOf(merged, levelBytes);
  let similar = 1;
  for (let i = sizes.length - 1; i >= 1; i--) {
    const own = levelOf(sizes[i]!, levelBytes);
    between += sizes[i]!;
    if (own > level) {
      level = own;
      similar = 0;
    }
    similar++;
    // Smaller adjacent files are merged too, or they would separate files of similar size.
    const smaller = from === i + 1 && own < levelOf(merged, levelBytes);
    if (!smaller && similar < CHECKPOINT_FAN_IN) continue;
    if (merged - cutBytes + between > mostBytes) break;
    from = i;
    merged += between;
    between = 0;
    level = levelOf(merged, levelBytes);
    similar = 1;
  }
  return from;
}

/** Like `firstToMerge`, but without new changes. Returns null if no merge is due. */
export function firstOfDue(sizes: readonly number[], levelBytes?: number): number | null {
  const from = firstToMerge(sizes.slice(0, -1), sizes.at(-1) ?? 0, levelBytes);
  return from < sizes.length - 1 ? from : null;
}

/** 0 below `levelBytes`, and one more for each `CHECKPOINT_FAN_IN` times that. */
function levelOf(bytes: number, levelBytes: number): number {
  let level = 0;
  for (let edge = levelBytes; bytes >= edge; edge *= CHECKPOINT_FAN_IN) level++;
  return level;
}
