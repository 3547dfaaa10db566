/**
 * Runs transactions on the node that receives them, if their client stays with it. They have a gate of their own, which
 * outlives leader changes. That covers read-only transactions, and from level 8 all those of embedded clients. The leader
 * checks the tokens of other callers, and orders them at the write lock.
 */

import type { QuorliteError } from '../../util/error.ts';
import { entryIsSlow, LONG_ENTRY_BYTES } from '../../wire/entry.ts';
import { STEP_CODE } from '../../wire/operation.ts';
import * as Since from '../../wire/since.ts';
import {
  decodeStep,
  FLAG_STICKY,
  isBegin,
  isLockOnly,
  type Step,
} from '../../wire/transaction-steps.ts';
import type { Node } from '../node.ts';
import type { Running } from '../statements-contract.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import { Borrower } from './borrower.ts';
import { TransactionGate } from './gate.ts';
import { isOfAdministrator, keyOf } from './holder-keys.ts';
import type { Confirmed } from './read-checks.ts';

/** A transaction whose steps all pass through this node. */
interface Sticky {
  readonly begunAt: number;
  /** Whether it runs here, and not in the leader's gate. */
  readonly isLocal: boolean;
  readonly isRemote: boolean;
  /** Whether its commit or rollback has arrived. */
  isEnding: boolean;
}

export class LocalTransactions {
  readonly #host: Node;
  #gate: TransactionGate | null = null;
  #borrower: Borrower | null = null;
  /** From the begin to the outcome of the commit or rollback, oldest first. */
  readonly #sticky = new Map<string, Sticky>();
  #isLeaving = false;

  constructor(host: Node) {
    this.#host = host;
  }

  /** Null unless this node has recently run a transaction. */
  get gate(): TransactionGate | null {
    return this.#gate;
  }

  /** Takes over a step of a local transaction. Returns false if the step is for the leader. */
  take(write: PendingWrite, body: Uint8Array): boolean {
    const step = write.origin === 0 ? decodeOrNull(body) : null;
    if (step === null) return false;
    const key = keyOf(write.database, step.id);
    const state = this.#gate?.stateOf(key);
    const begins = state === undefined && isBegin(step) && (step.flags & FLAG_STICKY) !== 0;
    if (begins) this.#remember(key, write.isRemote, this.#runsHere(write, step));
    const sticky = this.#sticky.get(key);
    // The gate may not have admitted the begin yet.
    const isArriving = state === undefined && sticky?.isLocal === true && !sticky.isEnding;
    const ends = step.action === 'commit' || step.action === 'rollback';
    if (ends && sticky?.isEnding === false) this.#forgetAfter(write, key, sticky);
    if (state === undefined && !isArriving) return false;
    // Only the log can decide a commit that may have been sent before.
    if (state !== 'open' && body[0] !== STEP_CODE && !this.#gate?.wasAborted(key)) return false;
    // The snapshot of an open transaction exists only here, and needs no leader.
    if (!begins) write.failover = false;
    this.#openGate().take(write);
    return true;
  }

  #forgetAfter(write: PendingWrite, key: string, sticky: Sticky): void {
    const { done } = write;
    sticky.isEnding = true;
    write.done = (outcome) => {
      this.#sticky.delete(key);
      done?.(outcome);
    };
  }

  #remember(key: string, isRemote: boolean, isLocal: boolean): void {
    this.#sticky.set(key, { begunAt: this.#host.now(), isLocal, isRemote, isEnding: false });
    if (this.#sticky.size <= 2 * this.#host.options.limits.maxTransactions) return;
    const [oldest] = this.#sticky.keys();
    this.#sticky.delete(oldest!);
  }

  #runsHere({ isRemote }: PendingWrite, { action, flags, id }: Step): boolean {
    const { raft, leases, stateMachine } = this.#host.replica;
    const isReadOnly = action === 'readonly';
    const mayFollow = raft.role !== 'leader' && raft.membership.members.length > 1;
    if (!mayFollow && !(isReadOnly && leases.own.durationMs > 0)) return false;
    // A remote client can continue at another node, if the leader has its transaction.
    if (this.#isBehind || (isRemote && this.#isLeaving)) return false;
    if (isReadOnly) return true;
    const isEmbedded = !isRemote && isOfAdministrator(id) && !isLockOnly(action, flags);
    return isEmbedded && stateMachine.level >= Since.localTransactions;
  }

  #openGate(): TransactionGate {
    this.#borrower ??= new Borrower(this.#host);
    this.#gate ??= new TransactionGate(this.#host, {
      unused: () => this.close(),
      local: {
        borrower: this.#borrower,
        knowsSessions: () => this.#host.replica.applyWaiters.applied >= this.#host.session.openedAt,
        isBehind: () => this.#isBehind,
        confirmTokens: (done) => this.#confirmTokens(done),
      },
    });
    return this.#gate;
  }

  /** Whether a transaction would wait for this replica, which the leader is well ahead of. */
  get #isBehind(): boolean {
    return this.#hasLongEntry || this.#host.availability.isCatchingUp || !!this.#borrower?.isLate;
  }

  /** Whether a linearizable read here would wait for a long write, which the leader has already run. */
  get #hasLongEntry(): boolean {
    const { raft, applyWaiters, isBehindLongEntry } = this.#host.replica;
    if (isBehindLongEntry) return true;
    return raft
      .entries(applyWaiters.applied + 1, raft.lastIndex, Infinity)
      .some((entry) => entryIsSlow(entry) || entry.bytes.length >= LONG_ENTRY_BYTES);
  }

  #confirmTokens(done: Confirmed): void {
    const host = this.#host;
    const timeoutMs = host.options.limits.requestTimeoutMs;
    if (host.confirmTokens(timeoutMs, done, this.#hasLongEntry)) return;
    host.replica.reads.whenFresh({ consistency: 'linearizable', timeoutMs }, done);
  }

  /**
   * Begins a shutdown. Returns a function that tells whether the transactions that depend on this node have finished. They
   * include the later ones of embedded clients, because a callback runs again after a conflict.
   */
  leave(): () => boolean {
    this.#isLeaving = true;
    const { options, replica } = this.#host;
    const now = this.#host.now();
    const isAwaited = ([key, { begunAt, isRemote, isEnding }]: [string, Sticky]): boolean => {
      if (begunAt <= now - options.limits.transactionMs || (isRemote && begunAt > now))
        return false;
      const state = this.#gate?.stateOf(key) ?? replica.proposals.gate?.stateOf(key);
      return isEnding || state !== 'ended';
    };
    return () => ![...this.#sticky].some(isAwaited);
  }

  running(): Iterable<Running> {
    return this.#gate?.running() ?? [];
  }

  /** Aborts all local transactions. */
  close(why?: QuorliteError): void {
    const gate = this.#gate;
    this.#gate = null;
    for (const [key, { isLocal }] of this.#sticky) if (isLocal) this.#sticky.delete(key);
    gate?.close(why);
  }
}

/** The leader's gate reports a malformed step. */
function decodeOrNull(body: Uint8Array): Step | null {
  try {
    return decodeStep(body);
  } catch {
    return null;
  }
}
