/**
 * Checks replication flow control from the messages that a leader sends (rules R4 to R8, S7).
 * The window is used but not exceeded, a probe awaits its response, nothing is resent without
 * reason, and a new commit index is sent immediately and once. Mistakes here cost only time and
 * traffic, so state checks cannot find them.
 */
import type { ProgressView, Raft, RaftLimits } from '../../../../raft/contract.ts';
import { isVoter } from '../../../../raft/quorum.ts';
import { MAX_REPEATED_BYTES } from '../../../../raft/replication.ts';
import type { Entry, LogIndex, ReplicaId, Term } from '../../../../wire/entry.ts';
import { type Message, MessageType } from '../../../../wire/message.ts';
import { demand } from '../../contract.ts';
import type { VirtualReplica } from '../replica.ts';

/** An independent model of the messages that one leadership has sent to one follower. */
class FollowerModel {
  /** The leader's progress for the follower, as last observed. */
  view: ProgressView;
  /** The newest session seen in a message. */
  session: number = 0;
  /** Sessions up to this one are closed. */
  closedSession: number = 0;
  /** Unacknowledged non-empty appends since the state became `replicate`. */
  window: { readonly last: LogIndex; readonly bytes: number }[] = [];
  /** The index of the first entry of the next append. */
  next: LogIndex;
  /** A probe is outstanding: nothing may be sent until the follower responds. */
  waiting: boolean = false;
  /** The index after which the last probe started, or -1. */
  probed: LogIndex = -1;
  /** The highest index that was sent as committed, or announced. */
  sentCommit: LogIndex = 0;
  /** Ticks since the last periodic heartbeat. */
  silence: number = 0;
  /** Entries were unacknowledged at that heartbeat, and none has been acknowledged since. */
  lagging: boolean = false;
  emptyAppendDue: boolean = false;
  snapshotRequested: boolean = false;
  /** The follower has reported where its log ends. */
  isPositionKnown: boolean = false;
  /** The index of the newest snapshot known to have arrived. */
  installed: LogIndex = 0;

  constructor(view: ProgressView) {
    this.view = view;
    this.next = view.match + 1;
  }

  /** Records the leader's current progress. A state change resets the in-flight data. */
  observe(view: ProgressView): void {
    if (this.view.state !== view.state) {
      this.window = [];
      this.probed = -1;
      this.next = view.match + 1;
      this.emptyAppendDue = false;
      this.snapshotRequested = false;
    }
    this.view = view;
  }

  isFull({ maxInflightMessages, maxInflightBytes }: RaftLimits): boolean {
    let bytes = 0;
    for (const append of this.window) bytes += append.bytes;
    return this.window.length >= maxInflightMessages || bytes >= maxInflightBytes;
  }

  heartbeatAcknowledged(): void {
    this.waiting = false;
    if (this.lagging) this.emptyAppendDue = this.view.state === 'replicate';
    this.lagging = false;
  }

  acknowledged(index: LogIndex): void {
    this.window = this.window.filter(({ last }) => last > index);
    this.next = Math.max(this.next, index + 1);
    this.lagging = false;
  }
}

interface Leadership {
  readonly boots: number;
  readonly term: Term;
  readonly models: Map<ReplicaId, FollowerModel>;
}

export class FlowRules {
  readonly #led: Map<ReplicaId, Leadership> = new Map();
  /** The rejection hints that each follower boot must still send. */
  readonly #hints: Map<string, LogIndex[]> = new Map();
  /** A leader whose tick still has pending effects. */
  #ticking: VirtualReplica | null = null;

  /** The follower models of the current leadership. */
  #models({ id, boots, raft: { term } }: VirtualReplica): Map<ReplicaId, FollowerModel> {
    let leadership = this.#led.get(id);
    if (leadership?.boots !== boots || leadership.term !== term) {
      leadership = { boots, term, models: new Map() };
      this.#led.set(id, leadership);
    }
    return leadership.models;
  }

  /** The model of `peer`; null if `leader` does not replicate to it or is not checked. */
  #model(leader: VirtualReplica, peer: ReplicaId): FollowerModel | null {
    if (!isWatched(leader) || peer === leader.id) return null;
    const view = leader.raft.progress().find(({ replica }) => replica === peer);
    return view === undefined ? null : this.#observe(leader, view);
  }

  #observe(leader: VirtualReplica, view: ProgressView): FollowerModel {
    const models = this.#models(leader);
    let model = models.get(view.replica);
    if (model === undefined) {
      model = new FollowerModel(view);
      models.set(view.replica, model);
    }
    model.observe(view);
    return model;
  }

  /** Called after a tick, before its effects. */
  ticked(leader: VirtualReplica): void {
    if (!isWatched(leader)) return;
    this.#ticking = leader;
    for (const view of leader.raft.progress()) {
      if (view.replica !== leader.id) this.#observe(leader, view).silence++;
    }
  }

  /** Called after each step. With no effects pending, everything due must have been sent. */
  stepped(leader: VirtualReplica, followers: readonly ProgressView[]): void {
    const { raft, id } = leader;
    const settled = !raft.hasEffects();
    if (settled) this.#ticking = null;
    if (!isWatched(leader)) return;
    for (const view of followers) {
      if (view.replica === id) continue;
      const model = this.#observe(leader, view);
      if (settled) checkSettled(leader, model);
    }
  }

  /** `leader` sends a message to the follower whose progress is `view`. */
  sent(leader: VirtualReplica, message: Message, view: ProgressView): void {
    const { type, term } = message;
    if (type !== MessageType.append && type !== MessageType.heartbeat) return;
    if (!isWatched(leader) || term !== leader.raft.term) return;
    const model = this.#observe(leader, view);
    if (type === MessageType.append) checkAppend(leader, model, message);
    else this.#checkHeartbeat(leader, model, message);
  }

  #checkHeartbeat(
    leader: VirtualReplica,
    model: FollowerModel,
    { session, commit, index, to }: Message,
  ): void {
    if (index > 0) {
      demand(index > model.sentCommit, () => `${leader.id} announces ${index} to ${to} needlessly`);
    } else if (session === 0) {
      demand(commit > model.sentCommit, () => `${leader.id} sends commit ${commit} to ${to} twice`);
    } else if (this.#ticking === leader) {
      model.lagging = model.view.match < leader.raft.lastIndex;
      model.silence = 0;
    } else {
      demand(isVoter(leader.membership, to), () => `${to} confirms reads but is not a voter`);
    }
    model.session = Math.max(model.session, session);
    model.sentCommit = Math.max(model.sentCommit, commit, index);
  }

  /**
   * A follower received an append. If it lacks the preceding entry, it must hint at the last one
   * that may match (rule R5).
   */
  #appended({ raft, id, boots }: VirtualReplica, { index, logTerm, term }: Message): void {
    if (term !== raft.term || index < raft.commit || raft.termAt(index) === logTerm) return;
    const owed = this.#hints.get(`${id}/${boots}`) ?? [];
    owed.push(lastAgreeing(raft, index, logTerm));
    this.#hints.set(`${id}/${boots}`, owed);
  }

  refused({ id, boots }: VirtualReplica, { index, hintIndex }: Message): void {
    // Index 0 marks the rejection of an append from an old term.
    if (index === 0) return;
    const due = this.#hints.get(`${id}/${boots}`)?.shift();
    demand(
      hintIndex === due,
      () => `${id} rejects ${index} with the hint ${hintIndex}, not ${due}`,
    );
  }

  arrived(replica: VirtualReplica, message: Message): void {
    const { type } = message;
    if (type === MessageType.append) this.#appended(replica, message);
    if (type === MessageType.appendReply || type === MessageType.heartbeatReply) {
      this.#responded(replica, message);
    }
  }

  #responded(leader: VirtualReplica, reply: Message): void {
    const { type, from, term, session } = reply;
    const before = this.#models(leader).get(from)?.view;
    const model = this.#model(leader, from);
    if (model === null || before === undefined) return;
    const { raft } = leader;
    if (term !== raft.term || session !== model.session) {
      demandSame(before, model.view, 'an unrelated response (rule R8)');
    } else if (type === MessageType.heartbeatReply) {
      demandSame(before, model.view, 'a heartbeat');
      model.heartbeatAcknowledged();
    } else if (reply.reject) {
      checkRejection(raft, model, before, reply);
    } else {
      checkAcknowledgement(raft, model, before, reply.index);
    }
  }

  wanted(leader: VirtualReplica, peer: ReplicaId): void {
    const model = this.#model(leader, peer);
    if (model === null) return;
    const { firstIndex } = leader.raft;
    demand(!model.snapshotRequested, () => `${peer} is sent two snapshots concurrently`);
    demand(model.view.next < firstIndex, () => `${peer} is sent a snapshot that it does not need`);
    demand(model.installed < firstIndex - 1, () => `${peer} is sent a second snapshot needlessly`);
    demand(
      model.isPositionKnown,
      () => `${peer} is sent a snapshot before its log position is known (rule R14)`,
    );
    model.snapshotRequested = true;
  }

  /** `leader` received the result of a snapshot stream. */
  reported(leader: VirtualReplica, peer: ReplicaId, index: LogIndex, ok: boolean): void {
    const before = this.#models(leader).get(peer)?.view;
    const model = this.#model(leader, peer);
    if (model === null || before === undefined) return;
    if (ok) model.installed = Math.max(model.installed, index);
    if (before.state === 'snapshot') model.isPositionKnown = ok;
    if (before.state !== 'snapshot') {
      demandSame(before, model.view, 'an unexpected snapshot stream');
      return;
    }
    const reached = ok ? Math.max(index, before.match) : before.match;
    demandProbe(model.view, Math.min(reached, leader.raft.lastIndex) + 1, 'a stream');
    model.waiting = true;
  }

  /** `leader` was notified that its connection to `peer` failed. */
  unreachable(leader: VirtualReplica, peer: ReplicaId): void {
    const before = this.#models(leader).get(peer)?.view;
    const model = this.#model(leader, peer);
    if (model === null || before === undefined) return;
    if (before.state !== 'replicate') {
      demandSame(before, model.view, 'a failed connection');
      return;
    }
    demandProbe(model.view, before.match + 1, 'a failed connection');
    model.waiting = true;
  }

  /** `leader` was notified that `peer` restarted. */
  restarted(leader: VirtualReplica, peer: ReplicaId): void {
    const before = this.#models(leader).get(peer)?.view;
    const model = this.#model(leader, peer);
    if (model === null || before === undefined) return;
    const { view, session } = model;
    demandProbe(view, before.next, 'a new boot');
    demand(
      view.match === 0,
      () => `the match index from the previous boot of ${peer} still counts (rule R8)`,
    );
    const fresh = new FollowerModel(view);
    fresh.closedSession = session;
    this.#models(leader).set(peer, fresh);
  }
}

/**
 * Relaxed leaders are not checked: they also learn of restarts from responses, which resets their
 * progress.
 */
function isWatched({ raft, options }: VirtualReplica): boolean {
  return raft.role === 'leader' && !options.relaxed;
}

export function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const entry of entries) bytes += entry.bytes.length;
  return bytes;
}

function checkSettled({ raft, id, options }: VirtualReplica, model: FollowerModel): void {
  const { view, sentCommit } = model;
  const { replica, match, next, state } = view;
  const { heartbeatTicks } = options.limits;
  demand(model.silence < heartbeatTicks, () => `${id} sends ${replica} no heartbeat in time`);
  demand(
    sentCommit >= Math.min(match, raft.commit),
    () => `${id} withholds a commit from ${replica}`,
  );
  if (state === 'snapshot')
    demand(
      model.snapshotRequested,
      () => `${replica} waits for a snapshot that was never requested`,
    );
  if (state === 'probe') demand(model.waiting, () => `${id} forgets to probe ${replica}`);
  if (state !== 'replicate') return;
  const idle = next <= raft.lastIndex && !model.isFull(options.limits);
  demand(
    !idle,
    () => `${id} withholds entries from ${replica}, whose window is not full (rule R7)`,
  );
  demand(!model.emptyAppendDue, () => `${id} does not probe ${replica} for lost appends (rule R7)`);
}

function checkAppend(
  { raft, id, options }: VirtualReplica,
  model: FollowerModel,
  append: Message,
): void {
  const { limits } = options;
  const { to, index, entries, session, commit } = append;
  const last = index + entries.length;
  const bytes = bytesOf(entries);
  const { state, next } = model.view;
  demand(
    session > model.closedSession,
    () => `${id} replicates to ${to} in a session that has ended (rule R8)`,
  );
  demand(entries.length < 2 || bytes <= limits.maxAppendBytes, () => `an append of ${bytes} bytes`);
  if (state === 'probe') {
    demand(!model.waiting, () => `${id} sends ${to} a second probe before a response (rule R4)`);
    demand(index === next - 1, () => `${id} probes ${to} at ${index}, not at ${next - 1}`);
    demand(
      bytes <= MAX_REPEATED_BYTES || index !== model.probed,
      () => `${id} repeats the entries of a probe to ${to} (rule R15)`,
    );
    model.probed = index;
    model.waiting = true;
  } else if (entries.length === 0) {
    demand(model.emptyAppendDue, () => `${id} sends ${to} a needless empty append`);
    model.emptyAppendDue = false;
  } else {
    demand(!model.isFull(limits), () => `${id} sends ${to} more than the window holds (rule R7)`);
    demand(index === model.next - 1, () => `${id} sends ${to} ${index + 1}, not ${model.next}`);
    model.window.push({ last, bytes });
    model.next = last + 1;
  }
  if (entries.length > 0 && last < raft.lastIndex) {
    const more = bytesOf(raft.entries(last + 1, last + 1, 1));
    demand(bytes + more > limits.maxAppendBytes, () => `${id} sends ${to} entries one by one`);
  }
  model.session = Math.max(model.session, session);
  model.sentCommit = Math.max(model.sentCommit, Math.min(commit, last));
}

function checkAcknowledgement(
  raft: Raft,
  model: FollowerModel,
  before: ProgressView,
  index: LogIndex,
): void {
  const { match, state, replica } = model.view;
  demand(match === Math.max(before.match, index), () => `${replica} holds ${index}, not ${match}`);
  const needed = { replicate: 0, probe: before.next - 1, snapshot: raft.firstIndex - 1 };
  const due = match >= needed[before.state] ? 'replicate' : before.state;
  demand(state === due, () => `${replica} holds ${index}, and is in state ${state} (rule S7)`);
  model.acknowledged(index);
  model.isPositionKnown = true;
}

/**
 * A rejection that is not stale (rule R6) moves `next` back exactly as far as its hint requires
 * (rule R5).
 */
function checkRejection(
  raft: Raft,
  model: FollowerModel,
  before: ProgressView,
  reply: Message,
): void {
  const { index, hintIndex, hintTerm } = reply;
  const { match, next, state } = before;
  const fresh = state === 'replicate' ? index > match : state === 'probe' && index === next - 1;
  if (!fresh) {
    demandSame(before, model.view, 'a stale rejection (rule R6)');
    return;
  }
  const agreed = lastAgreeing(raft, hintIndex, hintTerm);
  demandProbe(model.view, Math.max(Math.min(index, agreed + 1), match + 1), 'a refusal (rule R5)');
  model.waiting = false;
  model.isPositionKnown = true;
  // A rejection from before a snapshot can look like the response to the probe after it, and then
  // causes another snapshot.
  model.installed = 0;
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
