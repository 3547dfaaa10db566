/**
 * Keeps a node's volatile group in step with the main group. It enters the epoch recorded in the
 * main log, follows the main group's membership and leader, and dispatches incoming frames.
 */

import type { EpochRow } from '../../state-machine/modules/volatile.ts';
import { NODE_STOPPING, type Peer, REPLACED } from '../../transport/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { onlyVoter } from '../../wire/membership.ts';
import type { ModuleOperation } from '../../wire/module-operation.ts';
import { EPOCH, RESERVE, RESERVED_VERSIONS, START_EPOCH } from '../../wire/modules/volatile.ts';
import type { Node } from '../node.ts';
import { writeOf } from '../writes/encode-command.ts';
import { CatalogWatch } from './catalog-watch.ts';
import { EpochWatch } from './epochs.ts';
import { Fence } from './fence.ts';
import { FrameKind, Links, replicaOf } from './links.ts';
import type { Bounds } from './machine.ts';
import { nextChange } from './members.ts';
import { VolatileReplica } from './replica.ts';

export class VolatileGroup {
  readonly links: Links;
  readonly replica: VolatileReplica;
  /** This replica has applied the entry that added it. */
  isMember = false;
  readonly #node: Node;
  readonly #watch: EpochWatch;
  readonly #fence: Fence;
  readonly #catalog: CatalogWatch;
  /**
   * The group runs only after the main group has confirmed the epoch, because the local log may
   * name an obsolete one.
   */
  #isRunning = false;
  /** A request to the main group is in flight. */
  #isAsking = false;
  #ceiling = 0;
  /**
   * The commit index of up to one election timeout ago. A replica that has reached it counts as
   * caught up, even on a slow link.
   */
  #committed = 0;
  #ticks = 0;

  constructor(node: Node) {
    this.#node = node;
    this.links = new Links(node);
    this.#fence = new Fence(node);
    this.replica = new VolatileReplica(node, this.links, {
      bounds: () => this.#bounds(),
      // A sole voter serves without receiving frames, so the fence must be checked here.
      mayServe: () => {
        const { raft } = this.replica;
        return onlyVoter(raft.membership) !== raft.id || this.#fence.holds(raft);
      },
      changed: () => {
        const { membership, id } = this.replica.raft;
        this.isMember = membership.members.some(({ replica }) => replica === id);
        node.options.platform.timers.soon(() => node.watchers.changed());
      },
      refused: (error) => this.#refused(error),
    });
    this.#watch = new EpochWatch(node, this.links, this.replica);
    this.#catalog = new CatalogWatch(node, this.replica);
    this.#start();
  }

  /** Whether this replica is a voter of a non-joint membership. */
  get votes(): boolean {
    const { membership, id } = this.replica.raft;
    return membership.voters.includes(id) && membership.outgoing.length === 0;
  }

  /** Whether this replica votes, or is known not to become a voter. */
  get hasArrived(): boolean {
    if (!this.#isRunning) return false;
    return this.votes || !this.#node.replica.raft.membership.voters.includes(this.#node.self);
  }

  /**
   * Whether this replica has every acknowledged write, as shown by read leases. That of the main group shows that no
   * later epoch has begun.
   */
  isCurrent(): boolean {
    const { replica: main } = this.#node;
    const own = this.replica.leases.own.admit(this.replica.raft);
    const ofMain = main.leases.own.admit(main.raft);
    if (own === null || own > this.replica.applied) return false;
    if (ofMain === null || ofMain > main.applyWaiters.applied) return false;
    return this.#currentEpoch()[0] === this.links.epoch;
  }

  #currentEpoch(): EpochRow {
    const { stateMachine } = this.#node.replica;
    return stateMachine.main.readModule(EPOCH.name, []).rows[0] as unknown as EpochRow;
  }

  #bounds(): Bounds {
    const { stateMachine } = this.#node.replica;
    const { cacheEntries = 0, cacheBytes = 0, valueBytes = 0 } = stateMachine.main.settings();
    const { level } = stateMachine;
    return { cacheEntries, cacheBytes, valueBytes, ceiling: this.#ceiling, level };
  }

  #start(): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.#confirm(() => {
      this.#isAsking = false;
      if (!this.#isRunning) return;
      this.#watch.seekLeader();
      this.#maintain();
    });
  }

  /**
   * Enters the current epoch after a linearizable read of the main group. `done` receives whether
   * that succeeded.
   */
  #confirm(done: (isConfirmed: boolean) => void): void {
    const { replica: main, timeouts } = this.#node;
    main.reads.whenFresh(
      { consistency: 'linearizable', timeoutMs: timeouts.requestMs },
      (error) => {
        if (error === null) {
          this.#isRunning = true;
          this.#enterEpoch();
        }
        done(error === null);
      },
    );
  }

  #enterEpoch(): void {
    const { replica: main, options } = this.#node;
    const epoch = this.#currentEpoch();
    this.#ceiling = epoch[2];
    if (epoch[0] === this.links.epoch) return;
    const lost = this.replica.machine.store.entries;
    options.logger[lost > 0 ? 'warn' : 'info']('volatile caches started a new, empty epoch', {
      epoch: epoch[0],
      lost,
    });
    this.replica.begin(epoch);
    this.replica.traffic?.forwarded.clear();
    this.#watch.reset();
    this.#committed = this.replica.raft.commit;
    if (main.raft.role === 'leader') this.replica.raft.campaign();
  }

  tick(count: number): void {
    const { replica } = this;
    if (!this.#isRunning) {
      this.#start();
      return;
    }
    this.#enterEpoch();
    replica.tick(count);
    this.#watch.tick();
    this.#catalog.tick();
    this.#maintain();
    if (++this.#ticks < this.#node.timeouts.requestTicks) return;
    this.#ticks = 0;
    this.#committed = replica.raft.commit;
  }

  #maintain(): void {
    const { raft, machine } = this.replica;
    const founders = this.#watch.founders();
    if (founders !== null) this.#proposeToMain(START_EPOCH, [this.links.epoch, ...founders]);
    if (!raft.ready) return;
    if (this.#ceiling - machine.store.version < RESERVED_VERSIONS / 2)
      this.#proposeToMain(RESERVE, [this.#ceiling]);
    this.#followMain();
  }

  /**
   * On the leader: takes one step towards the main group's membership, or else transfers leadership
   * to the main leader, which clients follow.
   */
  #followMain(): void {
    const { links } = this;
    const { raft } = this.replica;
    const { raft: main } = this.#node.replica;
    const isCaughtUp = (id: ReplicaId): boolean =>
      raft.progress().some(({ replica, match }) => replica === id && match >= this.#committed);
    const changes = nextChange(raft.membership, main.membership, {
      volatileIdOf: (replica) => links.volatileIdOf(replica),
      asks: (replica) => this.#watch.asks(replica),
      isCaughtUp,
    });
    const successor = links.volatileIdOf(main.leader);
    if (changes.length > 0) raft.proposeMembership({ type: 'change', changes });
    else if (isCaughtUp(successor)) raft.transferLeadership(successor);
  }

  /** Proposes an operation to the main group. A failure is retried on the next tick. */
  #proposeToMain({ code }: ModuleOperation, params: readonly number[]): void {
    if (this.#isAsking) return;
    const { session, timeouts } = this.#node;
    this.#isAsking = true;
    try {
      session.write(
        {
          ...writeOf({ op: 'call', code, params }),
          timeoutMs: timeouts.requestMs,
        },
        () =>
          this.#confirm(() => {
            this.#isAsking = false;
          }),
      );
    } catch {
      this.#isAsking = false;
    }
  }

  receive({ hello }: Peer, bytes: Uint8Array): void {
    const input = new ByteReader(bytes, 1);
    const epoch = input.uint();
    if (epoch < this.links.epoch) return;
    const from = replicaOf(hello);
    if (epoch === this.links.epoch && this.#fence.holds(this.replica.raft)) this.#take(from, input);
    else {
      this.#confirm((isConfirmed) => {
        if (isConfirmed && epoch === this.links.epoch) this.#take(from, input);
      });
    }
  }

  #take(from: ReplicaId, input: ByteReader): void {
    try {
      this.#dispatch(from, input);
      this.replica.wake();
    } catch (error) {
      this.#refused(error);
    }
  }

  /** An invalid frame is treated as lost. Any other error is a broken invariant. */
  #refused(error: unknown): void {
    const { replica: main, options } = this.#node;
    if (error instanceof QuorliteError)
      options.logger.warn('frame refused', { error: error.message });
    else main.fail(error as Error);
  }

  #dispatch(from: ReplicaId, input: ByteReader): void {
    const kind = input.u8();
    if (kind === FrameKind.status) {
      this.#watch.heard(from, input.u8());
      this.#maintain();
    } else {
      this.replica.traffic?.receive(from, kind, input);
    }
  }

  /**
   * Informs a newly connected voter that the volatile group exists, so that it starts its replica.
   */
  met({ hello }: Peer): void {
    const votes = this.#node.replica.raft.membership.voters.includes(hello.replica);
    if (votes && this.isMember) this.#watch.reportTo(replicaOf(hello));
  }

  stop(error: QuorliteError): void {
    this.replica.stop(error);
    this.replica.traffic?.forwarded.clear();
  }

  lost({ hello }: Peer, reason: string, clean: boolean): void {
    const { raft, proposals } = this.replica;
    const peer = replicaOf(hello);
    this.replica.traffic?.forwarded.lost(peer);
    raft.unreachable(peer);
    if (clean) this.replica.leases.grants.retire(peer);
    if (raft.leader !== peer) return;
    proposals.leaderChanged();
    if (reason !== REPLACED) raft.leaderLost(clean || reason === NODE_STOPPING);
    this.replica.wake();
  }
}
