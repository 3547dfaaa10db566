/**
 * Keeps a node running when its disk fills up, because a failed write to the log or the scratch
 * file would stop it (rule D3).
 *
 * | Free space | Leader | Follower |
 * | --- | --- | --- |
 * | below `minFreeBytes` (full) | transfers leadership, or rejects writes that add data | replicates |
 * | below half of it (critical) | rejects all writes except administration | pauses replication |
 *
 * Members advertise their spare space in their hello. The leader also rejects writes when no
 * majority of voters has space, so that followers rarely have to pause together.
 */

import { QuorliteError } from '../../util/error.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { Node } from '../node.ts';
import { effectOnSize } from './write-effect.ts';

/** Interval between measurements while nothing is written. */
const IDLE_MS = 500;
/** The advertised space is refreshed when it is off by this share. */
const ADVERTISE_SHARE = 1 / 8;
/** Log that a critical follower still accepts if the majority depends on it. It fits a spare segment. */
const CRITICAL_LOG_BYTES = 4 * 1024 * 1024;
/** Minimum interval between leadership transfers. */
const TRANSFER_MS = 10_000;

export class DiskGuard {
  /** Whether this node has less than `minFreeBytes` free. */
  isFull = false;
  /** Whether `admit` may reject a write. */
  isRestricting = false;
  /** Whether this follower has stopped following the log for lack of space. */
  isPaused = false;
  /** The spare bytes that peers know of; undefined if the free space is unknown. */
  advertised: number | undefined;
  readonly #node: Node;
  /** Free bytes beyond `minFreeBytes`. Negative on a full disk. */
  #spare = Number.POSITIVE_INFINITY;
  #measured = { at: Number.NEGATIVE_INFINITY, index: 0 };
  #criticalLogBytes = 0;
  #transferredAt = Number.NEGATIVE_INFINITY;
  /** The running trial of a long write, and the spare bytes when it was first seen. */
  #trial: { readonly id: number; readonly own: number; readonly majority: number } | null = null;

  constructor(node: Node) {
    this.#node = node;
  }

  /** Called on every tick. */
  step(): void {
    const { replica, options } = this.#node;
    const { folder } = options.storage;
    if (folder?.freeBytes === undefined) return;
    const at = this.#node.now();
    const index = replica.raft.lastIndex;
    const isWriting =
      index !== this.#measured.index ||
      replica.applying ||
      replica.isExecutingLongWrite ||
      this.#node.peering?.trials.isRunning ||
      this.#node.localTransactions.gate?.hasLongWrite;
    if (!isWriting && at - this.#measured.at < IDLE_MS) return;
    this.#measured = { at, index };
    const { minFreeBytes } = options.limits;
    const free = minFreeBytes === 0 ? null : folder.freeBytes();
    this.#update(free === null ? Number.POSITIVE_INFINITY : free - minFreeBytes);
    // Old page versions go to the scratch file, and must not use up the reserve.
    if (this.isFull) replica.stateMachine.main.expireSnapshots(minFreeBytes / 4);
    this.#watchTrial();
    // The long command can wait for space, which a follower's trial cannot.
    if (this.isFull) this.#node.peering?.trials.discard();
    const isLeader = replica.raft.role === 'leader';
    if (isLeader) {
      this.isPaused = false;
      if (this.isFull && !replica.isExecutingLongWrite) this.#transferLeadership();
    } else if (this.isCritical && (replica.isExecutingLongWrite || replica.isApplyStalled)) {
      // The apply thread may have to wait for space.
      this.isPaused = true;
    }
    this.isRestricting = this.isPaused || (isLeader && this.#usableSpare() < 0);
  }

  /** Whether this node has less than half of `minFreeBytes` free. */
  get isCritical(): boolean {
    return this.#spare < this.#critical;
  }

  /** The spare bytes below which a disk is critical. */
  get #critical(): number {
    return -this.#node.options.limits.minFreeBytes / 2;
  }

  #update(spare: number): void {
    const { logger, transport, limits } = this.#node.options;
    this.#spare = spare;
    if (this.isFull !== spare < 0) {
      this.isFull = spare < 0;
      const fields = { freeBytes: spare + limits.minFreeBytes, minFreeBytes: limits.minFreeBytes };
      if (this.isFull) logger.error('disk is full', fields);
      else logger.info('disk has free space again');
    }
    if (!this.isFull) {
      this.isPaused = false;
      this.#criticalLogBytes = 0;
    }
    const { advertised = Number.POSITIVE_INFINITY } = this;
    const tolerance = ADVERTISE_SHARE * Math.max(Math.min(spare, advertised), limits.minFreeBytes);
    const hasCrossed = [0, this.#critical].some((edge) => spare < edge !== advertised < edge);
    if (!hasCrossed && !(Math.abs(spare - advertised) > tolerance)) return;
    this.advertised = Number.isFinite(spare) ? spare : undefined;
    transport.refreshHello();
  }

  /** A member's spare bytes. Infinite if it does not report them. */
  #spareOf(replica: ReplicaId): number {
    const { self, peers } = this.#node;
    if (replica === self) return this.#spare;
    return peers.connected(replica)?.peer.hello.spareBytes ?? Number.POSITIVE_INFINITY;
  }

  /** Whether a member is known to have a full disk. */
  isFullAt(replica: ReplicaId): boolean {
    return this.#spareOf(replica) < 0;
  }

  /** The spare bytes that a majority of voters has. Infinite if no majority is connected. */
  #majoritySpare(): number {
    const { self, peers, replica } = this.#node;
    const { voters } = replica.raft.membership;
    const spares = voters
      .filter((voter) => voter === self || peers.connected(voter))
      .map((voter) => this.#spareOf(voter))
      .sort((a, b) => (a < b ? 1 : a > b ? -1 : 0));
    return spares[voters.length >> 1] ?? Number.POSITIVE_INFINITY;
  }

  /** A write needs space on the leader and on a majority. */
  #usableSpare(): number {
    return Math.min(this.#spare, this.#majoritySpare());
  }

  /** Throws if the disks have no space for an encoded operation. */
  admit(operation: Uint8Array): void {
    if (this.isPaused) throw this.pausedError();
    const spare = this.#usableSpare();
    if (spare >= 0 || this.#node.replica.raft.role !== 'leader') return;
    const effect = effectOnSize(operation);
    const isCritical = spare < this.#critical;
    if (effect === 'none' || (effect === 'frees' && !isCritical)) return;
    const { raft } = this.#node.replica;
    const full = raft.membership.members.filter(({ replica }) => this.isFullAt(replica));
    const nodes = full.map(({ node }) => `node ${node}`).join(' and ');
    const remedy = isCritical ? '' : ', or delete data and run quorlite compact';
    throw diskFull(
      `the disk of ${nodes} is full (limit minFreeBytes); the write was not applied`,
      `free up space or enlarge the disk${remedy}; writes resume automatically`,
    );
  }

  /** `NOT_READY` makes clients try another node. */
  pausedError(): QuorliteError {
    return new QuorliteError('NOT_READY', this.problem, {
      hint: 'use another node, and free up space on this one; it then catches up automatically',
    });
  }

  /** A warning for the readiness check, or ''. */
  get problem(): string {
    if (!this.isFull) return '';
    const effect = this.isPaused ? 'replication is paused' : 'it cannot accept more data as leader';
    return `the disk of this node is full (limit minFreeBytes): ${effect}`;
  }

  /**
   * Whether to accept a message with `bytes` of log entries. Dropping it is safe: the entries are
   * not acknowledged, and the leader resends them.
   */
  acceptsEntries(bytes: number): boolean {
    if (!this.isCritical && !this.isPaused) return true;
    // If no majority has more space, the leader logs only what this node can take, such as the entry
    // that starts its term. Linearizable reads wait for that one.
    const isNeeded = this.#majoritySpare() <= this.#spare;
    const cost = this.isCritical ? bytes : 0;
    const accepts = isNeeded && this.#criticalLogBytes + cost <= CRITICAL_LOG_BYTES;
    if (accepts) this.#criticalLogBytes += cost;
    else if (!this.isPaused) this.#node.options.logger.error('replication paused: disk is full');
    this.isPaused = !accepts;
    this.isRestricting = this.isPaused;
    return accepts;
  }

  /** Cancels a long write before its pages fill this disk, or would fill those of the majority. */
  #watchTrial(): void {
    const { replica, localTransactions } = this.#node;
    const id = (replica.proposals.longWrite ?? localTransactions.gate?.longWrite)?.id;
    if (id === undefined) {
      this.#trial = null;
      return;
    }
    if (this.#trial?.id !== id) {
      this.#trial = { id, own: this.#spare, majority: this.#majoritySpare() };
    }
    const { own, majority } = this.#trial;
    const used = Number.isFinite(own) ? own - this.#spare : 0;
    const before = Math.min(own, majority);
    // A write that was admitted to free space may use half of the reserve.
    if (before - used >= (before < 0 ? this.#critical : 0)) return;
    const error = diskFull(
      'the write was stopped because it would fill the disk (limit minFreeBytes); it was not applied',
      'free up space or enlarge the disk, or change fewer rows per statement',
    );
    if (!replica.proposals.cancelLongWrite(id, error)) localTransactions.gate?.cancel(id, error);
  }

  #transferLeadership(): void {
    const { replica, options } = this.#node;
    const now = this.#node.now();
    if (now - this.#transferredAt < TRANSFER_MS || this.#majoritySpare() < 0) return;
    const successor = replica.raft
      .progress()
      .find((one) => one.active && !one.learner && !this.isFullAt(one.replica));
    if (successor === undefined) return;
    if (replica.withRaft((raft) => raft.transferLeadership(successor.replica)) !== null) return;
    this.#transferredAt = now;
    options.logger.warn('transferring leadership: disk is full');
  }
}

/** Clients of every release know `OVERLOADED` as retryable, and `sqliteCode` identifies the cause. */
function diskFull(message: string, hint: string): QuorliteError {
  return new QuorliteError('OVERLOADED', message, { sqliteCode: 'SQLITE_FULL', hint });
}
