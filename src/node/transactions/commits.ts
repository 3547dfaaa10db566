/** The commits on their way into the leader's log. It replaces each one's step with the operation that is logged. */

import { LOST_TRANSCRIPT, withEntryTime } from '../../state-machine/interactive/transcript.ts';
import { type Command, decodeCommand } from '../../wire/command.ts';
import { Op } from '../../wire/operation.ts';
import { FLAG_LONG, FLAG_NO_WRITES, FLAG_SHORT_WAIT } from '../../wire/transaction-steps.ts';
import { encodeCommand } from '../writes/encode-command.ts';
import { commandBytes, type PendingWrite } from '../writes/pending-write.ts';
import { type Commit, encodeCommit } from './commit.ts';
import type { Executor } from './executor.ts';
import { keepTimes } from './forwarded-times.ts';
import type { ActiveDatabase, BareLock, Request } from './holder.ts';
import type { Host } from './host.ts';
import { mayReserve } from './id-blocks.ts';

/** See `FLAG_SHORT_WAIT`. */
const SHORT_WAIT_MS = 500;

interface Proposal {
  /** The command that arrived. */
  readonly original: Uint8Array;
  /** Encodes a transcript again after it was deferred. */
  readonly encodeDeferred?: ((isOvertaken: boolean) => Uint8Array) | undefined;
  /** Under the next leader, it would be lost, or would lose its place before the writes that wait. */
  readonly needsThisLeader?: boolean;
  /** The value of `SqlOrder.count` while this is the newest SQL write. */
  readonly ordinal?: number;
  /** When a driver's operation stops waiting for another holder. */
  readonly waitsUntil?: number;
}

export class Commits {
  readonly #host: Host;
  readonly #executor: Executor;
  readonly #addLong: (database: ActiveDatabase, write: PendingWrite) => void;
  readonly #proposals = new Map<PendingWrite, Proposal>();

  constructor(
    host: Host,
    executor: Executor,
    addLong: (database: ActiveDatabase, write: PendingWrite) => void,
  ) {
    this.#host = host;
    this.#executor = executor;
    this.#addLong = addLong;
  }

  /** Whether a change of leader could make one of them fail. */
  get needThisLeader(): boolean {
    for (const [{ done }, { needsThisLeader }] of this.#proposals)
      if (done !== null && needsThisLeader) return true;
    return false;
  }

  /** Proposes the transcript of this leader's transaction. `commit` is null if that was lost. */
  propose({ write, command }: Request, commit: Commit | null): void {
    const { replica } = this.#host;
    const database = this.#executor.databases.get(write.database);
    const ordinal = (database?.sqlOrder.count ?? 0) + 1;
    const encodeDeferred = commit ? deferredEncoder(commit, replica) : undefined;
    this.#proposals.set(write, {
      original: commandBytes(write),
      encodeDeferred,
      ordinal,
      needsThisLeader: commit !== null,
    });
    put(write, command, commit ? encodeCommit(commit, replica) : LOST_TRANSCRIPT);
    if (commit?.isLong) this.#addLong(database!, write);
    // Any SQL entry would discard the trial.
    else if (commit === null && database?.long.isActive) database.lock.hold(write);
    else if (commit?.transaction.holdsLock === false && database?.lock.blocksWrites)
      database.lock.hold(write);
    else replica.proposals.enqueue(write);
  }

  /** Proposes what another node has sent. `loan` is the step's loan, if that still has the lock. */
  forwarded(request: Request, database: ActiveDatabase, loan: BareLock | undefined): void {
    const { write, command, step } = request;
    const { replica } = this.#host;
    const { proposals } = replica;
    const operation = step.operation!;
    const original = commandBytes(write);
    if (operation[0] === Op.execute) {
      this.#proposals.set(write, { original });
      put(write, command, operation);
      if (mayReserve(database)) database.sqlOrder.ignoring(() => proposals.enqueue(write));
      else proposals.route(write);
      return;
    }
    if (loan && step.flags & FLAG_NO_WRITES) {
      // No write has passed the loan, so its snapshot is current unless there is a newer leader.
      this.#executor.whenConfirmed((error) => {
        if (error) proposals.route(write);
        else this.#executor.conclude(write, null, step.ran!.index);
      });
      return;
    }
    const keepsTimes = keepTimes(this.#host, { step, database, loan, floor: this.#executor.floor });
    const encode = (isOvertaken: boolean): Uint8Array =>
      keepsTimes && !isOvertaken ? operation : withEntryTime(operation);
    const ordinal = database.sqlOrder.count + 1;
    this.#proposals.set(write, {
      original,
      encodeDeferred: encode,
      ordinal,
      needsThisLeader: loan !== undefined,
    });
    put(write, command, encode(false));
    if (step.flags & FLAG_LONG) this.#addLong(database, write);
    else if (loan) database.lock.commit(() => proposals.enqueue(write));
    else proposals.route(write);
  }

  /** For the operation of a driver, which its holder then proposes. */
  putOperation({ write, command, step }: Request, operation: Uint8Array): void {
    const waitsUntil = step.flags & FLAG_SHORT_WAIT ? this.#host.now() + SHORT_WAIT_MS : Infinity;
    this.#proposals.set(write, { original: commandBytes(write), waitsUntil });
    put(write, command, operation);
  }

  /** A deferred commit loses its place in the log. Does nothing for another write. */
  deferred(write: PendingWrite, { sqlOrder, lock }: ActiveDatabase, isLong: boolean): void {
    const { encodeDeferred, ordinal } = this.#proposals.get(write) ?? {};
    if (encodeDeferred === undefined) return;
    const isLast = ordinal === sqlOrder.count && !lock.isHeld;
    put(write, decodeCommand(commandBytes(write)), encodeDeferred(!isLong || !isLast));
  }

  /** Called periodically. */
  check(now: number): void {
    for (const [write, { waitsUntil = Infinity }] of this.#proposals) {
      if (write.done === null) this.#proposals.delete(write);
      else if (now > waitsUntil) this.#stopWaiting(write);
    }
  }

  /** The refusal goes through the log, because another attempt of the write may have been applied, or may still arrive. */
  #stopWaiting(write: PendingWrite): void {
    if (!this.#executor.databases.get(write.database)?.lock.withdraw(write)) return;
    put(write, decodeCommand(commandBytes(write)), LOST_TRANSCRIPT);
    this.#host.replica.proposals.enqueue(write);
  }

  /**
   * Restores the original commands. With a bare transcript, the next leader would mix this leader's timestamps into its own,
   * and a bare operation would wait for the lock of its own driver.
   */
  close(): void {
    for (const [write, { original }] of this.#proposals) write.command = original;
  }
}

function deferredEncoder(commit: Commit, replica: Host['replica']): Proposal['encodeDeferred'] {
  const isSlow = commit.isSlow || commit.transaction.budget.slow;
  return (isOvertaken) =>
    encodeCommit({ ...commit, isSlow, isOvertaken: commit.isOvertaken || isOvertaken }, replica);
}

function put(write: PendingWrite, command: Command, operation: Uint8Array): void {
  write.command = encodeCommand(command, operation, command.scope, command);
}
