/**
 * A running node: creates its components, routes transport and replica events to them, and runs
 * periodic maintenance.
 */

import type { RaftStart, SoftState } from '../raft/contract.ts';
import type { Identity } from '../storage/contract.ts';
import { NODE_STOPPING, type Peer, REPLACED, SILENT } from '../transport/contract.ts';
import { QuorliteError } from '../util/error.ts';
import type { LogIndex, ReplicaId } from '../wire/entry.ts';
import { type Membership, onlyVoter } from '../wire/membership.ts';
import * as Since from '../wire/since.ts';
import { Admin } from './admin.ts';
import type { BackupPart } from './backup-contract.ts';
import type { ClusterStatus, NodeService } from './contract.ts';
import { CpuLimit } from './members/cpu-limit.ts';
import { EngineSwitch } from './members/engine-switch.ts';
import { FeatureLevels } from './members/feature-levels.ts';
import { HibernatingLearners } from './members/hibernation.ts';
import { Invitations } from './members/invitations.ts';
import { Joining } from './members/joining.ts';
import { LeaderPriority } from './members/leader-priority.ts';
import { LostMajority } from './members/lost-majority.ts';
import { MembershipManager } from './members/membership-manager.ts';
import type { NodeOptions } from './node-options.ts';
import { KnownObservers } from './observers/known-observers.ts';
import type { NodeParts } from './parts.ts';
import { EntryPreloads } from './peers/entry-preloads.ts';
import { type LeaderReads, tokenDigestOf } from './peers/forwarded-reads.ts';
import { ownHello, refusalOf } from './peers/hello.ts';
import { LagMeter } from './peers/lag.ts';
import { LinkTimeouts } from './peers/link-timeouts.ts';
import { PeerDirectory } from './peers/peer-directory.ts';
import { PeerTraffic } from './peers/peer-traffic.ts';
import { PeerRequests } from './peers/requests.ts';
import { TransferWatch } from './peers/transfer-watch.ts';
import { openThreadPool } from './reads/open-thread-pool.ts';
import { NodeIdentity } from './recovery/node-identity.ts';
import { intactBoot, recover, removedBefore } from './recovery/recover.ts';
import { CatchUp } from './replica/catch-up.ts';
import { DateWatch } from './replica/date-watch.ts';
import { DiskHealth } from './replica/disk-health.ts';
import { expireWhenDue, stampForPeer } from './replica/expiry.ts';
import { Replica } from './replica/replica.ts';
import type { ReplicaHooks } from './replica/replica-options.ts';
import { Ticker } from './replica/ticker.ts';
import { type Timing, timing } from './replica/timing.ts';
import { formatId } from './reports/format-id.ts';
import { notReadyReason } from './reports/not-ready-reason.ts';
import { logRole } from './reports/role-log.ts';
import { clusterStatus } from './reports/status.ts';
import { LocalStatements, runningOnMember } from './running-statements.ts';
import { Checkpointer } from './snapshots/checkpointer.ts';
import type { SnapshotExchange } from './snapshots/exchange.ts';
import { SnapshotInstaller } from './snapshots/snapshot-installer.ts';
import { SnapshotSender } from './snapshots/snapshot-sender.ts';
import { Cleaner } from './space/cleaner.ts';
import { DiskGuard } from './space/disk-guard.ts';
import { Reclaimer } from './space/reclaimer.ts';
import { PlannerStatistics } from './space/statistics.ts';
import { TransactionGate } from './transactions/gate.ts';
import { LocalTransactions } from './transactions/local-transactions.ts';
import { VolatileCaches } from './volatile/caches.ts';
import type { VolatilePart } from './volatile/contract.ts';
import { Watchers } from './watchers.ts';
import { NodeSession } from './writes/node-session.ts';

/** Interval of maintenance: joining, membership changes, feature levels and checkpoints. */
const MAINTENANCE_MS = 500;

/**
 * Callers use it through `NodeService` (`service.ts`). A component that is given the node declares
 * an interface with only the members that it uses. `NodeInside` documents the fields that it shares.
 */
export class Node implements NodeParts {
  readonly options: NodeOptions;
  readonly timing: Timing;
  readonly self: ReplicaId;
  readonly replica: Replica;
  /** Set before `start`. */
  service!: NodeService;
  readonly session: NodeSession = new NodeSession(this);
  readonly peers: PeerDirectory;
  readonly lag: LagMeter = new LagMeter(() => this.options.platform.clock);
  readonly timeouts: LinkTimeouts;
  readonly transfers: TransferWatch = new TransferWatch(this);
  /** Created when the first peer connects. */
  #preloads: EntryPreloads | undefined;
  readonly #priority = new LeaderPriority(this);
  readonly catchUp: CatchUp = new CatchUp();
  readonly checkpointer: Checkpointer;
  readonly disk: DiskGuard = new DiskGuard(this);
  readonly observers: KnownObservers = new KnownObservers();
  readonly reclaimer: Reclaimer = new Reclaimer(this);
  readonly #statistics = new PlannerStatistics(this);
  readonly cleaner: Cleaner = new Cleaner(this);
  readonly admin: Admin = new Admin(this);
  readonly features: FeatureLevels = new FeatureLevels(this);
  readonly engines: EngineSwitch;
  readonly cpuLimit: CpuLimit = new CpuLimit(this);
  #membership: MembershipManager | null = null;
  /** The read-only transactions that run on this node instead of the leader. */
  readonly localTransactions: LocalTransactions = new LocalTransactions(this);
  readonly requests: PeerRequests;
  readonly statements: LocalStatements;
  peering: (SnapshotExchange & { readonly traffic: PeerTraffic }) | null = null;
  /** Null until volatile caches are first used. */
  volatile: VolatilePart | null = null;
  /** Undefined if no backup is configured. */
  readonly backups: BackupPart | undefined;
  readonly storedIdentity: NodeIdentity;
  readonly watchers: Watchers = new Watchers();
  /** Notified only when the node stops, so that a long-lived watcher costs nothing per entry. */
  readonly stopWatchers: Watchers = new Watchers();
  pristine: boolean;
  removedAt: LogIndex | null = null;
  failure: Error | null = null;
  shuttingDown = false;
  handOverDeadline?: number;
  /** Number of elections in which this node was a candidate. */
  elections = 0;
  recovering: boolean;
  /** The cluster that this node asked to join, or 0. */
  joinedCluster = 0;
  readonly #ticker: Ticker;
  readonly #dateWatch: DateWatch;
  readonly joining: Joining;
  #maintainedAt = Number.NEGATIVE_INFINITY;
  /** Why a connection was refused while there was no leader, or ''. */
  #refusal = '';
  #leader = 0;
  #stopError: QuorliteError | null = null;
  readonly invitations: Invitations;
  readonly sleepers: HibernatingLearners;
  readonly lostMajority: LostMajority;

  constructor(options: NodeOptions) {
    this.options = options;
    this.timing = timing(options);
    this.timeouts = new LinkTimeouts(this);
    const { platform, storage, limits } = options;
    const recovered = recover({ ...options, timing: this.timing });
    const { identity } = recovered;
    this.self = identity.replica;
    this.pristine = recovered.pristine;
    this.recovering = recovered.start.recovering;
    this.removedAt = removedBefore(recovered.start);
    this.peers = new PeerDirectory(identity.peers);
    this.replica = new Replica({
      platform,
      limits,
      timing: this.timing,
      timeouts: this.timeouts,
      monitor: options.monitor,
      log: storage.log,
      diskHealth: new DiskHealth(this, recovered.start.hardState.term),
      stateMachine: recovered.stateMachine,
      start: recovered.start,
      firstReadIndex: firstReadIndex(options, recovered.start),
      threads: openThreadPool(options, () => this.replica.stateMachine.engine),
      leases: {
        mayHold: options.readLeases ?? true,
        storedMs: identity.leaseMs ?? 0,
        store: (leaseMs) => void this.storedIdentity.save({ ...this.identity, leaseMs }),
      },
      hooks: this.#hooks(),
    });
    this.storedIdentity = new NodeIdentity(
      identity,
      storage.identity,
      this.peers,
      this.replica,
      this.disk,
    );
    const now = (): number => this.now();
    this.requests = new PeerRequests(
      (to, id, request) => this.peering?.traffic.ask(to, id, request) === true,
      now,
      (to) => this.timeouts.rttMs(to),
    );
    this.statements = new LocalStatements(options.node, platform, () => runningOnMember(this));
    this.invitations = new Invitations(now, () => this.#updatePeers());
    this.sleepers = new HibernatingLearners(this);
    this.lostMajority = new LostMajority(this);
    this.checkpointer = new Checkpointer(this);
    this.engines = new EngineSwitch(this);
    this.#dateWatch = new DateWatch(this);
    this.joining = new Joining(this);
    this.#ticker = new Ticker(platform, this.timing, (count) => this.#tick(count));
    this.backups = options.openBackups?.(this);
  }

  now(): number {
    return this.options.platform.clock.monotonicMs();
  }

  status(): ClusterStatus {
    return clusterStatus(this);
  }

  get identity(): Identity {
    return this.storedIdentity.identity;
  }

  /** The cluster setting of that name. */
  get readLeaseMs(): number {
    return this.replica.stateMachine.settings()['readLeaseMs'] ?? 0;
  }

  /** Upper bound of this node's lag behind the leader; null if unknown. */
  lagMs(): number | null {
    const { raft, stateMachine, diskHealth } = this.replica;
    // Observers leave a node whose lag is unknown.
    if (diskHealth.isStuck && stateMachine.applied.index < raft.lastIndex) return null;
    const now = this.options.platform.clock.monotonicMs();
    if (raft.role === 'leader') {
      const at = this.lag.confirmedAt(now, this.self, raft);
      if (at === null) return null;
      this.lag.known(at, raft.commit, stateMachine.applied.index);
    }
    return this.lag.lagMs(now);
  }

  /** Time since a quorum last confirmed this node as leader; null if it does not lead, or has no confirmation. */
  leaderLagMs(): number | null {
    const now = this.replica.clock.now();
    const at = this.lag.confirmedAt(now, this.self, this.replica.raft);
    return at === null ? null : now - at;
  }

  /** Returns the volatile caches, and starts them on first use. Throws if the node has stopped. */
  openVolatile(): VolatilePart {
    if (this.#stopError !== null) throw this.#stopError;
    return (this.volatile ??= new VolatileCaches(this));
  }

  get membership(): MembershipManager {
    this.#membership ??= new MembershipManager(this);
    return this.#membership;
  }

  /** A node without an address or peers has no membership work until a change is requested. */
  #stepMembership(): void {
    if (this.#membership || this.peering || this.options.url !== '') this.membership.step();
  }

  /** Starts the transport and the ticker. A sole configured voter bootstraps immediately. */
  start(): void {
    const { transport, logger, node } = this.options;
    logger.info('node starts', {
      node,
      replica: formatId(this.self),
      boot: this.identity.boot,
      pristine: this.pristine,
      index: this.replica.raft.lastIndex,
    });
    transport.start({
      hello: () => ownHello(this),
      admit: (peer) => refusalOf(this, peer),
      up: (peer) => this.#up(peer),
      changed: (peer) => this.#changed(peer),
      down: (peer, reason, clean) => this.#down(peer, reason, clean),
      frame: (peer, lane, bytes) => this.peering?.traffic.receive(peer, lane, bytes),
      refused: (url, reason) => {
        if (this.replica.raft.leader === 0) this.#refusal = reason;
        logger.warn('connection refused', { url, reason });
      },
    });
    this.#updatePeers();
    this.disk.step();
    // Skip the first maintenance run. It is not urgent, and would delay the first read.
    if (this.options.mostlyReads && !this.recovering) this.#maintainedAt = this.now();
    this.#ticker.start();
    if (this.pristine) this.joining.step();
    else this.#campaignAlone();
    this.replica.wake();
  }

  /** A sole voter need not wait for an election timeout. */
  #campaignAlone(): void {
    const { raft } = this.replica;
    if (onlyVoter(raft.membership) !== this.self || raft.leader !== 0) return;
    this.options.platform.timers.soon(() => this.replica.withRaft((core) => core.campaign()));
  }

  waiting(): string {
    return notReadyReason(this, this.#refusal);
  }

  #up(peer: Peer): void {
    if (this.peering === null) {
      const snapshots = {
        sender: new SnapshotSender(this),
        installer: new SnapshotInstaller(this),
      };
      this.peering = { ...snapshots, traffic: new PeerTraffic(this, snapshots) };
      this.#preloads = new EntryPreloads(this, () => this.replica.wake());
    }
    const { replica, node, recovering } = peer.hello;
    const known = this.peers.connected(replica) !== undefined;
    if (this.peers.up(peer)) {
      this.storedIdentity.savePeers();
      this.replica.withRaft((raft) => raft.peerRestarted(replica, recovering));
      this.replica.leases.grants.processEnded(replica);
    }
    if (this.sleepers.up(peer.hello)) this.#updatePeers();
    if (!known) this.options.logger.info('peer connected', { peer: node });
    stampForPeer(this);
    this.peering.sender.resume(replica);
    this.volatile?.group.met(peer);
    this.#changed(peer);
    if (this.pristine) this.joining.step();
    this.replica.wake();
  }

  /**
   * A peer sent a hello. Maintenance runs on the next tick, since it may be waiting for this peer.
   */
  #changed({ hello }: Peer): void {
    this.invitations.answered(hello);
    this.lostMajority.met(hello);
    this.#maintainedAt = Number.NEGATIVE_INFINITY;
  }

  #down(peer: Peer, reason: string, clean: boolean): void {
    if (!this.peers.down(peer)) return;
    const { replica, node } = peer.hello;
    this.options.logger.info('peer disconnected', { peer: node, reason });
    // Record exactly what the peer acknowledged, which it must still have when it returns.
    this.storedIdentity.recordProgress();
    this.requests.lost(replica);
    this.#priority.lost(replica);
    this.peering?.sender.lost(replica);
    this.peering?.traffic.lost(replica);
    this.volatile?.group.lost(peer, reason, clean);
    if (clean && this.sleepers.down(peer.hello)) this.#updatePeers();
    if (clean) this.replica.leases.grants.processEnded(replica);
    const wasLeader = this.replica.raft.leader === replica;
    this.replica.withRaft((raft) => raft.unreachable(replica));
    if (!wasLeader) return;
    this.replica.proposals.leaderChanged();
    // The leader is not considered lost if its connection was replaced, or timed out during a slow
    // command.
    const busy = reason === SILENT && this.replica.areElectionsSuspended;
    if (reason !== REPLACED && !busy) this.replica.leaderLost(clean || reason === NODE_STOPPING);
  }

  /** Null unless another node leads, and the feature level guarantees that it can read these calls. */
  #leaderReads(): LeaderReads | null {
    const { raft, stateMachine } = this.replica;
    if (raft.leader === 0 || raft.role === 'leader' || stateMachine.level < Since.forwardedReads)
      return null;
    return this.peering?.traffic.leaderReads ?? null;
  }

  confirmTokens(
    timeoutMs: number,
    done: (error: QuorliteError | null) => void,
    isBehindLongEntry: boolean = this.replica.isBehindLongEntry,
  ): boolean {
    const reads = isBehindLongEntry ? this.#leaderReads() : null;
    if (reads === null) return false;
    const { timers } = this.options.platform;
    const notReady = (why: string): void => done(new QuorliteError('NOT_READY', why));
    let cancel = (): void => {};
    const timer = timers.after(timeoutMs, () => {
      cancel();
      notReady('the leader did not respond');
    });
    cancel = reads.tokenDigest(this.replica.raft.leader, timeoutMs, (error, digest) => {
      timers.cancel(timer);
      if (error || digest === tokenDigestOf(this)) done(error);
      else
        notReady(
          'the tokens have changed, and this node is still receiving or applying a long write',
        );
    });
    return true;
  }

  #hooks(): ReplicaHooks {
    return {
      send: (message) => this.peering?.traffic.send(message),
      forward: (leader, writes, areRenewals) =>
        this.peering?.traffic.forward(leader, writes, areRenewals) === true,
      slowLink: () => this.transfers.slowLink || (this.volatile?.slowLink ?? ''),
      isBehind: () => this.transfers.isBehind,
      preloads: () => this.#preloads,
      openGate: () =>
        new TransactionGate(this, {
          unused: () => this.replica.proposals.closeGate(),
          admitsBulkWrite: (bytes) => this.checkpointer.admitsBulkWrite(bytes),
        }),
      takeLocally: (write, body) => this.localTransactions.take(write, body),
      leaderReads: () => {
        const { leader } = this.replica.raft;
        const reads = this.#leaderReads();
        return (
          reads && {
            query: (request, done) => reads.query(leader, request, done),
            stream: (request, done) => reads.stream(leader, request, done),
          }
        );
      },
      abandoned: (writes) =>
        this.#leaderReads()?.notify(this.replica.raft.leader, { op: 'abandon', writes }),
      lagMs: this.lagMs.bind(this),
      history: () => formatId(this.identity.cluster),
      roleChanged: (state) => this.#roleChanged(state),
      membershipChanged: (membership, index) => this.#membershipChanged(membership, index),
      applied: this.#applied.bind(this),
      snapshotWanted: (to) => this.peering?.sender.start(to),
      removed: (index) => this.#removed(index),
      recovered: () => this.recovered(),
      failed: (error) => this.#failed(error),
    };
  }

  #roleChanged(state: SoftState): void {
    if (state.role === 'candidate') this.elections++;
    this.lag.reset();
    this.#priority.reset();
    this.#preloads?.discard();
    this.#leader = logRole(this, state, this.#leader);
    if (state.role !== 'leader') {
      this.peering?.sender.stop();
      this.#membership?.stop(new QuorliteError('LEADER_CHANGED', 'the leader changed'));
    } else this.engines.lead();
    if (state.leader !== 0) {
      this.#refusal = '';
      this.admin.leaderKnown(state.leader);
      if (!this.options.mostlyReads) this.session.open();
    }
    this.watchers.changed();
  }

  #membershipChanged(membership: Membership, index: LogIndex): void {
    const { voters, learners, outgoing } = membership;
    this.options.logger.info('membership', {
      index,
      voters: voters.length,
      learners: learners.length,
      joint: outgoing.length > 0,
    });
    if (this.pristine) {
      this.pristine = false;
      this.storedIdentity.save({ ...this.identity, promise: '' });
      this.options.transport.refreshHello();
    }
    this.#updatePeers();
    // A replica that was removed may be added again.
    if (membership.members.some(({ replica }) => replica === this.self)) this.removedAt = null;
    this.#campaignAlone();
    this.#stepMembership();
    this.watchers.changed();
  }

  /** Dials all members, configured nodes and invited nodes, except hibernating learners. */
  #updatePeers(): void {
    const { options } = this;
    const urls = new Map<number, string>();
    for (const { node, url } of this.replica.raft.membership.members) urls.set(node, url);
    for (const [node, url] of options.nodes) urls.set(node, url);
    for (const node of this.sleepers.numbers()) urls.delete(node);
    for (const [node, url] of this.invitations.urls()) urls.set(node, url);
    urls.delete(options.node);
    const peers = [...urls].filter(([, url]) => url !== '').map(([node, url]) => ({ node, url }));
    options.transport.setPeers(peers);
  }

  #applied(index: LogIndex): void {
    this.lag.applied(index);
    if (this.options.cpuMs) this.checkpointer.applied();
    this.watchers.changed();
    this.peering?.traffic.flushOutcomes();
  }

  #removed(index: LogIndex): void {
    if (this.removedAt !== null) return;
    this.removedAt = index;
    this.options.logger.warn('removed from the cluster', { index });
    this.replica.dismiss(new QuorliteError('NOT_READY', 'this node was removed from the cluster'));
    this.watchers.changed();
  }

  /** Gives up waiting for recovery if no quorum of intact replicas exists. */
  #recoverAlone(): void {
    if (!this.lostMajority.isLost()) return;
    this.options.logger.warn(
      'a majority of voters lost unsynced log entries: continuing with the remaining log',
      { index: this.replica.raft.lastIndex },
    );
    const timeouts = this.lostMajority.headStart();
    this.recovered(timeouts * this.timeouts.requestTicks);
    this.#campaignAlone();
  }

  /** Ends `recovering`, and announces it to peers. The identity is saved before the replica counts towards quorums again. */
  recovered(delayTicks = 0): void {
    this.recovering = false;
    const { storage, platform } = this.options;
    this.storedIdentity.save({ ...this.identity, ...intactBoot(storage, platform) });
    this.replica.withRaft((raft) => raft.recovered(delayTicks));
    this.options.transport.refreshHello();
  }

  #failed(error: Error): void {
    this.failure = error;
    this.options.logger.error('node has stopped', { error: error.message });
    this.options.storage.snapshots.doubt?.();
    const message = `this node has stopped: ${error.message}`;
    this.#stopParts(new QuorliteError('STORAGE_FAILED', message, { outcome: 'unknown' }));
  }

  #tick(count: number): void {
    if (this.replica.stopped) return;
    const { failure } = this.replica.stateMachine;
    if (failure) {
      // A read may have hit the failure, and there may be no write that would report it soon.
      this.replica.fail(failure);
      return;
    }
    this.disk.step();
    this.replica.diskHealth.tick();
    if (this.replica.stopped) return;
    if (this.peering) {
      this.timeouts.tick();
      const { raft, proposals } = this.replica;
      this.transfers.tick(raft, proposals.isPreloading ? this.#preloads!.missing : null);
    }
    this.replica.leases.tick(this.readLeaseMs, !this.disk.isCritical);
    this.replica.tick(count);
    this.volatile?.tick(count);
    this.session.expire(this.replica.raft.leader !== 0);
    this.requests.expire();
    this.peering?.sender.tick();
    this.invitations.expire();
    expireWhenDue(this);
    const now = this.now();
    if (now - this.#maintainedAt >= MAINTENANCE_MS) {
      this.#maintainedAt = now;
      try {
        this.#maintain();
      } catch (error) {
        // The page store records a failed read, and the node stops on its next tick.
        if (!this.replica.stateMachine.failure) throw error;
      }
    }
  }

  #maintain(): void {
    const { raft } = this.replica;
    this.joining.step();
    if (this.sleepers.update()) this.#updatePeers();
    if (this.recovering) this.#recoverAlone();
    if (raft.role === 'leader') {
      this.#stepMembership();
      if (raft.ready) this.catchUp.heard(raft.commit);
      this.storedIdentity.recordProgress();
      this.features.step();
      this.cpuLimit.step();
      this.#priority.step();
      this.options.sendWebhooks?.(this);
    }
    if (this.pristine) return;
    this.replica.stateMachine.databases.closeIdle(this.now());
    this.#dateWatch.step();
    this.engines.step();
    this.checkpointer.consider();
    this.reclaimer.consider(this.disk.isFull);
    this.#statistics.step();
    this.cleaner.consider();
  }

  halt(): void {
    const { stopped } = this.replica;
    const error = new QuorliteError('SHUTTING_DOWN', 'this node is shutting down');
    this.replica.stop(error);
    this.#stopParts(error);
    if (!stopped) this.storedIdentity.savePeers();
  }

  /** Stops timers and connections, and fails all pending requests. */
  #stopParts(error: QuorliteError): void {
    this.#stopError = error;
    this.#ticker.stop();
    this.options.storage.identity.cancel?.();
    this.localTransactions.close(error);
    this.volatile?.stop(error);
    this.peering?.sender.stop();
    this.admin.stop(error);
    this.checkpointer.stop(error);
    this.#membership?.stop(error);
    this.requests.stop(error);
    this.peering?.traffic.leaderReads.lost();
    this.invitations.stop(error);
    this.options.transport.close();
    this.stopWatchers.changed();
    this.watchers.changed();
  }
}

/**
 * A new single-node database is about to write its first entry, so even stale reads wait for it. One that hibernates
 * restarts without its clients' knowledge, so its reads wait for its whole log, and never return older data than before.
 */
function firstReadIndex({ nodes, role, mostlyReads }: NodeOptions, start: RaftStart): number {
  if (nodes.size > 1 || role !== 'voter') return 0;
  const hibernates = mostlyReads && start.membership.members.length <= 1;
  return Math.max(1, hibernates ? start.compacted.index + start.entries.length : 0);
}
