/**
 * Batches a leader's messages, because one message costs as much as dozens of writes. To Raft this
 * is just network delay.
 * A commit notice (a heartbeat that only advances the commit index) waits one loop iteration,
 * because the next append usually follows and carries the same index. An announcement of the
 * leader's sync (rule F2) never waits, because a caller on that follower does.
 * Under steady load, appends go immediately only to the fastest followers that form a majority. The
 * others get merged appends every `sendGatherMs`, and so also sync less often. If a fast follower
 * stalls, another overtakes and replaces it. The heartbeats that confirm reads are paced in the
 * same way, and commit notices then wait for `sendGatherMs` too.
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

/** Load is steady after this many appends or heartbeats, each within `sendGatherMs` of the previous one. */
const STEADY_MESSAGES = 16;
/** A merged append of this size is sent without further delay. */
const GATHERED_BYTES = 64 * 1024;

export interface PacerOptions {
  readonly limits: Pick<NodeLimits, 'sendGatherMs' | 'maxAppendBytes'>;
  readonly timers: Timers;
  now(): number;
  membership(): Membership;
  /** Whether a request on this node is waiting for a commit. */
  isAwaited(): boolean;
  send(message: Message): void;
}

class Follower {
  /** Its last acknowledged index and read round. `answer` is the position of its last reply among all replies. */
  match: LogIndex = 0;
  round = 0;
  answer = 0;
  sentAt = 0;
  steadyFor = 0;
  notice: Message | null = null;
  noticedIn = 0;
  /** The delayed appends, merged into the first one. */
  joined: (Message & { commit: LogIndex; entries: Entry[] }) | null = null;
  bytes = 0;
  /** The delayed heartbeat. A newer one replaces it. */
  heartbeat: Message | null = null;
}

export class Pacer {
  readonly #options: PacerOptions;
  readonly #followers = new Map<ReplicaId, Follower>();
  #iteration = 0;
  #answers = 0;
  #timer: TimerHandle | null = null;

  constructor(options: PacerOptions) {
    this.#options = options;
  }

  send(message: Message): void {
    const { type, to } = message;
    if (type === MessageType.append) this.#append(this.#follower(to), message);
    else if (type === MessageType.heartbeat && message.session !== 0)
      this.#heartbeat(this.#follower(to), message);
    else if (type === MessageType.heartbeat && message.index > 0)
      this.#announce(this.#follower(to), message);
    else if (type === MessageType.heartbeat) {
      const follower = this.#follower(to);
      follower.notice = message;
      follower.noticedIn = this.#iteration;
    } else {
      const isUrgent = type === MessageType.appendReply && this.#options.isAwaited();
      this.#options.send(isUrgent ? { ...message, force: true } : message);
    }
  }

  /** Observes an incoming message. */
  heard({ type, from, index, read, reject, recovering, force }: Message): void {
    const follower = this.#followers.get(from);
    if (follower === undefined) return;
    if (type === MessageType.appendReply) {
      follower.match = reject || recovering ? 0 : index;
      follower.answer = ++this.#answers;
    } else if (type === MessageType.heartbeatReply) {
      follower.round = recovering ? 0 : read;
      follower.answer = ++this.#answers;
    }
    if (force || type === MessageType.readIndex) {
      follower.steadyFor = 0;
      this.#release(follower);
    }
  }

  /**
   * Sends the notices of the previous iteration. Returns true if this iteration's notices need
   * another one.
   */
  endIteration(): boolean {
    let isLeft = false;
    for (const follower of this.#followers.values()) {
      if (follower.notice === null) continue;
      if (follower.steadyFor >= STEADY_MESSAGES) this.#releaseLater();
      else if (follower.noticedIn < this.#iteration) this.#notify(follower);
      else isLeft = true;
    }
    this.#iteration++;
    return isLeft;
  }

  /** Sends all delayed messages, and resets the state of followers. */
  flush(): void {
    for (const follower of this.#followers.values()) {
      this.#release(follower);
      this.#notify(follower);
    }
    this.drop();
  }

  /** Discards all delayed messages. */
  drop(): void {
    this.#followers.clear();
    if (this.#timer !== null) this.#options.timers.cancel(this.#timer);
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
    const { limits } = this.#options;
    follower.notice = null;
    const maxBytes = Math.min(GATHERED_BYTES, limits.maxAppendBytes);
    const bytes =
      this.#countMessage(follower) && this.#isSpare(follower) ? bytesThatMayWait(append) : Infinity;
    if (follower.bytes + bytes > maxBytes || !continues(follower.joined, append))
      this.#release(follower);
    if (bytes > maxBytes) {
      this.#options.send(append);
      return;
    }
    follower.joined ??= { ...append, entries: [] };
    follower.joined.entries.push(...append.entries);
    follower.joined.commit = append.commit;
    follower.bytes += bytes;
    this.#releaseLater();
  }

  #heartbeat(follower: Follower, heartbeat: Message): void {
    const mayWait = this.#countMessage(follower) && this.#isSpare(follower);
    follower.heartbeat = mayWait ? heartbeat : null;
    if (mayWait) this.#releaseLater();
    else this.#options.send(heartbeat);
  }

  /** The announcement has the commit index too, and is useless without the delayed appends. */
  #announce(follower: Follower, announcement: Message): void {
    follower.notice = null;
    follower.steadyFor = 0;
    this.#release(follower);
    this.#options.send(announcement);
  }

  /** Returns whether the load is steady. */
  #countMessage(follower: Follower): boolean {
    const now = this.#options.now();
    const isSoon = now - follower.sentAt < this.#options.limits.sendGatherMs;
    follower.steadyFor = isSoon ? follower.steadyFor + 1 : 0;
    follower.sentAt = now;
    return follower.steadyFor >= STEADY_MESSAGES;
  }

  #releaseLater(): void {
    const { limits, timers } = this.#options;
    this.#timer ??= timers.after(limits.sendGatherMs, () => {
      this.#timer = null;
      for (const follower of this.#followers.values()) {
        this.#release(follower);
        this.#notify(follower);
      }
    });
  }

  /** Whether the leader has a majority without this follower, from voters that are ahead of it. */
  #isSpare({ match, round, answer }: Follower): boolean {
    const { voters, outgoing } = this.#options.membership();
    let ahead = 0;
    for (const voter of voters) {
      const other = this.#followers.get(voter);
      if (other && (other.match - match || other.round - round || answer - other.answer) > 0)
        ahead++;
    }
    return outgoing.length === 0 && ahead >= voters.length >> 1;
  }

  #release(follower: Follower): void {
    const { joined, heartbeat } = follower;
    follower.joined = null;
    follower.heartbeat = null;
    follower.bytes = 0;
    if (joined !== null) this.#options.send(joined);
    if (heartbeat !== null) this.#options.send(heartbeat);
  }

  #notify(follower: Follower): void {
    const { notice } = follower;
    follower.notice = null;
    if (notice !== null) this.#options.send(notice);
  }
}

/**
 * `Infinity` for messages that must not be delayed: probes, entries other than commands, and slow
 * commands.
 */
function bytesThatMayWait({ entries }: Message): number {
  let bytes = 0;
  for (const entry of entries)
    bytes +=
      entry.kind === EntryKind.commands && !entryIsSlow(entry) ? entry.bytes.length : Infinity;
  return bytes || Infinity;
}

function continues(first: Message | null, next: Message): boolean {
  return (
    first?.term === next.term &&
    first.session === next.session &&
    first.index + first.entries.length === next.index
  );
}
