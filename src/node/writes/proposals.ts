/**
 * What becomes of a write in a node: proposed while it leads, forwarded or kept while it does not, or refused as
 * `OVERLOADED` (`maxPendingWrites`, `maxPendingBytes`). Every command carries a session and a sequence, so whatever is
 * in doubt after a change of leaders is sent again, and takes effect once (rules C1 to C3).
 */
import type { Raft } from '../../raft/contract.ts';
import { type CommandHeader, decodeCommand } from '../../wire/command.ts';
import {
  ENTRY_SLOW,
  EntryKind,
  type LogIndex,
  type ReplicaId,
  type Term,
} from '../../wire/entry.ts';
import { asQuorliteError, type QuorliteError } from '../../wire/error.ts';
import { isStep, writeOperation } from '../../wire/operation.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { WriteRequest } from '../contract.ts';
import { type Batch, Batches } from './batches.ts';
import { codeOf, encodeCommand, operationBytes } from './encode-command.ts';
import { Forwarding } from './forwarding.ts';
import { InFlight, underWay } from './in-flight.ts';
import { mannerOf, refuseOverload, writeBody } from './intake.ts';
import { NO_SESSION } from './no-session.ts';
import { OwnSession } from './own-session.ts';
import { bodyOf, PendingList, type PendingWrite, pendingWrite } from './pending-write.ts';
import type { ProposalsHost, WriteGate } from './proposals-host.ts';
import type { Stamper } from './stamps.ts';
import { isPassing, noAnswer, notDone, refusedInDoubt } from './write-errors.ts';

/** Entries in flight beyond which arriving writes gather in the next batch: what makes group commit. */
const MAX_BATCHES_IN_FLIGHT = 4;

/** All writes of a node that are not answered yet. */
export class Proposals {
  readonly #host: ProposalsHost;
  /** Encoded and not proposed yet. */
  readonly #batches: Batches;
  readonly #inFlight = new InFlight();
  /** Who waits for the entry applied last, or being applied. */
  #applied: readonly PendingWrite[] = [];
  /** Waiting for a leader, or to be sent again. */
  #unsent: PendingWrite[] = [];
  /** Some write was given up that may still stand in `#unsent`. */
  #abandoned = false;
  readonly #forwarding: Forwarding;
  /** All that are not answered, in the order they came. */
  readonly #waiting = new PendingList();
  #leading = false;
  #gate: WriteGate | null = null;
  /** The core refused a batch: it is tried again in the next turn, whatever brings it. */
  #held = false;
  #stamper: Stamper | null = null;
  /** Why nothing is accepted any more, or null. */
  #closed: QuorliteError | null = null;

  constructor(host: ProposalsHost) {
    this.#host = host;
    this.#batches = new Batches(host.limits);
    this.#forwarding = new Forwarding(host);
  }

  /** Writes accepted and not yet answered. */
  get pending(): number {
    return this.#waiting.length;
  }

  /** Whether a turn of the loop could propose something that the last one had no room for. */
  get canPropose(): boolean {
    return this.#leading && !this.#held && this.#batches.length > 0 && this.#hasRoom();
  }

  /** Whether writes wait for the next entry. */
  get isGathering(): boolean {
    return this.#batches.length > 0;
  }

  /** On the leader: the time that SQL sees now. */
  wall(): number {
    return this.#stamper!.wall();
  }

  #hasRoom(): boolean {
    return this.#inFlight.current < MAX_BATCHES_IN_FLIGHT;
  }

  /** Takes a write in; `header` names its session, and goes on to its next sequence if it is one of this node. Throws `OVERLOADED`, `BAD_REQUEST` and the like: nothing was taken then. */
  submit(
    request: WriteRequest,
    header: CommandHeader,
    done: (outcome: CommandOutcome) => void,
  ): PendingWrite {
    this.#admit(codeOf(request));
    const batch = this.#batches.open();
    const { builder } = batch;
    builder.begin(header.session, header.sequence, header.acknowledged, header.key, request.scope);
    const bodyAt = builder.writer.length;
    try {
      writeBody(this.#host, builder, request, this.#leading);
      return this.#enter(batch, bodyAt, header, request.timeoutMs, done);
    } catch (error) {
      builder.cancel();
      this.#batches.refused(batch);
      throw error;
    }
  }

  #admit(code: number): void {
    if (this.#closed) throw this.#closed;
    refuseOverload(this.#host.limits, this.#waiting, code);
  }

  #enter(
    batch: Batch,
    bodyAt: number,
    header: CommandHeader,
    timeoutMs: number,
    done: (outcome: CommandOutcome) => void,
  ): PendingWrite {
    const { builder } = batch;
    const manner = mannerOf(this.#host, builder.writer.bytes, bodyAt, builder.writer.length);
    const own = header instanceof OwnSession ? header : null;
    const write = pendingWrite(done, this.#host.now() + timeoutMs, own, header.sequence);
    if (own) own.sequence++;
    write.builder = builder;
    write.start = builder.end();
    write.end = builder.bytes;
    write.textAt = builder.textAt;
    write.bytes = write.end - write.start + builder.textBytes;
    this.#waiting.push(write);
    if (this.#isForGate(builder.writer.bytes[bodyAt]!)) {
      this.#batches.takeOut(batch, write);
      this.route(write, write.command!.subarray(bodyAt - write.start));
    } else {
      this.#batches.enter(batch, write, manner);
      this.#host.wake();
    }
    return write;
  }

  #isForGate(code: number): boolean {
    return isStep(code) || this.#gate?.holds(code) === true;
  }

  /** Sends a write that stands alone on its way: into the next entry, to the gate, or to the leader. */
  route(write: PendingWrite, body: Uint8Array = bodyOf(write)): void {
    if (!write.done) return;
    if (!this.#leading) {
      // Behind those that came before it.
      this.#unsent.push(...this.#batches.drain());
      this.#returnOrKeep(write);
      this.#host.wake();
    } else if (this.#isForGate(body[0]!)) (this.#gate ??= this.#host.openGate!()).take(write);
    else this.enqueue(write, body);
  }

  /** The same into the next entry, past the gate. */
  enqueue(write: PendingWrite, body: Uint8Array = bodyOf(write)): void {
    if (!write.done) return;
    this.#batches.push(write, mannerOf(this.#host, body, 0, body.length), body);
    this.#host.wake();
  }

  /** Ends all interactive transactions. */
  closeGate(): void {
    const gate = this.#gate;
    this.#gate = null;
    for (const write of gate?.close() ?? []) this.#returnOrKeep(write);
  }

  /** Commands that another node forwarded; answers go through `done` without a deadline of their own. */
  submitForwarded(command: Uint8Array, done: (outcome: CommandOutcome) => void): void {
    if (!this.#leading) {
      done(notDone('NOT_LEADER', 'this node is not the leader', 'not-applied'));
      return;
    }
    try {
      const { body, session, sequence } = decodeCommand(command);
      this.#admit(body[0]!);
      const known = underWay(this.#applied, command, session, sequence);
      if (known !== null) {
        known.done = done;
        return;
      }
      this.#host.validate?.(body);
      this.#take(command, sequence, body, done);
    } catch (error) {
      done({ ok: false, index: 0, error: asQuorliteError(error, 'not-applied') });
    }
  }

  #take(
    command: Uint8Array,
    sequence: number,
    body: Uint8Array,
    done: (outcome: CommandOutcome) => void,
  ): void {
    const write = pendingWrite(done, Number.POSITIVE_INFINITY, null, sequence);
    write.command = command;
    write.bytes = command.length;
    this.#waiting.push(write);
    this.route(write, body);
  }

  /**
   * Proposes a tick when something is due and no write comes to let it expire. `due` is in replicated milliseconds, by the
   * leader's clock. Nobody waits for it. Returns how many milliseconds it is too early for that, if it is.
   */
  tickWhenDue(due: number): number {
    if (!this.#leading || this.#closed || this.pending > 0) return Infinity;
    const early = due - this.#stamper!.elapsed();
    if (early > 0) return early;
    this.tick(() => {});
    return Infinity;
  }

  /** Calls back when what ended while this node slept is gone from `state`; at once, as a rule. */
  whenAwake(state: { readonly elapsed: number; nextExpiry(): number }, run: () => void): void {
    const wokeAt = this.#stamper?.wokeAt ?? 0;
    if (state.elapsed < wokeAt && state.nextExpiry() <= wokeAt && !this.#closed) this.tick(run);
    else run();
  }

  /** Calls back when all that is gathered now has been applied, or this node leads no longer. */
  tick(done: () => void): void {
    const operation = operationBytes((out) => writeOperation(out, { op: 'tick' }));
    this.#take(encodeCommand(NO_SESSION, operation), 0, operation, done);
  }

  /** This node leads from now on and stamps entries with `stamper`. */
  lead(stamper: Stamper): void {
    this.#leading = true;
    this.#stamper = stamper;
    this.#unsent.push(...this.#forwarding.drain());
  }

  /** Leader or term changed, or the connection to the leader was lost: whatever is in doubt will be sent again. */
  leaderChanged(): void {
    const wasLeading = this.#leading;
    this.#leading = false;
    this.#stamper = null;
    if (wasLeading) {
      for (const write of this.#inFlight.leadershipEnded()) this.#returnOrKeep(write);
      for (const write of this.#batches.drain()) this.#returnOrKeep(write);
      this.closeGate();
    }
    this.#unsent.push(...this.#forwarding.drain());
    if (this.#unsent.length > 0) this.#host.wake();
  }

  /** Own writes wait for the next leader; the ones of other nodes go back to them. */
  #returnOrKeep(write: PendingWrite): void {
    if (!write.done) return;
    if (write.deadline !== Number.POSITIVE_INFINITY) this.#unsent.push(write);
    else {
      const outcome = write.attempts > 0 ? 'unknown' : 'not-applied';
      this.#answer(write, notDone('LEADER_CHANGED', 'the leader changed', outcome));
    }
  }

  /** Proposes or forwards what waits. Called once per turn of the loop. */
  flush(raft: Raft): void {
    if (this.#leading) this.#proposeAll(raft);
    else this.#forwardAll(raft.leader);
  }

  #proposeAll(raft: Raft): void {
    this.#held = false;
    if (this.#unsent.length > 0) for (const write of this.#takeUnsent()) this.route(write);
    while (this.#hasRoom()) {
      const batch = this.#batches.next();
      if (!batch) return;
      if (!this.#propose(raft, batch)) {
        this.#held = true;
        return;
      }
    }
  }

  #takeUnsent(): PendingWrite[] {
    const writes = this.#unsent.filter(({ done }) => done !== null);
    this.#unsent = [];
    return writes;
  }

  #propose(raft: Raft, batch: Batch): boolean {
    const { wall, elapsed } = this.#stamper!.next();
    const record = batch.builder.finish(wall, elapsed, this.#host.seed());
    const flags = batch.slow ? ENTRY_SLOW : 0;
    const entry = raft.propose(record, EntryKind.commands, flags);
    if (typeof entry === 'string') return false;
    this.#batches.proposed(record.length);
    for (const write of batch.writes) write.attempts++;
    this.#inFlight.add(entry.index, entry.term, batch.writes);
    return true;
  }

  #forwardAll(leader: ReplicaId): void {
    if (this.#batches.length > 0) this.#unsent.push(...this.#batches.drain());
    if (leader === 0 || this.#unsent.length === 0) return;
    this.#unsent = this.#forwarding.send(leader, this.#takeUnsent());
  }

  /** The leader's answer to a forwarded write. Answered here once its entry is applied here too. */
  forwardedOutcome(id: number, outcome: CommandOutcome): void {
    const last = this.#forwarding.answered(id);
    const write = last ?? this.#forwarding.answeredLate(id);
    if (!write) return;
    if (outcome.ok || outcome.index > 0) {
      this.#host.whenApplied(outcome.index, () => this.#answer(write, outcome));
      return;
    }
    // Nothing came of this attempt; what an earlier one did is another matter.
    const { error } = outcome;
    if (error.outcome === 'not-applied') write.attempts--;
    if (last === undefined) return;
    if (isPassing(error)) this.#unsent.push(write);
    else this.#answer(write, write.attempts > 0 ? refusedInDoubt(error) : outcome);
  }

  /**
   * Who waits for the entry at `index`: null when nobody does. Called just before it is applied; that may take many turns, and
   * an answer that is certain to come is not given up.
   */
  takeWaiters(index: LogIndex, term: Term): readonly PendingWrite[] | null {
    const writes = this.#inFlight.take(index, term);
    if (writes !== null) for (const write of writes) write.deadline = Number.POSITIVE_INFINITY;
    this.#applied = writes ?? [];
    return writes;
  }

  /** A snapshot took the place of the log up to `index`: what waited there is sent again (rule S9). */
  skipped(index: LogIndex): void {
    this.#unsent.push(...this.#inFlight.skipped(index));
  }

  answer(write: PendingWrite, outcome: CommandOutcome): void {
    this.#answer(write, outcome);
  }

  #answer(write: PendingWrite, outcome: CommandOutcome): void {
    const { done } = write;
    if (!done) return;
    write.done = null;
    this.#waiting.remove(write);
    write.own?.settle(write.sequence);
    if (write.forwardedAs !== 0) this.#forwarding.forget(write);
    done(outcome);
  }

  /** Gives up waiting (abort). What was not proposed or forwarded yet will not be; anything else may still happen. */
  abandon(write: PendingWrite, error: (outcome: 'unknown' | 'not-applied') => QuorliteError): void {
    if (!write.done) return;
    this.#abandoned = true;
    if (write.attempts === 0) this.#batches.withdrawn();
    const outcome = write.attempts === 0 ? 'not-applied' : 'unknown';
    this.#answer(write, { ok: false, index: 0, error: error(outcome) });
  }

  /** Answers what waited too long, and sends again what may be lost. `leaderKnown` tells whether one is known. */
  expire(leaderKnown: boolean): void {
    const now = this.#host.now();
    for (let write = this.#waiting.head; write; ) {
      const { next } = write;
      if (write.deadline <= now) {
        this.abandon(write, (outcome) => noAnswer(leaderKnown, outcome));
      }
      write = next;
    }
    if (this.#abandoned) this.#unsent = this.#takeUnsent();
    this.#abandoned = false;
    this.#unsent.push(...this.#forwarding.overdue());
  }

  /** Accepts nothing more, and answers everything that waits with `error`. */
  close(error: QuorliteError): void {
    this.#closed = error;
    this.answerAll(error);
    this.closeGate();
  }

  /** Answers everything that waits with `error`. */
  answerAll(error: QuorliteError): void {
    this.#batches.withdrawn();
    this.#abandoned = true;
    for (let write = this.#waiting.head; write; write = this.#waiting.head) {
      const outcome = write.attempts === 0 ? 'not-applied' : 'unknown';
      this.#answer(write, notDone(error.code, error.message, outcome));
    }
  }
}
