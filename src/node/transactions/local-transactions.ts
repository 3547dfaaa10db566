/**
 * Runs read-only transactions on the node that receives them, if it may hold a read lease and their client stays with
 * it. They have a gate of their own, which outlives leader changes.
 */

import type { QuorliteError } from '../../util/error.ts';
import { entryIsSlow, LONG_ENTRY_BYTES } from '../../wire/entry.ts';
import { STEP_CODE } from '../../wire/operation.ts';
import { decodeStep, FLAG_STICKY, type Step } from '../../wire/transaction-steps.ts';
import type { Node } from '../node.ts';
import type { Running } from '../statements-contract.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import type { Confirmed } from './executor.ts';
import { TransactionGate } from './gate.ts';

export class LocalTransactions {
  readonly #host: Node;
  #gate: TransactionGate | null = null;

  constructor(host: Node) {
    this.#host = host;
  }

  /** Takes over a step of a local transaction. Returns false if the step is for the leader. */
  take(write: PendingWrite, body: Uint8Array): boolean {
    const mayBegin = this.#host.replica.leases.own.durationMs > 0;
    if (write.origin !== 0 || (this.#gate === null && !mayBegin)) return false;
    const step = decodeOrNull(body);
    if (step === null) return false;
    const state = this.#gate?.stateOf(write.database, step.id);
    // Only the log can decide a commit that may have written, once its transaction has ended.
    const isKnown = state === 'open' || (state === 'ended' && body[0] === STEP_CODE);
    const begins = mayBegin && step.action === 'readonly' && (step.flags & FLAG_STICKY) !== 0;
    if (!isKnown && (!begins || this.#hasLongEntry)) return false;
    this.#gate ??= new TransactionGate(this.#host, {
      unused: () => this.close(),
      confirmTokens: (done) => this.#confirmTokens(done),
    });
    // The snapshot of an open transaction exists only here, and needs no leader.
    if (isKnown) write.failover = false;
    this.#gate.take(write);
    return true;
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

  running(): Iterable<Running> {
    return this.#gate?.running() ?? [];
  }

  /** Aborts all local transactions. */
  close(why?: QuorliteError): void {
    const gate = this.#gate;
    this.#gate = null;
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
