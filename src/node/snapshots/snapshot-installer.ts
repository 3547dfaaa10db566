/**
 * Receives a snapshot and replaces the log and state with it. All fallible work comes first, then
 * one atomic switch, and then the state machine is reopened (rules S2 to S5, S11).
 */

import type { ClusterMachine } from '../../state-machine/contract.ts';
import type { Sliced } from '../../state-machine/time-slicing.ts';
import type { SnapshotReceiver } from '../../storage/contract.ts';
import { Lane } from '../../transport/contract.ts';
import { must } from '../../util/assert.ts';
import { QuorliteError } from '../../util/error.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { Membership } from '../../wire/membership.ts';
import { transactionEnded } from '../../wire/transaction-steps.ts';
import type { Node } from '../node.ts';
import { snapshotAckFrame } from '../peers/frames.ts';
import { nodeIdOf } from '../reports/role-log.ts';
import { runSliced } from '../run-sliced.ts';
import { cannotTake } from './cannot-take.ts';
import { loadReplacement } from './load-replacement.ts';

/** Retry interval while the replica is applying an entry or writing a checkpoint. */
const BUSY_MS = 5;
/** Minimum interval between log lines for the same refusal. */
const LOG_AGAIN_MS = 60_000;
/** A position from which the leader has nothing to send. */
const AFTER_ALL_FILES = { file: 2 ** 30, offset: 0 };

interface Receiving {
  readonly from: ReplicaId;
  readonly transfer: number;
  readonly receiver: SnapshotReceiver;
  installing: boolean;
}

/** Receives at most one snapshot at a time. */
export class SnapshotInstaller {
  readonly #node: Node;
  #receiving: Receiving | null = null;
  #loggedAt = Number.NEGATIVE_INFINITY;
  /** Why the newest snapshot was refused; '' when it was not. */
  problem = '';
  receivedBytes = 0;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Removes the parts of an interrupted transfer that the log has overtaken. */
  dropObsolete(): void {
    const receiving = this.#receiving;
    const { applied } = this.#node.replica.stateMachine;
    if (!receiving || receiving.installing || receiving.receiver.meta.index > applied.index) return;
    receiving.receiver.abort();
    this.#receiving = null;
  }

  begin(from: ReplicaId, transfer: number, manifest: Uint8Array): void {
    if (this.#receiving?.installing) {
      // Without a response the leader would end the transfer, and discard the entries that follow the snapshot.
      if (this.#receiving.from === from && this.#receiving.transfer === transfer)
        this.#acknowledge(from, transfer, AFTER_ALL_FILES);
      return;
    }
    this.#receiving = null;
    try {
      const receiver = this.#node.options.storage.snapshots.receive(manifest);
      const { applied } = this.#node.replica.stateMachine;
      // A snapshot that is already applied counts as received, and replication continues after it.
      if (receiver === null || receiver.meta.index <= applied.index) {
        receiver?.abort();
        this.#note('');
        this.#acknowledge(from, transfer, null);
        return;
      }
      this.#receiving = { from, transfer, receiver, installing: false };
      this.#note('');
      this.#node.options.logger.info('receiving snapshot', {
        index: receiver.meta.index,
        peer: nodeIdOf(this.#node, from),
      });
      this.#advance(this.#receiving);
    } catch (error) {
      this.#refuse(from, transfer, error);
    }
  }

  chunk(from: ReplicaId, transfer: number, file: number, offset: number, bytes: Uint8Array): void {
    const receiving = this.#receiving;
    if (!receiving || receiving.from !== from || receiving.transfer !== transfer) return;
    const next = receiving.receiver.next();
    if (receiving.installing || !next || next.file !== file || next.offset !== offset) return;
    try {
      receiving.receiver.write(file, offset, bytes);
      this.receivedBytes += bytes.length;
      this.#advance(receiving);
    } catch (error) {
      this.#receiving = null;
      receiving.receiver.abort();
      this.#refuse(from, transfer, error);
    }
  }

  #advance(receiving: Receiving): void {
    const next = receiving.receiver.next();
    if (next === null) this.#install(receiving);
    else this.#acknowledge(receiving.from, receiving.transfer, next);
  }

  #install(receiving: Receiving): void {
    receiving.installing = true;
    const { platform } = this.#node.options;
    const replica = this.#node.replica;
    if (replica.stopped) return;
    // The log may have the only copy of entries that the backup lacks.
    const { index } = replica.stateMachine.applied;
    const isSpooling =
      index < receiving.receiver.meta.index &&
      this.#node.backups?.releaseLog?.(index, true) === null;
    if (
      isSpooling ||
      this.#node.checkpointer.running ||
      !replica.beginInstall(receiving.receiver.meta.term)
    ) {
      platform.timers.after(BUSY_MS, () => this.#install(receiving));
      return;
    }
    if (receiving.receiver.meta.index <= replica.stateMachine.applied.index) {
      // The log has overtaken the snapshot, and the state must never go back (rule S2).
      replica.installFailed();
      this.#receiving = null;
      receiving.receiver.abort();
      this.#acknowledge(receiving.from, receiving.transfer, null);
      return;
    }
    // The directory of a stopped node may belong to another process.
    receiving.receiver.finish(
      (error) => {
        if (replica.stopped) return;
        if (error) {
          replica.installFailed();
          this.#receiving = null;
          this.#refuse(receiving.from, receiving.transfer, error);
        } else {
          this.#switch(receiving);
        }
      },
      () => replica.stopped,
    );
  }

  /**
   * The snapshot is now the newest checkpoint on disk. Any failure from here on stops the node, and
   * a restart completes the installation.
   */
  #switch(receiving: Receiving): void {
    const { index, term, membership } = receiving.receiver.meta;
    const { replica, options } = this.#node;
    const { raft } = replica;
    const keepsSuffix = raft.lastIndex >= index && raft.termAt(index) === term;
    const finish = (error: unknown): void => {
      if (error) {
        replica.fail(error as Error);
        return;
      }
      this.#receiving = null;
      options.logger.info('snapshot installed', { index, term });
      this.#acknowledge(receiving.from, receiving.transfer, null);
    };
    const reopen = (error: Error | null): void => {
      if (replica.stopped) return;
      if (error) replica.fail(error);
      else runSliced(options.platform, this.#replaceState(membership), finish);
    };
    if (keepsSuffix) reopen(null);
    else options.storage.log.reset(index, term, reopen);
  }

  /** The old state serves until the last time slice, so no other code meets a closed state machine. */
  *#replaceState(membership: Membership): Sliced<void> {
    const { replica, options, localTransactions } = this.#node;
    const { content } = must(options.storage.snapshots.open(), 'the installed checkpoint opens');
    let machine: ClusterMachine;
    try {
      machine = yield* loadReplacement(options, content, {
        close() {
          replica.reads.stateReplaced();
          localTransactions.close(transactionEnded('its node installed a snapshot'));
          replica.stateMachine.close();
        },
        check() {
          if (replica.stopped) throw new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
        },
      });
    } finally {
      content.close();
    }
    replica.installed(machine, membership);
  }

  #acknowledge(
    to: ReplicaId,
    transfer: number,
    next: { file: number; offset: number } | null,
  ): void {
    this.#send(to, [snapshotAckFrame(transfer, next, '')]);
  }

  #send(to: ReplicaId, parts: readonly Uint8Array[]): void {
    this.#node.options.transport.send(to, Lane.snapshot, parts);
  }

  #refuse(to: ReplicaId, transfer: number, error: unknown): void {
    const message = error instanceof Error ? error.message : String(error);
    const now = this.#node.now();
    const problem = cannotTake(message);
    if (problem !== this.problem || now - this.#loggedAt >= LOG_AGAIN_MS) {
      this.#loggedAt = now;
      this.#node.options.logger.warn('snapshot refused', { error: message });
    }
    this.#note(problem);
    this.#send(to, [snapshotAckFrame(transfer, null, message)]);
  }

  #note(problem: string): void {
    if (problem === this.problem) return;
    this.problem = problem;
    this.#node.options.transport.refreshHello();
  }
}
