/**
 * Feature level upgrades (`wire/feature-level.ts`, rule C8). A new leader raises a level below the floor immediately. That
 * is safe without the absent members, because only nodes that support the floor can form a quorum with this one. It
 * proposes a higher level when every member, including learners, supports it.
 */
import type { Hello } from '../../transport/contract.ts';
import { amendError, type QuorliteError } from '../../util/error.ts';
import {
  type Entry,
  EntryKind,
  entryPayload,
  makeEntry,
  type ReplicaId,
} from '../../wire/entry.ts';
import {
  decodeLevelChange,
  encodeLevelChange,
  FEATURE_LEVELS,
  floorRefusal,
  LEVEL_FLOOR,
  type LevelRange,
  releaseOf,
} from '../../wire/feature-level.ts';
import type { FeatureStatus } from '../contract.ts';
import type { Node } from '../node.ts';

/**
 * The levels that this node advertises. The option `featureLevel` caps them, but not below the
 * current level.
 */
export function ownLevels({ options, replica }: Node): LevelRange {
  const [oldest, newest] = FEATURE_LEVELS;
  const held = Math.min(newest, options.featureLevel ?? newest);
  return [oldest, Math.max(held, replica.stateMachine.level)];
}

/** Why a peer cannot take part in a cluster at `level`, or null. */
export function levelRefusal(
  level: number,
  node: number,
  [oldest, newest]: LevelRange,
): string | null {
  if (newest < LEVEL_FLOOR) return floorRefusal(node, newest);
  if (level >= oldest && level <= newest) return null;
  const fix = level > newest ? `run ${releaseOf(level)} on it` : 'run an older release on it first';
  return `NOT_SUPPORTED: the cluster has feature level ${level}, but node ${node} supports levels ${oldest} to ${newest}: ${fix}`;
}

/** The highest level that all ranges support. */
export function commonLevel(ranges: readonly LevelRange[]): number {
  return Math.min(...ranges.map(([, newest]) => newest));
}

export class FeatureLevels {
  readonly #node: Node;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Appends the level entry that a leader below the floor needs before any other. Does nothing if the log has one. */
  raiseToFloor(): void {
    const { raft, isBelowFloor } = this.#node.replica;
    if (isBelowFloor && raft.role === 'leader' && this.coming < LEVEL_FLOOR)
      this.#propose(LEVEL_FLOOR);
  }

  /** Proposes an upgrade if all members support one. Called periodically on the leader. */
  step(): void {
    const level = this.#common();
    if (level === null || level <= this.coming || !this.#node.replica.raft.ready) return;
    // A member added by an unapplied change has not been checked for the new level.
    if (this.#unapplied(EntryKind.membership).length === 0) this.#propose(level);
  }

  #propose(level: number): void {
    const payload = encodeLevelChange({
      level,
      isBootstrap: false,
      onServers: this.#isOnServers(),
    });
    const { bytes } = makeEntry(0, 0, EntryKind.level, payload);
    const entry = this.#node.replica.withRaft((core) => core.propose(bytes, EntryKind.level));
    if (typeof entry === 'string') return;
    this.#node.options.logger.info('raising feature level', { to: level, index: entry.index });
  }

  #unapplied(kind: EntryKind): Entry[] {
    const { raft, stateMachine } = this.#node.replica;
    const from = Math.max(raft.firstIndex, stateMachine.applied.index + 1);
    const pending = raft.entries(from, raft.lastIndex, Number.POSITIVE_INFINITY);
    return pending.filter((entry) => entry.kind === kind);
  }

  /** The current level or, on a leader, the level at the end of its log. A joining node must support it. */
  get coming(): number {
    const { raft, stateMachine } = this.#node.replica;
    if (raft.role !== 'leader') return stateMachine.level;
    const entries = this.#unapplied(EntryKind.level);
    const levels = entries.map((entry) => decodeLevelChange(entryPayload(entry)).level);
    return Math.max(stateMachine.level, ...levels);
  }

  /** The highest level that all members support, or null if that is unknown for some member. */
  #common(): number | null {
    const ranges: LevelRange[] = [];
    for (const { replica } of this.#node.replica.raft.membership.members) {
      const range = this.#rangeOf(replica);
      if (range === null) return null;
      ranges.push(range);
    }
    return ranges.length === 0 ? null : commonLevel(ranges);
  }

  #rangeOf(replica: ReplicaId): LevelRange | null {
    if (replica === this.#node.self) return ownLevels(this.#node);
    return this.#helloOf(replica)?.levels ?? null;
  }

  /** An absent member may be a Durable Object, which has too little memory for the defaults of servers. */
  #isOnServers(): boolean {
    const { self, options, replica } = this.#node;
    return replica.raft.membership.members.every(
      (member) => (member.replica === self ? options : this.#helloOf(member.replica))?.server,
    );
  }

  #helloOf(replica: ReplicaId): Hello | undefined {
    const { peers, sleepers } = this.#node;
    return peers.connected(replica)?.peer.hello ?? sleepers.helloOf(replica);
  }

  /** Adds the nodes that block an upgrade to a `NOT_SUPPORTED` error. */
  explain(error: QuorliteError): QuorliteError {
    if (error.code !== 'NOT_SUPPORTED') return error;
    const { waiting } = this.status();
    return waiting === '' ? error : amendError(error, { message: `${error.message}: ${waiting}` });
  }

  status(): FeatureStatus {
    const { replica, options } = this.#node;
    const { level } = replica.stateMachine;
    const [, newest] = ownLevels(this.#node);
    const held = (options.featureLevel ?? FEATURE_LEVELS[1]) < FEATURE_LEVELS[1];
    if (newest <= level) {
      const waiting =
        held && level < FEATURE_LEVELS[1] ? 'limited by the featureLevel option of this node' : '';
      return { level, newest: FEATURE_LEVELS[1], waiting };
    }
    return { level, newest: FEATURE_LEVELS[1], waiting: this.#waitsFor(level) };
  }

  #waitsFor(level: number): string {
    const { members } = this.#node.replica.raft.membership;
    const reasons: string[] = [];
    for (const { replica, node } of members) {
      const range = this.#rangeOf(replica);
      if (range === null) reasons.push(`node ${node}, which is unreachable`);
      else if (range[1] <= level)
        reasons.push(`node ${node}, which supports up to level ${range[1]}`);
    }
    return reasons.length === 0 ? '' : `waits for ${reasons.join('; ')}`;
  }
}
