/**
 * Forwards writes to the leader, and resends those without a response, since either frame may be
 * lost. Every command carries a session and a sequence number, so it takes effect once (rules C1 to
 * C3).
 */

import { backoff } from '../../util/retry.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import { OwnCommands } from './own-commands.ts';
import { commandBytes, type PendingWrite } from './pending-write.ts';

const MAX_FRAME_WRITES = 512;
const MAX_FRAME_BYTES = 1024 * 1024;
/** Election timeouts before the first resend. */
const RESEND_ELECTIONS = 2;
/** Limit of the exponential backoff. */
const MAX_RESEND_FACTOR = 32;

export interface ForwardingOptions {
  /** See `LinkTimeouts`. */
  readonly timeouts: {
    readonly requestMs: number;
    readonly quorumRttMs: number;
    readonly storeMs?: number;
  };
  readonly clock: { now(): number };
  /** Sends commands to the leader. Returns false if there is no connection, or its buffer is full. */
  forward(
    leader: ReplicaId,
    writes: readonly { id: number; command: Uint8Array }[],
    areRenewals: boolean,
  ): boolean;
}

export class Forwarding {
  /** The writes of `#sent` that this node may complete by itself. */
  readonly commands: OwnCommands = new OwnCommands();
  readonly #options: ForwardingOptions;
  readonly #sent = new Map<number, PendingWrite>();
  /** Attempts that timed out, by request id. Their response may still arrive. */
  readonly #overdue = new Map<number, PendingWrite>();
  #nextId = 1;

  constructor(options: ForwardingOptions) {
    this.#options = options;
  }

  /** Sends the lease renewals, then the other writes, each in order. Returns those that could not be sent. */
  send(leader: ReplicaId, writes: readonly PendingWrite[]): PendingWrite[] {
    const renewals = writes.filter(({ isRenewal }) => isRenewal);
    if (renewals.length === 0) return this.#sendInOrder(leader, writes);
    const others = writes.filter(({ isRenewal }) => !isRenewal);
    return [...this.#sendInOrder(leader, renewals), ...this.#sendInOrder(leader, others)];
  }

  #sendInOrder(leader: ReplicaId, writes: readonly PendingWrite[]): PendingWrite[] {
    for (let from = 0; from < writes.length;) {
      const to = frameEnd(writes, from);
      if (!this.#sendFrame(leader, writes.slice(from, to))) return writes.slice(from);
      from = to;
    }
    return [];
  }

  #sendFrame(leader: ReplicaId, writes: readonly PendingWrite[]): boolean {
    const items = writes.map((write) => ({ id: this.#nextId++, command: commandBytes(write) }));
    if (!this.#options.forward(leader, items, writes[0]!.isRenewal)) return false;
    const now = this.#options.clock.now();
    writes.forEach((write, i) => {
      write.attempts++;
      write.forwardedAs = items[i]!.id;
      write.resendAt = now + this.#resendDelay(write);
      this.#sent.set(write.forwardedAs, write);
      this.commands.add(write);
    });
    return true;
  }

  #resendDelay({ attempts }: PendingWrite): number {
    const firstMs = RESEND_ELECTIONS * this.#options.timeouts.requestMs;
    return backoff([firstMs, MAX_RESEND_FACTOR * firstMs], attempts);
  }

  /** Removes and returns the pending write whose newest attempt has this id. */
  takeCurrent(id: number): PendingWrite | undefined {
    const write = this.#sent.get(id);
    if (write) this.forget(write);
    return write?.done ? write : undefined;
  }

  /** The same for an earlier attempt of a write that was resent. */
  takeSuperseded(id: number): PendingWrite | undefined {
    const write = this.#overdue.get(id);
    this.#overdue.delete(id);
    return write?.done ? write : undefined;
  }

  forget(write: PendingWrite): void {
    this.#sent.delete(write.forwardedAs);
    this.commands.delete(write);
    write.forwardedAs = 0;
  }

  /** Postpones all resends. During a long write or a slow transfer, every copy would only join the queue. */
  postpone(): void {
    const now = this.#options.clock.now();
    for (const write of this.#sent.values()) write.resendAt = now + this.#resendDelay(write);
  }

  /** Removes and returns the writes that are due for resending. */
  overdue(): PendingWrite[] {
    const now = this.#options.clock.now();
    for (const [id, { done }] of this.#overdue) if (done === null) this.#overdue.delete(id);
    for (const [id, write] of this.#sent) if (write.resendAt <= now) this.#overdue.set(id, write);
    return this.#take((write) => write.resendAt <= now);
  }

  /** Removes and returns all writes, after a leader change. */
  drain(): PendingWrite[] {
    this.#overdue.clear();
    return this.#take(() => true);
  }

  #take(which: (write: PendingWrite) => boolean): PendingWrite[] {
    const taken = [...this.#sent.values()].filter(which);
    for (const write of taken) this.forget(write);
    return taken;
  }
}

function frameEnd(writes: readonly PendingWrite[], from: number): number {
  let bytes = 0;
  let to = from;
  while (to < writes.length && to - from < MAX_FRAME_WRITES) {
    bytes += commandBytes(writes[to]!).length;
    if (to > from && bytes > MAX_FRAME_BYTES) break;
    to++;
  }
  return to;
}
