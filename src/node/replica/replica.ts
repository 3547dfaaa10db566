/**
 * The loop of a node, which joins consensus core, log and state machine.
 *
 * A turn: deliver what arrived, propose what waits, then take effects until there are none: send first, then write, and
 * apply what is committed. Whatever completes at once (a blocking sync, an apply) is taken up in the same turn.
 */

import type { Effects, Raft, RaftStart, SoftState, StorageWrite } from '../../raft/contract.ts';
import { createRaft } from '../../raft/raft.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { NodeTracing } from '../../telemetry/tracing/contract.ts';
import { assert } from '../../wire/assert.ts';
import {
  type Entry,
  EntryKind,
  entryIsSlow,
  LONG_ENTRY_BYTES,
  type ReplicaId,
  verifyEntry,
  verifyInSteps,
} from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Membership } from '../../wire/membership.ts';
import type { Message } from '../../wire/message.ts';
import { inTurns } from '../in-turns.ts';
import { ReadGate } from '../reads/read-gate.ts';
import { Proposals } from '../writes/proposals.ts';
import { newStamper } from '../writes/stamps.ts';
import { ApplyQueue } from './apply-queue.ts';
import { ApplyWaiters } from './apply-waiters.ts';
import { IdleTime } from './idle-time.ts';
import { Inbox } from './inbox.ts';
import { Pacer } from './pacer.ts';
import type { ReplicaOptions } from './replica-options.ts';
import { SlowHold } from './slow-hold.ts';
import { TurnClock } from './turn-clock.ts';

/** One group's member. */
export class Replica {
  raft: Raft;
  readonly proposals: Proposals;
  readonly reads: ReadGate;
  readonly applyWaiters: ApplyWaiters;
  readonly clock: TurnClock;
  readonly inbox: Inbox;
  stateMachine: StateMachine;
  readonly #options: ReplicaOptions;
  readonly #mark: NodeTracing['mark'] | undefined;
  #pacer: Pacer | undefined;
  #ticks = 0;
  #scheduled = false;
  #running = false;
  #stopped = false;
  /** Writes that are durable, by token, in order. */
  #written: number[] = [];
  readonly #toApply: ApplyQueue;
  readonly #slow: SlowHold;
  readonly #idle: IdleTime;
  #leader: ReplicaId = 0;
  #term = 0;
  /** The term that a start would find. */
  #storedTerm: number;

  constructor(options: ReplicaOptions) {
    this.#options = options;
    this.#mark = options.monitor?.tracing?.mark;
    const { platform, limits, timing, hooks } = options;
    this.clock = new TurnClock(platform.clock);
    this.inbox = new Inbox(limits.maxInboxBytes);
    this.#slow = new SlowHold(platform.clock, timing);
    this.#idle = new IdleTime(timing.electionMs);
    this.stateMachine = options.stateMachine;
    this.raft = createRaft(options.start);
    this.#storedTerm = options.start.hardState.term;
    this.applyWaiters = new ApplyWaiters(this.stateMachine.applied.index, () => {
      if (this.#toApply.length > 0) this.wake();
    });
    this.#toApply = new ApplyQueue({
      clock: platform.clock,
      timers: platform.timers,
      durations: options.monitor?.applies,
      gatherMs: limits.applyGatherMs,
      hurried: () => this.raft.role === 'leader' || this.#isAwaited(),
      apply: (entry, done) => this.#apply(entry, done),
      wake: () => this.wake(),
    });
    const now = (): number => this.clock.now();
    this.proposals = new Proposals({
      limits,
      now,
      seed: hooks.seed,
      wake: () => this.wake(),
      openGate: hooks.openGate,
      needsOwnEntry: hooks.needsOwnEntry,
      validate: (body) => this.stateMachine.validate(body),
      level: () => this.stateMachine.level,
      maxEntryBytes: () => this.stateMachine.settings()['entryBytes'] ?? Number.POSITIVE_INFINITY,
      electionMs: timing.electionMs,
      forward: hooks.forward,
      whenApplied: (index, run) => void this.applyWaiters.wait(index, run),
    });
    this.reads = new ReadGate({
      limits,
      electionMs: timing.electionMs,
      applyWaiters: this.applyWaiters,
      threads: options.threads,
      stateMachine: () => this.stateMachine,
      // Not the turn's: slices and looks end when their time is over.
      now: () => platform.clock.monotonicMs(),
      wake: () => this.wake(),
      soon: (run) => platform.timers.soon(run),
      lagMs: hooks.lagMs,
      history: hooks.history,
      isAlone: hooks.isAlone,
    });
  }

  #newPacer(): Pacer {
    const { limits, platform, hooks } = this.#options;
    return new Pacer({
      limits,
      timers: platform.timers,
      now: () => this.clock.now(),
      membership: () => this.raft.membership,
      isAwaited: () => this.#isAwaited() || this.proposals.pending > 0,
      send: hooks.send,
    });
  }

  #isAwaited(): boolean {
    return this.reads.live.queries > 0 || this.applyWaiters.length > 0;
  }

  /** What the first core was started from. */
  get start(): RaftStart {
    return this.#options.start;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** Whether a snapshot is being put in place of log and state. */
  get installing(): boolean {
    return this.#toApply.paused;
  }

  /** Whether an entry is being applied, in slices: the state is between two. */
  get applying(): boolean {
    return this.#toApply.applying;
  }

  /** Whether committed entries wait to be applied. */
  get applyBacklog(): number {
    return this.#toApply.length;
  }

  /** How much is applied of what the log held at the start behind the checkpoint; null when all that is committed is. */
  get replay(): { readonly applied: number; readonly entries: number } | null {
    const { applied, compacted, entries } = this.#options.start;
    const { index } = this.stateMachine.applied;
    const to = Math.min(compacted.index + entries.length, this.raft.commit);
    return index < to ? { applied: index - applied.index, entries: to - applied.index } : null;
  }

  /** Time that applying took since the start, milliseconds. */
  get appliedMs(): number {
    return this.#toApply.spentMs;
  }

  /** Lets applying rest after each slice, `times` as long as it took: what is overdue must come to its end. */
  restApplying(times: number): void {
    this.#toApply.rest(times);
  }

  /** A pristine core has no state worth keeping: a founder starts over with its first entry. */
  restart(start: RaftStart): void {
    assert(this.raft.lastIndex === 0, 'only a pristine core is replaced');
    this.raft = createRaft(start);
    this.wake();
  }

  /** Schedules a turn, after pending I/O had its chance to add to it. */
  wake(): void {
    if (this.#scheduled || this.#stopped) return;
    this.#scheduled = true;
    if (!this.#running) this.clock.begin();
    this.#options.platform.timers.soon(() => this.#turn());
  }

  /** Takes in a message that came in a frame of `bytes`, in the next turn, if there is room for it. */
  step(message: Message, bytes: number): void {
    if (!this.#stopped && this.inbox.put(message, bytes)) this.wake();
  }

  tick(count: number): void {
    this.#ticks += count;
    this.wake();
  }

  /** Calls into the core outside a turn; effects follow in the next one. */
  withRaft<T>(run: (raft: Raft) => T): T {
    const result = run(this.raft);
    this.wake();
    return result;
  }

  /** Whether a command marked slow, which may keep the leader from saying anything, holds elections back. */
  get awaitsSlow(): boolean {
    return this.#slow.active;
  }

  /** The connection to the leader closed; `stops`: since the leader stops. */
  leaderLost(stops: boolean): void {
    this.#slow.end();
    this.withRaft((raft) => raft.leaderLost(stops));
  }

  #turn(): void {
    this.#scheduled = false;
    if (this.#stopped || this.#running) return;
    this.#running = true;
    this.clock.begin();
    try {
      this.#deliver();
      this.proposals.flush(this.raft);
      this.reads.flush(this.raft);
      this.#drain();
      if (this.#pacer?.endTurn()) this.wake();
    } catch (error) {
      this.fail(error as Error);
    } finally {
      this.#running = false;
      if (this.#scheduled) this.clock.begin();
      else this.clock.end();
    }
    if (this.#toApply.ready() || this.proposals.canPropose) this.wake();
  }

  #deliver(): void {
    this.inbox.empty((message) => {
      const isOfLeader = message.from === this.raft.leader;
      if (isOfLeader) this.#slow.leaderSpoke();
      if (isOfLeader || this.raft.role === 'leader') this.#idle.heard(this.clock.now());
      this.#idle.appended(message.entries);
      (this.#pacer ??= this.#newPacer()).heard(message);
      this.raft.step(message);
    });
    const ticks = this.#ticks;
    this.#ticks = 0;
    if (ticks > 0) this.#tick(ticks);
  }

  #tick(ticks: number): void {
    const { log, timing } = this.#options;
    // A disk that hangs ends a leadership (rule P7).
    this.raft.setStorageStalled(log.stalledMs() > timing.diskMs);
    const heldBack = this.awaitsSlow && this.raft.role !== 'leader';
    if (!heldBack) for (let i = 0; i < ticks; i++) this.raft.tick();
    const leaderKnown = this.raft.leader !== 0;
    this.proposals.expire(leaderKnown);
    this.reads.expire(leaderKnown);
  }

  /** Takes effects until there are none. */
  #drain(): void {
    for (;;) {
      this.#takeWritten();
      if (this.raft.hasEffects()) this.#act(this.raft.takeEffects());
      else if (this.#written.length === 0 && !this.#toApply.run()) return;
      // What was just proposed by answers and grants may go out with what comes next.
      if (this.#stopped) return;
    }
  }

  #takeWritten(): void {
    if (this.#written.length === 0) return;
    const tokens = this.#written;
    this.#written = [];
    for (const token of tokens) this.raft.storageDone(token);
  }

  #act(effects: Effects): void {
    const { hooks } = this.#options;
    if (effects.softState) this.#roleChanged(effects.softState);
    for (const message of effects.messages) (this.#pacer ?? hooks).send(message);
    for (const write of effects.writes) this.#write(write);
    for (const entry of effects.committed) this.#committed(entry);
    for (const grant of effects.reads) this.reads.granted(grant);
    for (const context of effects.readsDropped) this.reads.dropped(context);
    for (const { to, index } of effects.snapshots) hooks.snapshotWanted(to, index);
    if (effects.recoveredAt !== null) hooks.recovered();
    if (effects.removedAt !== null) hooks.removed(effects.removedAt);
  }

  #write(write: StorageWrite): void {
    const { token, hardState } = write;
    this.#mark?.('appended', write.entries);
    this.#idle.appended(write.entries);
    this.#options.log.append(write, (error) => {
      if (error) {
        this.fail(error);
        return;
      }
      this.#mark?.('stored', write.entries);
      this.#written.push(token);
      if (hardState) this.#storedTerm = hardState.term;
      // A turn that is under way takes it up itself.
      if (!this.#running) this.wake();
    });
  }

  #committed(entry: Entry): void {
    this.#mark?.('committed', [entry]);
    this.#toApply.push(entry);
    if (!entryIsSlow(entry)) return;
    // Followers hold their elections back from its commit on, so they must hear of that before it keeps us busy.
    if (this.raft.role === 'leader') this.#pacer?.flush();
    else if (this.raft.leader !== 0) this.#slow.begin();
  }

  #roleChanged(state: SoftState): void {
    const moved = state.leader !== this.#leader || state.term !== this.#term;
    this.#leader = state.leader;
    this.#term = state.term;
    this.#pacer?.flush();
    if (moved) this.#slow.end();
    if (moved || state.role !== 'leader') {
      this.proposals.leaderChanged();
      this.reads.leaderChanged();
    }
    if (state.role === 'leader') {
      const { raft, stateMachine } = this;
      const isAlone = raft.membership.voters.length + raft.membership.outgoing.length === 1;
      const { clock } = this.#options.platform;
      this.proposals.lead(newStamper(clock, raft, stateMachine, isAlone, this.#idle.ms));
    }
    this.#options.hooks.roleChanged(state);
  }

  #apply(entry: Entry, done: () => void): void {
    this.#mark?.('applying', [entry]);
    if (entry.bytes.length < LONG_ENTRY_BYTES) {
      this.#applyWhole(entry, verifyEntry(entry), done);
      return;
    }
    inTurns(this.#options.platform, verifyInSteps(entry), (_, isWhole) => {
      if (this.#stopped) return;
      try {
        this.#applyWhole(entry, isWhole === true, done);
      } catch (error) {
        this.fail(error as Error);
      }
    });
  }

  #applyWhole(entry: Entry, isWhole: boolean, done: () => void): void {
    assert(isWhole, () => `entry ${entry.index} was damaged in memory`);
    const { index, term } = entry;
    const writes = this.proposals.takeWaiters(index, term);
    const listener = writes
      ? (ordinal: number, outcome: Parameters<Proposals['answer']>[1]): void => {
          this.proposals.answer(writes[ordinal]!, outcome);
        }
      : null;
    this.stateMachine.apply(entry, listener, (error) => {
      done();
      if (this.#stopped) return;
      this.clock.renew();
      if (error) this.fail(error);
      else this.#appliedEntry(entry);
    });
  }

  #appliedEntry(entry: Entry): void {
    if (entry.kind === EntryKind.membership) {
      const membership = this.raft.applyMembership(entry);
      this.#options.hooks.membershipChanged(membership, entry.index);
    }
    this.raft.applied(entry.index);
    this.applyWaiters.advance(entry.index);
    this.#options.hooks.applied(entry.index);
    if (!this.#running) this.wake();
  }

  /** Stops applying until `installed` or `installFailed` (rule S11); not before the snapshot's `term` is stored (rule S13). */
  beginInstall(term: number): boolean {
    if (this.#toApply.paused || this.#toApply.applying || this.#stopped) return false;
    if (this.#storedTerm < term) return false;
    this.#toApply.paused = true;
    this.raft.setInstalling(true);
    return true;
  }

  /** A snapshot is in place of log and state. */
  installed(machine: StateMachine, membership: Membership): void {
    const { index, term } = machine.applied;
    this.stateMachine = machine;
    this.#idle.reset();
    this.#toApply.skip(index);
    this.#toApply.paused = false;
    this.raft.installed({ index, term, membership });
    this.raft.setInstalling(false);
    this.proposals.skipped(index);
    this.applyWaiters.advance(index);
    this.#options.hooks.membershipChanged(membership, index);
    this.#options.hooks.applied(index);
    this.wake();
  }

  installFailed(): void {
    this.#toApply.paused = false;
    this.raft.setInstalling(false);
    this.wake();
  }

  /** Stops at once and says why; everything that waits is answered honestly. */
  fail(error: Error): void {
    if (this.#stopped) return;
    this.stop(
      new QuorliteError('STORAGE_FAILED', `this node has stopped: ${error.message}`, {
        outcome: 'unknown',
        cause: error,
      }),
    );
    this.#options.hooks.failed(error);
  }

  /** This replica is no member any more: nothing that waits for an entry will see it here. */
  dismiss(error: QuorliteError): void {
    this.proposals.answerAll(error);
    this.reads.answerAll(error);
  }

  /** Ends the loop; what waits is answered with `error`. */
  stop(error: QuorliteError): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#pacer?.drop();
    this.proposals.close(error);
    this.reads.close(error);
  }
}
