/**
 * How soon a snapshot that a follower does not answer or refuses is sent again, and how many chunks are on their way.
 * It goes to followers whose next entry is compacted away, in chunks with a window, and resumes where it stopped (rule
 * S8). A leader whose own checkpoint is at fault hands over (rule S12).
 */

import { randomId } from '../../platform/contract.ts';
import { BAD_BLOCK, type SnapshotReader } from '../../storage/contract.ts';
import { Lane } from '../../transport/contract.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';
import type { NodeInside } from '../inside.ts';
import { snapshotBeginFrame, snapshotChunkFrame } from '../peers/frames.ts';
import { numberOf } from '../reports/role-log.ts';
import type { Checkpointer } from './checkpointer.ts';

/** Chunks on their way to one follower. */
const WINDOW = 4;
/** Without an acknowledgement for so long, the transfer is begun again where the follower stands. */
const RETRY_MS = 2000;
/** After so many begun in vain the follower is reported unreachable and will be probed again. */
const MAX_RETRIES = 5;
/** A follower that refuses a snapshot is left alone for so long, milliseconds; twice as long each time. */
const PAUSE_MS = 1000;
const PAUSE_MAX_MS = 60_000;
/** After so many transfers in a row that failed by this node's checkpoint, another voter is to lead. */
const MAX_OWN_FAULTS = 3;
/** The next leader may be no better: milliseconds until this one hands over again. */
const HAND_OVER_MS = 60_000;

interface Position {
  readonly file: number;
  readonly offset: number;
}

interface Transfer {
  readonly id: number;
  readonly to: ReplicaId;
  readonly reader: SnapshotReader;
  cursor: Position | null;
  inFlight: number;
  lastAck: number;
  retries: number;
}

/** A follower whose transfer could not go on. */
interface Pause {
  readonly reason: string;
  /** How many in a row failed by this node's checkpoint. */
  readonly ownFaults: number;
  readonly ms: number;
  readonly until: number;
  /** The core has asked for a snapshot meanwhile. */
  wanted: boolean;
}

/** Transfers under way, at most one per follower. */
export class SnapshotSender {
  readonly #node: NodeInside & { readonly checkpointer: Checkpointer };
  readonly #transfers = new Map<ReplicaId, Transfer>();
  readonly #pauses = new Map<ReplicaId, Pause>();
  #nextId = 1;
  #handedOverAt = -Infinity;
  /** Bytes sent, for metrics. */
  sentBytes = 0;

  constructor(node: NodeInside & { readonly checkpointer: Checkpointer }) {
    this.#node = node;
  }

  /** Why a follower does not take the snapshot that it needs; '' when none is known. */
  problemOf(replica: ReplicaId): string {
    return this.#pauses.get(replica)?.reason ?? '';
  }

  /** Starts a transfer unless one to this follower is under way; one that refused is given time. */
  start(to: ReplicaId): void {
    if (this.#transfers.has(to)) return;
    const pause = this.#pauses.get(to);
    if (pause !== undefined && this.#node.now() < pause.until) {
      pause.wanted = true;
      return;
    }
    const reader = this.#node.options.storage.snapshots.read();
    if (!reader) {
      this.#node.checkpointer.take(() => this.#report(to, 0, false));
      return;
    }
    const now = this.#node.now();
    const id = this.#nextId++;
    const transfer: Transfer = {
      id,
      to,
      reader,
      cursor: null,
      inFlight: 0,
      lastAck: now,
      retries: 0,
    };
    this.#transfers.set(to, transfer);
    this.#begin(transfer);
  }

  #begin(transfer: Transfer): void {
    transfer.cursor = null;
    transfer.inFlight = 0;
    this.#send(transfer.to, [
      snapshotBeginFrame(this.#node.identity.cluster, transfer.id, transfer.reader.manifest),
    ]);
  }

  acknowledged(from: ReplicaId, id: number, next: Position | null, failed: string): void {
    const transfer = this.#transfers.get(from);
    if (!transfer || transfer.id !== id) return;
    transfer.lastAck = this.#node.now();
    transfer.retries = 0;
    if (failed === BAD_BLOCK) {
      // Frames are authenticated: the bytes were wrong when they left.
      this.#unreadable(transfer, failed);
    } else if (failed !== '') {
      this.#pause(transfer, 'snapshot refused by a follower', failed);
    } else if (next === null) {
      this.#pauses.delete(from);
      this.#end(transfer, true);
    } else {
      transfer.inFlight = Math.max(0, transfer.inFlight - 1);
      transfer.cursor ??= next;
      this.#pump(transfer);
    }
  }

  /** Ends a transfer that cannot go on, and leaves its follower alone for a while. */
  #pause(transfer: Transfer, event: string, reason: string, ownFaults = 0): void {
    const { to } = transfer;
    const before = this.#pauses.get(to)?.ms ?? PAUSE_MS / 2;
    const ms = Math.min(before * 2, PAUSE_MAX_MS);
    const { platform, logger } = this.#node.options;
    // So that followers which refused together are not asked together.
    const jittered = ms * (0.75 + randomId(platform.entropy) / 2 ** 54);
    const until = this.#node.now() + jittered;
    this.#pauses.set(to, { reason, ownFaults, ms, until, wanted: false });
    const peer = numberOf(this.#node, to);
    const pauseMs = Math.round(jittered);
    logger.warn(event, { peer, reason, pauseMs });
    this.#end(transfer, false);
  }

  #unreadable(transfer: Transfer, why: string): void {
    const ownFaults = (this.#pauses.get(transfer.to)?.ownFaults ?? 0) + 1;
    const reason = `the leader cannot read it (${why}); check its disk`;
    this.#pause(transfer, 'snapshot cannot be read', reason, ownFaults);
    if (ownFaults >= MAX_OWN_FAULTS) this.handOver();
  }

  /**
   * For a leader whose checkpoint is at fault. To any voter that holds all that is committed: by a fixed choice two with bad disks
   * would take turns for ever.
   */
  handOver(): void {
    const { replica, self, options } = this.#node;
    const { raft } = replica;
    const now = this.#node.now();
    const heirs = raft
      .progress()
      .filter((one) => one.replica !== self && !one.learner && one.match >= raft.commit);
    if (heirs.length === 0 || now - this.#handedOverAt < HAND_OVER_MS) return;
    const heir = heirs[randomId(options.platform.entropy) % heirs.length]!.replica;
    if (replica.withRaft((core) => core.transferLeadership(heir)) !== null) return;
    this.#handedOverAt = now;
    options.logger.info('transferring leadership', { peer: numberOf(this.#node, heir) });
  }

  #send(to: ReplicaId, parts: readonly Uint8Array[]): boolean {
    return this.#node.options.transport.send(to, Lane.snapshot, parts);
  }

  /** Tells the core how it ended. */
  #report(to: ReplicaId, index: LogIndex, ok: boolean): void {
    this.#node.replica.withRaft((raft) => raft.snapshotReport(to, index, ok));
  }

  /** The connection to a follower is gone: who comes back may have found room. */
  lost(to: ReplicaId): void {
    const pause = this.#pauses.get(to);
    this.#pauses.delete(to);
    if (pause?.wanted) this.#report(to, 0, false);
  }

  #pump(transfer: Transfer): void {
    const { reader, to, id } = transfer;
    const { snapshotChunkBytes } = this.#node.options.limits;
    while (transfer.cursor && transfer.inFlight < WINDOW) {
      const { file, offset } = transfer.cursor;
      const { bytes: size } = reader.files[file]!;
      const bytes = this.#read(transfer, file, offset, Math.min(snapshotChunkBytes, size - offset));
      if (bytes === null || !this.#send(to, snapshotChunkFrame(id, file, offset, bytes))) return;
      transfer.inFlight++;
      this.sentBytes += bytes.length;
      const end = offset + bytes.length;
      if (end < size) transfer.cursor = { file, offset: end };
      else if (file + 1 < reader.files.length) transfer.cursor = { file: file + 1, offset: 0 };
      else return;
    }
  }

  /** Null when this node's own disk fails, which ends the transfer. */
  #read(transfer: Transfer, file: number, offset: number, length: number): Uint8Array | null {
    try {
      return transfer.reader.read(file, offset, length);
    } catch (error) {
      this.#unreadable(transfer, (error as Error).message);
      return null;
    }
  }

  #end(transfer: Transfer, ok: boolean): void {
    this.#transfers.delete(transfer.to);
    transfer.reader.close();
    this.#report(transfer.to, transfer.reader.meta.index, ok);
  }

  /** Begins again what was not acknowledged; called on ticks. */
  tick(): void {
    const now = this.#node.now();
    for (const [to, pause] of this.#pauses) {
      if (!pause.wanted || now < pause.until) continue;
      pause.wanted = false;
      this.start(to);
    }
    for (const transfer of this.#transfers.values()) {
      if (now - transfer.lastAck < RETRY_MS) continue;
      transfer.lastAck = now;
      if (++transfer.retries > MAX_RETRIES) this.#end(transfer, false);
      else this.#begin(transfer);
    }
  }

  /** Ends all transfers: leadership is gone. */
  stop(): void {
    for (const transfer of this.#transfers.values()) transfer.reader.close();
    this.#transfers.clear();
    this.#pauses.clear();
  }
}
