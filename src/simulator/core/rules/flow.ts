/**
 * How a leader feeds its followers, checked from outside by what it sends (rules R4 to R8, S7). Windows are used and kept,
 * a probe awaits its answer, nothing goes out twice without a reason, and news of a commit goes out once, at once. Mistakes
 * here cost time and traffic; no wrong state would ever show them.
 */
import type { ProgressView, Raft } from '../../../raft/contract.ts';
import { isVoter } from '../../../raft/quorum.ts';
import type { Entry, LogIndex, ReplicaId, Term } from '../../../wire/entry.ts';
import { type Message, MessageType } from '../../../wire/message.ts';
import type { VirtualReplica } from '../replica.ts';
import { demand } from './demand.ts';
import { Feed } from './feed.ts';

interface Leadership {
  readonly boots: number;
  readonly term: Term;
  readonly feeds: Map<ReplicaId, Feed>;
}

/** Watches the leaders among replicas; throws at the first broken rule. */
export class FlowRules {
  readonly #led: Map<ReplicaId, Leadership> = new Map();
  /** Hints that followers, by boot, owe for appends that they cannot take. */
  readonly #hints: Map<string, LogIndex[]> = new Map();
  /** A leader whose tick has not had its effects yet. */
  #ticking: VirtualReplica | null = null;

  /** What `leader` has sent since it leads. */
  #feeds({ id, boots, raft: { term } }: VirtualReplica): Map<ReplicaId, Feed> {
    let leadership = this.#led.get(id);
    if (leadership?.boots !== boots || leadership.term !== term) {
      leadership = { boots, term, feeds: new Map() };
      this.#led.set(id, leadership);
    }
    return leadership.feeds;
  }

  /** What goes from `leader` to `peer`; null when it does not feed it, or may forget what it said. */
  #feed(leader: VirtualReplica, peer: ReplicaId): Feed | null {
    if (!isWatched(leader) || peer === leader.id) return null;
    const view = leader.raft.progress().find(({ replica }) => replica === peer);
    return view === undefined ? null : this.#look(leader, view);
  }

  #look(leader: VirtualReplica, view: ProgressView): Feed {
    const feeds = this.#feeds(leader);
    let feed = feeds.get(view.replica);
    if (feed === undefined) {
      feed = new Feed(view);
      feeds.set(view.replica, feed);
    }
    feed.look(view);
    return feed;
  }

  /** A tick has passed at `leader`, and nothing was done about it yet. */
  ticked(leader: VirtualReplica): void {
    if (!isWatched(leader)) return;
    this.#ticking = leader;
    for (const view of leader.raft.progress()) {
      if (view.replica !== leader.id) this.#look(leader, view).silence++;
    }
  }

  /** After each step; without effects left, everything that was due has been sent. */
  stepped(leader: VirtualReplica, followers: readonly ProgressView[]): void {
    const { raft, id } = leader;
    const settled = !raft.hasEffects();
    if (settled) this.#ticking = null;
    if (!isWatched(leader)) return;
    for (const view of followers) {
      if (view.replica === id) continue;
      const feed = this.#look(leader, view);
      if (settled) checkSettled(leader, feed);
    }
  }

  /** A message leaves to a follower of which `leader` knows `view`. */
  sent(leader: VirtualReplica, message: Message, view: ProgressView): void {
    const { type, term } = message;
    if (type !== MessageType.append && type !== MessageType.heartbeat) return;
    if (!isWatched(leader) || term !== leader.raft.term) return;
    const feed = this.#look(leader, view);
    if (type === MessageType.append) checkAppend(leader, feed, message);
    else this.#checkHeartbeat(leader, feed, message);
  }

  #checkHeartbeat(leader: VirtualReplica, feed: Feed, { session, commit, to }: Message): void {
    if (session === 0) {
      demand(commit > feed.told, () => `${leader.id} sends commit ${commit} to ${to} twice`);
    } else if (this.#ticking === leader) {
      feed.lagging = feed.view.match < leader.raft.lastIndex;
      feed.silence = 0;
    } else {
      demand(isVoter(leader.membership, to), () => `${to} confirms reads but is not a voter`);
    }
    feed.session = Math.max(feed.session, session);
    feed.told = Math.max(feed.told, commit);
  }

  /** A follower took in an append. When it lacks the entry before, it names the last one that may agree (rule R5). */
  #appended({ raft, id, boots }: VirtualReplica, { index, logTerm, term }: Message): void {
    if (term !== raft.term || index < raft.commit || raft.termAt(index) === logTerm) return;
    const owed = this.#hints.get(`${id}/${boots}`) ?? [];
    owed.push(lastAgreeing(raft, index, logTerm));
    this.#hints.set(`${id}/${boots}`, owed);
  }

  /** A follower refuses an append. */
  refused({ id, boots }: VirtualReplica, { index, hintIndex }: Message): void {
    // Index 0 stands for an append of an old term.
    if (index === 0) return;
    const due = this.#hints.get(`${id}/${boots}`)?.shift();
    demand(
      hintIndex === due,
      () => `${id} rejects ${index} with the hint ${hintIndex}, not ${due}`,
    );
  }

  /** A message was taken in. */
  arrived(replica: VirtualReplica, message: Message): void {
    const { type } = message;
    if (type === MessageType.append) this.#appended(replica, message);
    if (type === MessageType.appendReply || type === MessageType.heartbeatReply) {
      this.#answered(replica, message);
    }
  }

  #answered(leader: VirtualReplica, reply: Message): void {
    const { type, from, term, session } = reply;
    const before = this.#feeds(leader).get(from)?.view;
    const feed = this.#feed(leader, from);
    if (feed === null || before === undefined) return;
    const { raft } = leader;
    if (term !== raft.term || session !== feed.session) {
      demandSame(before, feed.view, 'an unrelated response (rule R8)');
    } else if (type === MessageType.heartbeatReply) {
      demandSame(before, feed.view, 'a heartbeat');
      feed.heard();
    } else if (reply.reject) {
      checkRefusal(raft, feed, before, reply);
    } else {
      checkAcknowledgement(raft, feed, before, reply.index);
    }
  }

  /** `leader` asks for a snapshot to be streamed. */
  wanted(leader: VirtualReplica, peer: ReplicaId): void {
    const feed = this.#feed(leader, peer);
    if (feed === null) return;
    const { firstIndex } = leader.raft;
    demand(!feed.asked, () => `${peer} is sent two snapshots concurrently`);
    demand(feed.view.next < firstIndex, () => `${peer} is sent a snapshot that it does not need`);
    demand(feed.installed < firstIndex - 1, () => `${peer} is sent a second snapshot needlessly`);
    demand(
      feed.isPlaced,
      () => `${peer} is sent a snapshot before its log position is known (rule R14)`,
    );
    feed.asked = true;
  }

  /** `leader` was told how the stream of a snapshot ended. */
  reported(leader: VirtualReplica, peer: ReplicaId, index: LogIndex, ok: boolean): void {
    const before = this.#feeds(leader).get(peer)?.view;
    const feed = this.#feed(leader, peer);
    if (feed === null || before === undefined) return;
    if (ok) feed.installed = Math.max(feed.installed, index);
    if (before.state === 'snapshot') feed.isPlaced = ok;
    if (before.state !== 'snapshot') {
      demandSame(before, feed.view, 'an unexpected snapshot stream');
      return;
    }
    const reached = ok ? Math.max(index, before.match) : before.match;
    demandProbe(feed.view, Math.min(reached, leader.raft.lastIndex) + 1, 'a stream');
    feed.waiting = true;
  }

  /** `leader` was told that its connection to `peer` failed. */
  unreachable(leader: VirtualReplica, peer: ReplicaId): void {
    const before = this.#feeds(leader).get(peer)?.view;
    const feed = this.#feed(leader, peer);
    if (feed === null || before === undefined) return;
    if (before.state !== 'replicate') {
      demandSame(before, feed.view, 'a failed connection');
      return;
    }
    demandProbe(feed.view, before.match + 1, 'a failed connection');
    feed.waiting = true;
  }

  /** `leader` was told that `peer` began a new boot. */
  restarted(leader: VirtualReplica, peer: ReplicaId): void {
    const before = this.#feeds(leader).get(peer)?.view;
    const feed = this.#feed(leader, peer);
    if (feed === null || before === undefined) return;
    const { view, session } = feed;
    demandProbe(view, before.next, 'a new boot');
    demand(
      view.match === 0,
      () => `the match index from the previous boot of ${peer} still counts (rule R8)`,
    );
    const fresh = new Feed(view);
    fresh.after = session;
    this.#feeds(leader).set(peer, fresh);
  }
}

/** In the relaxed modes a leader also learns of new boots by answers, which changes what it knows. */
function isWatched({ raft, options }: VirtualReplica): boolean {
  return raft.role === 'leader' && !options.relaxed;
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.bytes.length;
  return bytes;
}

function checkSettled({ raft, id, options }: VirtualReplica, feed: Feed): void {
  const { view, told } = feed;
  const { replica, match, next, state } = view;
  const { heartbeatTicks } = options.limits;
  demand(feed.silence < heartbeatTicks, () => `${id} sends ${replica} no heartbeat in time`);
  demand(told >= Math.min(match, raft.commit), () => `${id} withholds a commit from ${replica}`);
  if (state === 'snapshot')
    demand(feed.asked, () => `${replica} waits for a snapshot that was never requested`);
  if (state === 'probe') demand(feed.waiting, () => `${id} forgets to probe ${replica}`);
  if (state !== 'replicate') return;
  const idle = next <= raft.lastIndex && !feed.isFull(options.limits);
  demand(
    !idle,
    () => `${id} withholds entries from ${replica}, whose window is not full (rule R7)`,
  );
  demand(!feed.nudge, () => `${id} does not probe ${replica} for lost appends (rule R7)`);
}

function checkAppend({ raft, id, options }: VirtualReplica, feed: Feed, append: Message): void {
  const { limits } = options;
  const { to, index, entries, session, commit } = append;
  const last = index + entries.length;
  const bytes = bytesOf(entries);
  const { state, next } = feed.view;
  demand(
    session > feed.after,
    () => `${id} replicates to ${to} in a session that has ended (rule R8)`,
  );
  demand(entries.length < 2 || bytes <= limits.maxAppendBytes, () => `an append of ${bytes} bytes`);
  if (state === 'probe') {
    demand(!feed.waiting, () => `${id} sends ${to} a second probe before a response (rule R4)`);
    demand(index === next - 1, () => `${id} probes ${to} at ${index}, not at ${next - 1}`);
    feed.waiting = true;
  } else if (entries.length === 0) {
    demand(feed.nudge, () => `${id} sends ${to} a needless empty append`);
    feed.nudge = false;
  } else {
    demand(!feed.isFull(limits), () => `${id} sends ${to} more than the window holds (rule R7)`);
    demand(index === feed.next - 1, () => `${id} sends ${to} ${index + 1}, not ${feed.next}`);
    feed.window.push({ last, bytes });
    feed.next = last + 1;
  }
  if (entries.length > 0 && last < raft.lastIndex) {
    const more = bytesOf(raft.entries(last + 1, last + 1, 1));
    demand(bytes + more > limits.maxAppendBytes, () => `${id} sends ${to} entries one by one`);
  }
  feed.session = Math.max(feed.session, session);
  feed.told = Math.max(feed.told, Math.min(commit, last));
}

function checkAcknowledgement(raft: Raft, feed: Feed, before: ProgressView, index: LogIndex): void {
  const { match, state, replica } = feed.view;
  demand(match === Math.max(before.match, index), () => `${replica} holds ${index}, not ${match}`);
  const needed = { replicate: 0, probe: before.next - 1, snapshot: raft.firstIndex - 1 };
  const due = match >= needed[before.state] ? 'replicate' : before.state;
  demand(state === due, () => `${replica} holds ${index}, and is in state ${state} (rule S7)`);
  feed.acknowledged(index);
  feed.isPlaced = true;
}

/** A refusal that is not stale (rule R6) sets the leader back as far as the hint says, and no further (rule R5). */
function checkRefusal(raft: Raft, feed: Feed, before: ProgressView, reply: Message): void {
  const { index, hintIndex, hintTerm } = reply;
  const { match, next, state } = before;
  const fresh = state === 'replicate' ? index > match : state === 'probe' && index === next - 1;
  if (!fresh) {
    demandSame(before, feed.view, 'a stale rejection (rule R6)');
    return;
  }
  const agreed = lastAgreeing(raft, hintIndex, hintTerm);
  demandProbe(feed.view, Math.max(Math.min(index, agreed + 1), match + 1), 'a refusal (rule R5)');
  feed.waiting = false;
  feed.isPlaced = true;
  // One from before a snapshot can look like the answer to the probe behind it, and then costs another snapshot.
  feed.installed = 0;
}

/** The last entry at or before `index` whose term is not above `term`; 0 when the log does not reach back to it. */
function lastAgreeing(raft: Raft, index: LogIndex, term: Term): LogIndex {
  let at = Math.min(index, raft.lastIndex);
  while ((raft.termAt(at) ?? 0) > term) at--;
  return raft.termAt(at) === null ? 0 : at;
}

function demandSame(before: ProgressView, after: ProgressView, cause: string): void {
  const same =
    before.state === after.state && before.match === after.match && before.next === after.next;
  demand(same, () => `${cause} changes the tracked progress of ${after.replica}`);
}

function demandProbe({ state, next, replica }: ProgressView, due: LogIndex, cause: string): void {
  const right = state === 'probe' && next === due;
  demand(right, () => `after ${cause} ${replica} is to be probed for ${due}, not ${state} ${next}`);
}
