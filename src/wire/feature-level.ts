/**
 * Which feature levels this release can apply, and which release brought each. A level is a replicated number that says
 * what the entries of a log may do. Releases run beside each other while the nodes of a cluster are exchanged one by
 * one, and every replica must make the same of every entry: what a release does differently it does from a level on
 * that all members can apply.
 *
 * | level | since | brings |
 * | --- | --- | --- |
 * | 1 | 0.1 | |
 * | 2 | 0.2 | a statement's own ids and counts, foreign keys off in every script, barred numbers, guards that see through every join, operations of modules, this level itself |
 * | 3 | 0.3 | table rebuilds that keep child rows, foreign key checks of affected tables only, `PRAGMA quorlite_counters`, Up sections and the number 0 in migrations, `numberBinding`, LRU cache eviction, cache reservations |
 */
import { ByteReader, ByteWriter } from './bytes.ts';
import { QuorliteError } from './error.ts';

/** Oldest and newest level that a release can apply. */
export type LevelRange = readonly [oldest: number, newest: number];

/** What this release can apply. */
export const FEATURE_LEVELS: LevelRange = [1, 3];

/** What a peer that says nothing about it can apply. */
export const FIRST_LEVELS: LevelRange = [1, 1];

/** The release that brought each level, for people. */
const RELEASES: readonly string[] = ['', '0.1', '0.2', '0.3'];

/** Names the releases that can apply `level`. */
export function releaseOf(level: number): string {
  const release = RELEASES[level];
  return release === undefined ? 'a newer release' : `Quorlite ${release} or newer`;
}

/** What an entry that raises the level says. */
export interface LevelChange {
  /** In force from the next entry on. */
  readonly level: number;
  /** The cluster begins with it, and with the settings of new clusters. */
  readonly founding: boolean;
}

const FLAG_FOUNDING = 1;

/** The payload of such an entry. */
export function encodeLevelChange({ level, founding }: LevelChange): Uint8Array {
  const out = new ByteWriter(8);
  out.uint(level);
  out.u8(founding ? FLAG_FOUNDING : 0);
  return out.take();
}

/** The opposite of `encodeLevelChange`; what later releases append belongs to a level that is refused. */
export function decodeLevelChange(payload: Uint8Array): LevelChange {
  const input = new ByteReader(payload);
  return { level: input.uint(), founding: (input.u8() & FLAG_FOUNDING) !== 0 };
}

/** Throws `NOT_SUPPORTED` when this release cannot apply `level`. */
export function requireLevel(level: number, what: string): void {
  const [oldest, newest] = FEATURE_LEVELS;
  if (level >= oldest && level <= newest) return;
  throw new QuorliteError(
    'NOT_SUPPORTED',
    `${what} has feature level ${level}, but this release supports ${oldest} to ${newest}`,
    { outcome: 'unknown', hint: `run ${releaseOf(level)} on this node` },
  );
}
