/**
 * The main loop of the volatile group. It uses the same Raft core and `Proposals` as the main
 * group, with an in-memory log whose writes complete immediately. Pending calls survive a change of
 * epoch.
 */

import { measuredClock, type TimerHandle } from '../../platform/contract.ts';
import type { Effects, Raft } from '../../raft/contract.ts';
import type { InstalledSnapshot } from '../../raft/follower.ts';
import { nextMembership } from '../../raft/membership.ts';
import { createRaft } from '../../raft/raft.ts';
import { readOnlyRefusal } from '../../state-machine/catalog/availability.ts';
import { type EpochRow, NO_EPOCH } from '../../state-machine/modules/volatile.ts';
import type { QuorliteError } from '../../util/error.ts';
import { ByteWriter, repeated } from '../../wire/bytes.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import { type Entry, EntryKind, type LogIndex } from '../../wire/entry.ts';
import { EMPTY_MEMBERSHIP, type Membership } from '../../wire/membership.ts';
import type { Message } from '../../wire/message.ts';
import type { Node } from '../node.ts';
import { ReadLeases } from '../read-leases/read-leases.ts';
import { ApplyWaiters } from '../replica/apply-waiters.ts';
import { CachedClock } from '../replica/cached-clock.ts';
import { Pacer } from '../replica/pacer.ts';
import { Proposals } from '../writes/proposals.ts';
import { logEnd, newStamper } from '../writes/timestamps.ts';
import type { Links } from './links.ts';
import { type Bounds, VolatileMachine, writeBounds } from './machine.ts';
import { VolatileReads } from './reads.ts';
import { Retention } from './retention.ts';
import type { VolatileTraffic } from './traffic.ts';
import type { TransferReplica } from './transfers.ts';

/** Maximum bytes of entries applied per iteration. */
const MAX_APPLY_BYTES = 128 * 1024;
/**
 * While cache entries have a TTL, the clock is logged at this interval. A new leader continues from
 * the logged time.
 */
const CLOCK_MS = 250;
/** Every epoch starts after this entry, as if a snapshot had installed its initial members. */
export const BOOTSTRAP: { readonly index: number; readonly term: number } = { index: 1, term: 1 };

export interface VolatileHooks {
  bounds(): Bounds;
  /** Whether calls may be passed to Raft now. */
  mayServe(): boolean;
  /** The leader or the membership changed. */
  changed(): void;
  /** A frame from a peer could not be handled. */
  refused(error: unknown): void;
}

export class VolatileReplica implements TransferReplica {
  raft: Raft;
  machine: VolatileMachine;
  retention: Retention = new Retention();
  readonly proposals: Proposals;
  readonly reads: VolatileReads = new VolatileReads();
  readonly leases: ReadLeases;
  readonly clock: CachedClock;
  evictions = 0;
  snapshots = 0;
  readonly #node: Node;
  readonly #links: Links;
  readonly #hooks: VolatileHooks;
  #waiters = new ApplyWaiters(BOOTSTRAP.index);
  readonly #pacer: Pacer;
  #traffic: VolatileTraffic | undefined;
  /** Wakes the leader when a cache entry expires before the next tick. */
  #alarm: TimerHandle | null = null;
  readonly #measuredMs: () => number;
  /** When the newest timestamp of this epoch arrived. A replica that has one has been running since. */
  #stampedAt = Infinity;
  #scheduled = false;
  #stopped = false;

  constructor(node: Node, links: Links, hooks: VolatileHooks) {
    const { platform, limits } = node.options;
    const seed = new ByteWriter(32);
    this.#node = node;
    this.#links = links;
    this.#hooks = hooks;
    this.clock = new CachedClock(platform.clock);
    this.#measuredMs = measuredClock(platform.clock);
    this.machine = new VolatileMachine(links.self);
    this.raft = this.#coreOf(NO_EPOCH);
    this.leases = new ReadLeases({
      platform,
      mayHold: node.options.readLeases ?? true,
      // A restarted node is another replica, and has promised nothing.
      storedMs: 0,
      store() {},
      raft: () => this.raft,
      wake: () => this.wake(),
    });
    this.#pacer = new Pacer({
      limits,
      timers: platform.timers,
      now: () => this.clock.now(),
      membership: () => this.raft.membership,
      isAwaited: () => this.pending > 0 || this.leases.own.isHeld,
      send: (message) => this.traffic?.send(message),
    });
    this.proposals = new Proposals({
      limits,
      timeouts: node.timeouts,
      clock: this.clock,
      forward: (leader, writes) => this.traffic?.forward(leader, writes) === true,
      seed() {
        seed.length = 0;
        writeBounds(seed, hooks.bounds());
        return seed.bytes;
      },
      wake: () => this.wake(),
      // A new epoch has no switches, so its leader checks the catalog, also for writes that it accepted earlier.
      validatesResent: true,
      validate(body, database = MAIN_ID) {
        const { databases } = node.replica.stateMachine;
        if (databases.isDeleted(database)) throw databases.absence(database);
        const record = databases.recordOf(database);
        const refusal = record && readOnlyRefusal(record, body[0]!);
        if (refusal) throw refusal;
      },
      needsOwnEntry: () => false,
      maxEntryBytes: () => node.replica.stateMachine.main.settings()['entryBytes']!,
      whenApplied: (index, run) => void this.#waiters.wait(index, run),
    });
  }

  /** Undefined until the node's first peer connects. No other replica knows this one before that. */
  get traffic(): VolatileTraffic | undefined {
    this.#traffic ??= this.#node.peering?.openVolatileTraffic({
      platform: this.#node.options.platform,
      replica: this,
      links: this.#links,
      proposals: this.proposals,
      refused: this.#hooks.refused,
    });
    return this.#traffic;
  }

  /** Number of calls in progress. */
  get pending(): number {
    return this.proposals.pending + this.reads.pending;
  }

  get applied(): LogIndex {
    return this.#waiters.applied;
  }

  /** Discards the previous epoch and starts an empty one. Writes in doubt are resent. */
  begin(epoch: EpochRow): void {
    const committed = this.#waiters;
    this.traffic?.transfers.endAll();
    this.#links.epoch = epoch[0];
    this.raft = this.#coreOf(epoch);
    this.machine = new VolatileMachine(this.#links.self);
    this.machine.store.version = epoch[1];
    this.#stampedAt = Infinity;
    this.retention = new Retention();
    this.#pacer.drop();
    this.#waiters = new ApplyWaiters(BOOTSTRAP.index);
    this.#roleChanged();
    this.proposals.skipped(Infinity);
    this.reads.startOver();
    committed.advance(Infinity);
    this.wake();
  }

  #coreOf(epoch: EpochRow): Raft {
    const id = this.#links.self;
    return createRaft({
      id,
      hardState: { term: BOOTSTRAP.term, vote: 0, commit: BOOTSTRAP.index },
      applied: BOOTSTRAP,
      compacted: BOOTSTRAP,
      membership: foundersOf(epoch),
      entries: [],
      limits: { ...this.#node.replica.start.limits, maxApplyBytes: MAX_APPLY_BYTES },
      seed: id >>> 0,
      recovering: false,
    });
  }

  /** Schedules an iteration, after pending I/O callbacks. */
  wake(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.clock.begin();
    this.#node.options.platform.timers.soon(() => this.#iterate());
  }

  /**
   * Handles a message synchronously, so that the next writes of the callers it completes make the
   * coming iteration.
   */
  step(message: Message): void {
    this.#pacer.heard(message);
    this.raft.step(this.leases.grants.heard(message));
    if (!this.#scheduled) this.#drain();
  }

  tick(count: number): void {
    const { raft } = this;
    this.#node.timeouts.adjust(raft, this.#links.mainOf(raft.leader));
    this.traffic?.watch.tick(raft);
    this.leases.tick(this.#node.readLeaseMs, true);
    for (let i = 0; i < count; i++) raft.tick();
    this.traffic?.transfers.tick();
    const connected = raft.progress().filter(({ replica }) => this.#links.reaches(replica));
    this.retention.compact(raft, Math.min(...connected.map(({ match }) => match)));
    this.wake();
  }

  #iterate(): void {
    this.#scheduled = false;
    if (this.#stopped) return;
    const { raft, proposals } = this;
    const serves = this.#hooks.mayServe();
    try {
      // Process commits and leader changes first, because they affect what is proposed.
      this.#drain();
      if (serves) {
        this.#passTime();
        proposals.flush(raft);
        this.reads.flush(raft);
        this.#drain();
      }
      if (this.#pacer.endIteration()) this.wake();
    } catch (error) {
      this.#node.replica.fail(error as Error);
    }
    const { store } = this.machine;
    store.sweep();
    const hasMoreWork = !store.isSwept || raft.hasEffects();
    if (hasMoreWork || (serves && proposals.canPropose)) this.wake();
    if (!this.#scheduled) this.clock.end();
  }

  /** On the leader: proposes a tick if an expiry or eviction is due and no write is pending. */
  #passTime(): void {
    if (this.raft.role !== 'leader' || this.proposals.pending > 0) return;
    const { nextEnd, now } = this.machine.store;
    const isFull = this.machine.store.exceeds(this.#hooks.bounds());
    if (!isFull && nextEnd === Infinity) return;
    const dueIn = this.proposals.tickWhenDue(isFull ? 0 : Math.min(nextEnd, now + CLOCK_MS));
    if (dueIn < this.#node.timing.tickMs) {
      const { timers } = this.#node.options.platform;
      if (this.#alarm !== null) timers.cancel(this.#alarm);
      this.#alarm = timers.after(dueIn, () => this.wake());
    }
  }

  /**
   * Executes effects until none are left or `MAX_APPLY_BYTES` are applied. Acknowledgements are
   * sent before entries are applied.
   */
  #drain(): void {
    const { raft, retention } = this;
    const until = retention.bytes + MAX_APPLY_BYTES;
    while (raft.hasEffects() && retention.bytes < until) {
      const committed: Entry[] = [];
      while (raft.hasEffects()) this.#execute(raft.takeEffects(), committed);
      for (const entry of committed) this.#apply(entry);
    }
    this.reads.applied(this.applied);
  }

  #execute(effects: Effects, committed: Entry[]): void {
    if (effects.softState) this.#roleChanged();
    for (const message of effects.messages) this.#pacer.send(this.leases.grants.stamp(message));
    for (const { token, entries } of effects.writes) {
      if (entries.some(({ kind }) => kind === EntryKind.commands))
        this.#stampedAt = this.#measuredMs();
      this.raft.storageDone(token);
    }
    for (const entry of effects.committed) committed.push(entry);
    for (const grant of effects.reads) {
      this.leases.own.granted(grant);
      this.reads.granted(grant);
    }
    if (effects.readsDropped.length > 0) this.reads.askAgain();
    for (const { to } of effects.snapshots) this.traffic?.transfers.start(to);
  }

  #roleChanged(): void {
    const { raft } = this;
    this.#pacer.flush();
    this.leases.roleChanged();
    this.proposals.leaderChanged();
    this.reads.askAgain();
    this.traffic?.transfers.roleChanged();
    if (raft.role === 'leader') {
      const end = logEnd(raft, {
        applied: { index: this.applied, term: 0 },
        wall: 0,
        elapsed: this.machine.store.now,
        level: this.#node.replica.stateMachine.level,
      });
      this.proposals.lead(newStamper(this.#node.options.platform.clock, end));
      const outageMs = Math.floor(this.#measuredMs() - this.#stampedAt);
      this.proposals.reportOutage(raft, outageMs, end.level);
    }
    this.#hooks.changed();
  }

  #apply(entry: Entry): void {
    const { index, term, kind } = entry;
    const writes = this.proposals.takeWaiters(index, term);
    if (kind === EntryKind.commands) {
      this.evictions += this.machine.apply(
        entry,
        writes && ((ordinal, outcome) => this.proposals.answer(writes[ordinal]!, outcome)),
      );
    } else if (kind === EntryKind.membership) {
      this.#pacer.flush();
      this.raft.applyMembership(entry);
      this.leases.membershipChanged();
      this.#hooks.changed();
    }
    this.raft.applied(index);
    this.retention.applied(entry);
    this.#waiters.advance(index);
  }

  install(machine: VolatileMachine, snapshot: InstalledSnapshot): void {
    const { index } = snapshot;
    this.raft.installed(snapshot);
    this.leases.membershipChanged();
    if (index <= this.applied) return;
    this.raft.compact(index);
    this.machine = machine;
    this.#stampedAt = this.#measuredMs();
    this.retention = new Retention();
    this.snapshots++;
    this.proposals.skipped(index);
    this.#waiters.advance(index);
    this.#hooks.changed();
  }

  stop(error: QuorliteError): void {
    this.#stopped = true;
    this.#pacer.drop();
    this.leases.stop();
    this.clock.end();
    if (this.#alarm !== null) this.#node.options.platform.timers.cancel(this.#alarm);
    this.proposals.close(error);
    this.reads.refuse(Infinity, () => error);
  }
}

function foundersOf([, , , ...pairs]: EpochRow): Membership {
  if (pairs.length === 0) return EMPTY_MEMBERSHIP;
  const members = repeated(pairs.length / 2, () => ({
    node: pairs.shift()!,
    replica: pairs.shift()!,
    url: '',
  }));
  return nextMembership(EMPTY_MEMBERSHIP, { type: 'found', members });
}
