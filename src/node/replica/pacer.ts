/**
 * Which messages of a leader wait for others to go with, since a message costs as much as dozens of writes. To the core that is a
 * network which delays them.
 *
 * A commit notice, a heartbeat that only tells how far a follower may apply, waits for one turn of the loop: the next append usually
 * follows at once and carries the same.
 *
 * Under steady load, appends go at once only to as many followers as a majority takes: those that have answered first. The others get
 * them joined, every `sendGatherMs`, and so sync less often, too. When a prompt one stalls, another overtakes it and has its place.
 */
import type { NodeLimits } from '../../config/limits.ts';
import type { TimerHandle, Timers } from '../../platform/contract.ts';
import {
  type Entry,
  EntryKind,
  entryIsSlow,
  type LogIndex,
  type ReplicaId,
} from '../../wire/entry.ts';
import type { Membership } from '../../wire/membership.ts';
import { type Message, MessageType } from '../../wire/message.ts';

/** Load is steady after so many appends of which each came within `sendGatherMs` of the one before. */
const STEADY_APPENDS = 16;
/** Joined entries of so many bytes wait no longer. */
const GATHERED_BYTES = 64 * 1024;

/** What the pacer needs of a loop. */
export interface PacerHost {
  readonly limits: Pick<NodeLimits, 'sendGatherMs' | 'maxAppendBytes'>;
  readonly timers: Timers;
  now(): number;
  membership(): Membership;
  /** Whether somebody at this node waits for what is committed. */
  isAwaited(): boolean;
  send(message: Message): void;
}

class Follower {
  /** What it acknowledged last, and as which of all answers. */
  match: LogIndex = 0;
  answer = 0;
  appendedAt = 0;
  steadyFor = 0;
  notice: Message | null = null;
  noticedIn = 0;
  /** The first append that waits, with the entries and the commit index of all. */
  joined: (Message & { commit: LogIndex; entries: Entry[] }) | null = null;
  bytes = 0;
}

/** See the file's comment. */
export class Pacer {
  readonly #host: PacerHost;
  readonly #followers = new Map<ReplicaId, Follower>();
  #turn = 0;
  #answers = 0;
  #timer: TimerHandle | null = null;

  constructor(host: PacerHost) {
    this.#host = host;
  }

  /** Sends a message, now or soon. */
  send(message: Message): void {
    const { type, to } = message;
    if (type === MessageType.append) this.#append(this.#follower(to), message);
    else if (type === MessageType.heartbeat && message.session === 0) {
      const follower = this.#follower(to);
      follower.notice = message;
      follower.noticedIn = this.#turn;
    } else {
      const urges = type === MessageType.appendReply && this.#host.isAwaited();
      this.#host.send(urges ? { ...message, force: true } : message);
    }
  }

  /** A message has come. */
  heard({ type, from, index, reject, recovering, force }: Message): void {
    const follower = this.#followers.get(from);
    if (follower === undefined) return;
    if (type === MessageType.appendReply) {
      follower.match = reject || recovering ? 0 : index;
      follower.answer = ++this.#answers;
    }
    if (force || type === MessageType.readIndex) {
      follower.steadyFor = 0;
      this.#release(follower);
    }
  }

  /** Sends the notices of the turn before; true when another turn is needed for those of this one. */
  endTurn(): boolean {
    let isLeft = false;
    for (const follower of this.#followers.values()) {
      if (follower.noticedIn < this.#turn) this.#notify(follower);
      isLeft ||= follower.notice !== null;
    }
    this.#turn++;
    return isLeft;
  }

  /** Sends everything now, and forgets what it knew of followers. */
  flush(): void {
    for (const follower of this.#followers.values()) {
      this.#release(follower);
      this.#notify(follower);
    }
    this.drop();
  }

  /** What waits is lost. */
  drop(): void {
    this.#followers.clear();
    if (this.#timer !== null) this.#host.timers.cancel(this.#timer);
    this.#timer = null;
  }

  #follower(replica: ReplicaId): Follower {
    let follower = this.#followers.get(replica);
    if (follower === undefined) {
      follower = new Follower();
      this.#followers.set(replica, follower);
    }
    return follower;
  }

  #append(follower: Follower, append: Message): void {
    const { limits, timers } = this.#host;
    const now = this.#host.now();
    follower.steadyFor =
      now - follower.appendedAt < limits.sendGatherMs ? follower.steadyFor + 1 : 0;
    follower.appendedAt = now;
    follower.notice = null;
    const room = Math.min(GATHERED_BYTES, limits.maxAppendBytes);
    const bytes =
      follower.steadyFor >= STEADY_APPENDS && this.#isSpare(follower)
        ? bytesThatMayWait(append)
        : Infinity;
    if (follower.bytes + bytes > room || !goesOn(follower.joined, append)) this.#release(follower);
    if (bytes > room) {
      this.#host.send(append);
      return;
    }
    follower.joined ??= { ...append, entries: [] };
    follower.joined.entries.push(...append.entries);
    follower.joined.commit = append.commit;
    follower.bytes += bytes;
    this.#timer ??= timers.after(limits.sendGatherMs, () => {
      this.#timer = null;
      for (const each of this.#followers.values()) this.#release(each);
    });
  }

  /** Whether the voters that are ahead of it make a majority with the leader. */
  #isSpare({ match, answer }: Follower): boolean {
    const { voters, outgoing } = this.#host.membership();
    let ahead = 0;
    for (const voter of voters) {
      const other = this.#followers.get(voter);
      if (other && (other.match > match || (other.match === match && other.answer < answer)))
        ahead++;
    }
    return outgoing.length === 0 && ahead >= voters.length >> 1;
  }

  #release(follower: Follower): void {
    const { joined } = follower;
    follower.joined = null;
    follower.bytes = 0;
    if (joined !== null) this.#host.send(joined);
  }

  #notify(follower: Follower): void {
    const { notice } = follower;
    follower.notice = null;
    if (notice !== null) this.#host.send(notice);
  }
}

/** `Infinity` for a probe, a change of the cluster and a slow command, of which followers have to know. */
function bytesThatMayWait({ entries }: Message): number {
  let bytes = 0;
  for (const entry of entries)
    bytes +=
      entry.kind === EntryKind.commands && !entryIsSlow(entry) ? entry.bytes.length : Infinity;
  return bytes || Infinity;
}

function goesOn(first: Message | null, next: Message): boolean {
  return (
    first?.term === next.term &&
    first.session === next.session &&
    first.index + first.entries.length === next.index
  );
}
