/**
 * Feature levels. The level is a replicated number that defines how log entries are applied. During
 * a rolling upgrade, replicas of different releases must compute the same results, so new behaviour
 * is tied to a level that all members support. `since.ts` lists what each level adds.
 */

import { QuorliteError } from '../util/error.ts';
import { ByteReader, ByteWriter } from './bytes.ts';
import * as Since from './since.ts';

/** Oldest and newest level that a release can apply. */
export type LevelRange = readonly [oldest: number, newest: number];

/** The levels that this release can apply. */
export const FEATURE_LEVELS: LevelRange = [1, 8];

/**
 * The lowest level at which this release serves. Lower levels are only replayed: a leader raises them to this one before
 * anything else, and peers that lack it are refused.
 */
export const LEVEL_FLOOR = 7;

/** The levels of release 0.1, which neither reports nor stores any. */
export const FIRST_LEVELS: LevelRange = [1, 1];

/** The release that introduced each level, for messages. */
const RELEASES: readonly string[] = ['', '0.1', '0.2', '0.3', '0.4', '0.5', '0.6', '0.7', '0.8'];

/** Names the releases that can apply `level`. */
export function releaseOf(level: number): string {
  const release = RELEASES[level];
  return release === undefined ? 'a newer release' : `Quorlite ${release} or newer`;
}

/** The reason to refuse a node whose newest level is below the floor. Both nodes log it. */
export function floorRefusal(node: number, newest: number): string {
  return (
    `NOT_SUPPORTED: node ${node} supports feature levels up to ${newest}, but its peer requires level ${LEVEL_FLOOR}: ` +
    `run ${releaseOf(LEVEL_FLOOR)} on node ${node}, and remove its featureLevel option if it has one`
  );
}

/** The payload of a `level` entry. */
export interface LevelChange {
  /** Takes effect with the next entry. */
  readonly level: number;
  /** The entry is part of the bootstrap, so the default settings for new clusters apply too. */
  readonly isBootstrap: boolean;
  /** All members run on Node.js, Deno or Bun, so the default settings for servers apply too. From level 3. */
  readonly onServers?: boolean | undefined;
}

const FLAG_BOOTSTRAP = 1;
const FLAG_ON_SERVERS = 2;

export function encodeLevelChange({ level, isBootstrap, onServers }: LevelChange): Uint8Array {
  const out = new ByteWriter(8);
  out.uint(level);
  out.u8(
    (isBootstrap ? FLAG_BOOTSTRAP : 0) |
      (onServers && level >= Since.largerLimits ? FLAG_ON_SERVERS : 0),
  );
  return out.take();
}

/** Trailing bytes are ignored: only a level that this release rejects anyway can have them. */
export function decodeLevelChange(payload: Uint8Array): LevelChange {
  const input = new ByteReader(payload);
  const [level, flags] = [input.uint(), input.u8()];
  const isBootstrap = (flags & FLAG_BOOTSTRAP) !== 0;
  return { level, isBootstrap, ...((flags & FLAG_ON_SERVERS) !== 0 && { onServers: true }) };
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
