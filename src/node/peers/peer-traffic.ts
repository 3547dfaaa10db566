/**
 * Sends and dispatches the frames between nodes: Raft messages with their timestamps, forwarded
 * writes and reads, and requests.
 */

import { Lane, type Peer } from '../../transport/contract.ts';
import { asQuorliteError, QuorliteError } from '../../util/error.ts';
import { decodeCommand } from '../../wire/command.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { type Message, MessageType } from '../../wire/message.ts';
import type { AdminRequest } from '../contract.ts';
import { type Promised, readPromise } from '../members/bootstrap.ts';
import { levelRefusal } from '../members/feature-levels.ts';
import type { Node } from '../node.ts';
import { JOIN_MS } from '../replica/timing.ts';
import { compactMember } from '../space/compaction.ts';
import { VOLATILE_FRAME } from '../volatile/links.ts';
import { isPremature } from '../writes/premature.ts';
import { carriesDate } from '../writes/voter-dates.ts';
import { failedOutcome } from '../writes/write-errors.ts';
import { FIRST_CALL_ID, FollowerReads, LeaderReads } from './forwarded-reads.ts';
import {
  callFrame,
  isLongOutcomes,
  type LeaderCall,
  laneOf,
  type NodeFrame,
  type PeerRequest,
  raftFrame,
  readFrame,
  replyFrame,
  requestFrame,
  writesFrame,
} from './frames.ts';
import { OutcomeChannel } from './outcome-channel.ts';
import type { Peering } from './peering.ts';
import type { TransferWatch } from './transfer-watch.ts';

type Reply = (error: QuorliteError | null, result?: unknown) => void;

/**
 * Lease renewals, forwarded reads and their outcomes take turns with the bulk lane instead of waiting in it. The
 * snapshot lane is usually idle and, unlike the control lane, cannot delay heartbeats. Outcomes avoid it during a snapshot.
 */
const EXPRESS_LANE = Lane.snapshot;

export class PeerTraffic {
  readonly #node: Node;
  readonly #snapshots: Peering;
  readonly #transfers: TransferWatch;
  /** The outcome channel of each peer's current connection. */
  readonly #answers = new Map<ReplicaId, OutcomeChannel>();
  /** The same for the express lane. */
  readonly #expressAnswers = new Map<ReplicaId, OutcomeChannel>();
  /** The size of the last append with entries. */
  #appendBytes = 0;
  /** The reads that each peer has forwarded on its current connection. */
  readonly #served = new Map<ReplicaId, FollowerReads>();
  readonly leaderReads: LeaderReads = new LeaderReads((to, id, call) =>
    this.#node.options.transport.send(
      to,
      call.op === 'abandon' ? Lane.bulk : EXPRESS_LANE,
      [callFrame(id, call)],
      true,
    ),
  );

  constructor(node: Node, snapshots: Peering, transfers: TransferWatch) {
    this.#node = node;
    this.#snapshots = snapshots;
    this.#transfers = transfers;
  }

  /** Sends a Raft message, with the timestamps that the receiver needs to measure its lag. */
  send(message: Message): void {
    const node = this.#node;
    const { transport } = node.options;
    const peer = node.peers.connected(message.to);
    if (!peer) return;
    const { raft } = node.replica;
    const envelope = {
      cluster: node.identity.cluster,
      // A slightly old clock reading only overestimates the lag.
      sentAt: node.replica.clock.now(),
      echo: peer.theirSentAt,
      // The receiver has every acknowledged write once it has applied this index (rule F6).
      commit: raft.commitBound,
      leaderLag: node.leaderLagMs() ?? -1,
      hasLongWrite: raft.role === 'leader' && node.replica.isBusyLocally,
      hasSlowLink: message.type === MessageType.heartbeat && node.replica.slowLink !== '',
      date: carriesDate(message) ? node.options.platform.clock.wallMs() : undefined,
    };
    // An append that a full lane drops is detected like any lost one, after those before it have arrived.
    transport.send(message.to, laneOf(message), raftFrame(envelope, message));
  }

  /** Returns false if the frame was not sent. */
  forward(
    leader: ReplicaId,
    writes: Parameters<typeof writesFrame>[0],
    areRenewals: boolean,
  ): boolean {
    const lane = areRenewals ? EXPRESS_LANE : Lane.bulk;
    return this.#node.options.transport.send(leader, lane, writesFrame(writes), true);
  }

  /** Sends a request; false when the peer is not connected. */
  ask(to: ReplicaId, id: number, request: PeerRequest): boolean {
    return this.#node.options.transport.send(to, Lane.control, [requestFrame(id, request)]);
  }

  receive(peer: Peer, lane: Lane, bytes: Uint8Array): void {
    const node = this.#node;
    if (node.replica.stopped) return;
    if (isLongOutcomes(bytes)) {
      this.#answersOf(peer, lane).takeLong(bytes);
      return;
    }
    try {
      if (bytes[0] === VOLATILE_FRAME) this.#volatile(peer, bytes);
      else this.#dispatch(peer, lane, readFrame(bytes), bytes.length);
    } catch (error) {
      this.#refused(peer, error);
    }
  }

  /** The first such frame starts this node's volatile replica. */
  #volatile(peer: Peer, bytes: Uint8Array): void {
    this.#node.openVolatile().group.receive(peer, bytes);
  }

  /** An invalid frame is logged and treated as lost. */
  #refused({ hello }: Peer, error: unknown): void {
    const reason = (error as Error).message;
    this.#node.options.logger.warn('frame refused', { peer: hello.node, error: reason });
  }

  #dispatch(peer: Peer, lane: Lane, frame: NodeFrame, bytes: number): void {
    const from = peer.hello.replica;
    const { requests } = this.#node;
    const { sender, installer } = this.#snapshots;
    switch (frame.kind) {
      case 'raft':
        this.#consensus(from, frame, bytes);
        return;
      case 'writes':
        for (const { id, command } of this.#answersOf(peer, lane).taken.admit(frame.writes))
          this.#forwarded(peer, lane, id, command);
        return;
      case 'outcomes':
        for (const { id, outcome } of frame.outcomes) this.#answersOf(peer, lane).take(id, outcome);
        return;
      case 'call':
        this.#call(peer, lane, frame.id, frame.call);
        return;
      case 'trial':
        this.#snapshots.trials.follow(from, frame.trial);
        return;
      case 'request':
        this.#request(peer, frame.id, frame.request);
        return;
      case 'reply':
        requests.answered(from, frame.id, frame.error, frame.result);
        return;
      case 'snapshotBegin':
        // A new node's first frame may be a snapshot, if the log it needs was compacted.
        if (!this.#accepts(frame.cluster, from)) return;
        installer.begin(from, frame.transfer, frame.manifest);
        return;
      case 'snapshotChunk':
        installer.chunk(from, frame.transfer, frame.file, frame.offset, frame.bytes);
        return;
      case 'snapshotAck':
        sender.acknowledged(from, frame.transfer, frame.next, frame.failed);
    }
  }

  #consensus(from: ReplicaId, frame: NodeFrame & { kind: 'raft' }, bytes: number): void {
    const node = this.#node;
    const { message, cluster } = frame;
    if (message.from !== from || message.to !== node.self || !this.#accepts(cluster, from)) return;
    const peer = node.peers.connected(from);
    // Heartbeats overtake appends, whose envelope is then out of date.
    if (peer && frame.sentAt >= peer.theirSentAt) {
      peer.theirSentAt = frame.sentAt;
      peer.heardAt = node.now();
      if (frame.date !== undefined)
        node.replica.dates.heard(from, frame.date, peer.heardAt - frame.echo);
      this.#notePeer(from, frame);
    }
    if (message.type === MessageType.append) {
      const { backlog } = node.checkpointer;
      if (!backlog.acceptsAppend(message) || !this.#hasSpaceFor(message, bytes)) return;
    }
    node.replica.step(message, bytes);
  }

  /** A full disk also drops empty appends, because a response would make the leader resend its whole window. */
  #hasSpaceFor({ entries }: Message, bytes: number): boolean {
    const { disk } = this.#node;
    if (entries.length > 0) this.#appendBytes = bytes;
    else if (!disk.isPaused) return true;
    return disk.acceptsEntries(this.#appendBytes);
  }

  /** Updates lag and leader liveness from a message. */
  #notePeer(from: ReplicaId, frame: NodeFrame & { kind: 'raft' }): void {
    const { catchUp, lag, lostMajority, replica } = this.#node;
    const { raft, stateMachine } = replica;
    if (frame.leaderLag >= 0) catchUp.heard(frame.commit, frame.message.term);
    // A peer in another term may already follow another leader.
    if (frame.message.term !== raft.term) return;
    if (raft.role === 'leader') {
      lag.echoFromPeer(from, frame.echo);
      return;
    }
    if (from !== raft.leader) return;
    lostMajority.heardLeader();
    replica.heardLongWrite(frame.hasLongWrite === true);
    this.#transfers.heardLeader(frame.commit, frame.hasSlowLink === true);
    if (frame.leaderLag < 0 || frame.echo <= 0) return;
    lag.known(frame.echo - frame.leaderLag, frame.commit, stateMachine.applied.index);
  }

  /** A pristine node accepts the cluster that it promised to bootstrap or asked to join. */
  #accepts(cluster: number, from: ReplicaId): boolean {
    const node = this.#node;
    if (cluster === node.identity.cluster) return true;
    if (!node.pristine || cluster === 0) return false;
    const promised = readPromise(node.identity)?.cluster;
    if (promised !== cluster && node.joinedCluster !== cluster) return false;
    // The cluster's log may start with another engine than this node is configured with.
    const engine = node.peers.connected(from)?.peer.hello.engine;
    if (engine === undefined) return false;
    node.replica.stateMachine.setEngine(engine);
    return node.storedIdentity.save({ ...node.identity, cluster, engine });
  }

  /**
   * Whether the connection on which `peer` asked is still the current one. After a reconnect the
   * peer may have restarted and reused its request ids, so an old response could match the wrong
   * request. It resends its requests anyway.
   */
  #isSameConnection({ hello, connection }: Peer): boolean {
    return this.#node.peers.connected(hello.replica)?.peer.connection === connection;
  }

  #forwarded(peer: Peer, lane: Lane, id: number, command: Uint8Array): void {
    const { disk } = this.#node;
    try {
      if (disk.isRestricting && !disk.isPaused) disk.admit(decodeCommand(command).body);
    } catch (error) {
      this.#answersOf(peer, lane).give(id, {
        ok: false,
        index: 0,
        error: asQuorliteError(error, 'not-applied'),
      });
      return;
    }
    this.#node.replica.proposals.submitForwarded(
      command,
      (outcome) => {
        if (!this.#isSameConnection(peer)) return;
        const isEarly =
          !outcome.ok && outcome.index === 0 && isPremature(this.#node, outcome.error);
        // `NOT_LEADER` makes the follower resend the write.
        const answer = isEarly
          ? failedOutcome('NOT_LEADER', 'this leader has not caught up yet', 'not-applied')
          : outcome;
        this.#answersOf(peer, lane).give(id, answer);
      },
      peer.hello.replica,
    );
  }

  #call(peer: Peer, lane: Lane, id: number, call: LeaderCall): void {
    const node = this.#node;
    const { replica } = peer.hello;
    if (call.op === 'abandon') {
      node.replica.proposals.abandonForwarded(replica, call.writes);
      return;
    }
    let reads = this.#served.get(replica);
    if (reads === undefined) {
      const client = {
        get bufferedBytes() {
          return node.options.transport.buffered(replica, Lane.bulk);
        },
      };
      reads = new FollowerReads(node, client, (of, outcome) => {
        if (this.#isSameConnection(peer)) this.#answersOf(peer, lane).give(of, outcome);
      });
      this.#served.set(replica, reads);
    }
    reads.serve(id, call);
  }

  #answersOf(peer: Peer, lane: Lane): OutcomeChannel {
    const node = this.#node;
    const { replica } = peer.hello;
    const channels = lane === EXPRESS_LANE ? this.#expressAnswers : this.#answers;
    let answers = channels.get(replica);
    if (answers === undefined) {
      answers = new OutcomeChannel(node.options.platform, {
        isOpen: () => this.#isSameConnection(peer),
        send(frame) {
          const { transport } = node.options;
          const isExpress =
            lane === EXPRESS_LANE &&
            !isLongOutcomes(frame) &&
            transport.buffered(replica, lane) <= transport.buffered(replica, Lane.bulk);
          const back = isExpress ? lane : Lane.results;
          // A stopped node does not retry.
          return transport.send(replica, back, [frame]) || node.replica.stopped;
        },
        heard: (id, outcome) =>
          id < FIRST_CALL_ID
            ? node.replica.proposals.forwardedOutcome(id, outcome)
            : this.leaderReads.answered(id, outcome),
        failed: (error) => this.#refused(peer, error),
      });
      channels.set(replica, answers);
    }
    return answers;
  }

  flushOutcomes(): void {
    for (const answers of this.#answers.values()) answers.flush();
    for (const answers of this.#expressAnswers.values()) answers.flush();
  }

  /** The peer resends its writes after it reconnects. */
  lost(peer: ReplicaId): void {
    this.#answers.delete(peer);
    this.#expressAnswers.delete(peer);
    this.#served.get(peer)?.close();
    this.#served.delete(peer);
    this.leaderReads.lost(peer);
  }

  #request(peer: Peer, id: number, request: PeerRequest): void {
    const from = peer.hello.replica;
    const reply: Reply = (error, result) => {
      const { transport } = this.#node.options;
      if (!this.#isSameConnection(peer)) return;
      transport.send(from, Lane.control, [replyFrame(id, error, result)]);
    };
    try {
      this.#handle(request, reply);
    } catch (error) {
      reply(asQuorliteError(error));
    }
  }

  #handle(request: PeerRequest, reply: Reply): void {
    const { raft } = this.#node.replica;
    switch (request.op) {
      case 'promise':
        reply(this.#promise(request));
        return;
      case 'join':
        this.#join(request, reply);
        return;
      case 'admin':
        if (raft.role === 'leader') {
          const deadline = Math.min(this.#node.now() + request.timeoutMs, request.until);
          this.#node.admin.lead(request.request as AdminRequest, deadline, reply);
        } else {
          reply(new QuorliteError('NOT_LEADER', 'this node is not the leader'));
        }
        return;
      case 'compact':
        compactMember(this.#node, request, reply);
        return;
      case 'backup':
        this.#node.backups
          ?.ask(request.request, request.timeoutMs, true)
          .then((answer) => reply(null, answer), reply);
        return;
      case 'spool':
        reply(null, this.#node.backups?.readSpool?.(request.request));
        return;
      case 'statements': {
        const totals = request.totals && this.#node.options.monitor?.statements;
        if (totals)
          totals.list().then(
            (queries) => reply(null, { queries }),
            () => reply(null, {}),
          );
        else reply(null, this.#node.statements.handle(request));
        return;
      }
      case 'status':
        reply(null, this.#node.status());
    }
  }

  #promise({ cluster, founder }: Promised): QuorliteError | null {
    const node = this.#node;
    if (!node.pristine || node.replica.raft.lastIndex > 0) {
      return new QuorliteError('CLUSTER_MISMATCH', 'this node already belongs to a cluster');
    }
    if (node.joining.promise({ cluster, founder })) return null;
    return new QuorliteError('STORAGE_FAILED', 'could not store the bootstrap state');
  }

  #join(request: PeerRequest & { readonly op: 'join' }, reply: Reply): void {
    const { member, voter } = request;
    const { replica, membership, requests, featureLevels, cpuLimit } = this.#node;
    const { role, leader } = replica.raft;
    if (role === 'leader') {
      // The member that accepted its connection may not know the newest level yet.
      const { levels } = request;
      const refusal = levelRefusal(featureLevels.coming, member.node, levels);
      if (refusal) reply(new QuorliteError('NOT_SUPPORTED', refusal));
      else if (!cpuLimit.prepareFor(member, request.cpuMs))
        reply(
          new QuorliteError('MEMBERSHIP_BUSY', 'preparing the log for a node with a CPU limit'),
        );
      else membership.letIn(member, voter, this.#node.now() + JOIN_MS, reply, levels);
    } else if (leader === 0 || leader === member.replica) {
      reply(new QuorliteError('NOT_LEADER', 'no leader is known'));
    } else {
      requests.ask(leader, request, JOIN_MS, reply);
    }
  }
}
