/** One Raft core with a virtual disk and a toy state machine: a node without timers or threads. */
import type { Effects, Raft, RaftLimits, ReadGrant, SoftState } from '../../../raft/contract.ts';
import { createRaft } from '../../../raft/raft.ts';
import { assert, must } from '../../../util/assert.ts';
import { ByteReader, ByteWriter } from '../../../wire/bytes.ts';
import {
  ENTRY_HEADER_BYTES,
  type Entry,
  EntryKind,
  type LogIndex,
  makeEntry,
  type ReplicaId,
} from '../../../wire/entry.ts';
import type { MemberInfo, Membership } from '../../../wire/membership.ts';
import { encodeMembershipEntry } from '../../../wire/membership-encoding.ts';
import type { Message } from '../../../wire/message.ts';
import { readMessage, writeMessage } from '../../../wire/message-encoding.ts';
import { type Checkpoint, type Remains, VirtualDisk } from './disk.ts';

export interface ReplicaEvents {
  /** `message` is the copy decoded from `bytes`. */
  message(message: Message, bytes: Uint8Array): void;
  /** A follower needs a checkpoint at or after `index`. */
  snapshot(from: VirtualReplica, to: ReplicaId, index: LogIndex): void;
  softState?(replica: VirtualReplica, state: SoftState): void;
  read?(replica: VirtualReplica, grant: ReadGrant): void;
  readDropped?(replica: VirtualReplica, context: number): void;
  applied?(replica: VirtualReplica, entry: Entry): void;
  removed?(replica: VirtualReplica, index: LogIndex): void;
  recovered?(replica: VirtualReplica, index: LogIndex): void;
  /** Called before and after the core steps a message, ahead of its effects. */
  arriving?(replica: VirtualReplica, message: Message): void;
  arrived?(replica: VirtualReplica, message: Message): void;
  ticked?(replica: VirtualReplica): void;
  installed?(replica: VirtualReplica): void;
  proposed?(replica: VirtualReplica, result: ReturnType<Raft['propose']>): void;
  /** After every input, before and after its effects. */
  stepped?(replica: VirtualReplica): void;
  effects?(replica: VirtualReplica, effects: Effects): void;
}

export interface ReplicaOptions {
  readonly limits: RaftLimits;
  /** Writes are acknowledged when they are written, and synced later (rule D12). */
  readonly relaxed: boolean;
  /** The leader and one follower may form a quorum (rules F1, F2). */
  readonly shortcuts: boolean;
}

export function memberOf(replica: ReplicaId): MemberInfo {
  return { replica, node: replica, url: `http://node-${replica}` };
}

/** Writes the bootstrap membership to `disk`, committed at index 1. */
export function bootstrapDisk(disk: VirtualDisk, voters: readonly ReplicaId[]): void {
  const payload = encodeMembershipEntry({ type: 'found', members: voters.map(memberOf) });
  disk.hardState = { term: 1, vote: 0, commit: 1 };
  disk.entries = [makeEntry(1, 1, EntryKind.membership, payload)];
}

/** Only the disk survives a crash and restart. */
export class VirtualReplica {
  readonly id: ReplicaId;
  readonly disk: VirtualDisk;
  readonly options: ReplicaOptions;
  readonly #events: ReplicaEvents;
  #raft: Raft | null = null;
  boots: number = 0;
  readonly toApply: Entry[] = [];
  /** The state: a running hash of the entries up to `applied`. */
  hash: number = 0;
  applied: LogIndex = 0;
  /** Reads granted whose index is not applied yet. */
  reads: ReadGrant[] = [];
  /** The replica lost power and has not caught up yet. Relevant only in relaxed mode. */
  lostBoot: boolean = false;
  stalled: boolean = false;

  constructor(id: ReplicaId, options: ReplicaOptions, events: ReplicaEvents) {
    this.id = id;
    this.options = options;
    this.disk = new VirtualDisk();
    this.#events = events;
  }

  get up(): boolean {
    return this.#raft !== null;
  }

  get raft(): Raft {
    return must(this.#raft, `replica ${this.id} is down`);
  }

  get recovering(): boolean {
    return this.options.relaxed && this.lostBoot;
  }

  start(seed: number = this.id * 1000 + this.boots): void {
    assert(!this.up, `replica ${this.id} is already running`);
    this.boots++;
    const { limits } = this.options;
    const { recovering, id } = this;
    this.hash = this.disk.checkpoint.hash;
    this.applied = this.disk.checkpoint.index;
    this.#raft = createRaft({ ...this.disk.recovered(), id, limits, seed, recovering });
    if (this.options.shortcuts) this.#raft.enableShortcuts();
    this.drain();
  }

  /** Power loss: unsynced writes are lost, except for `remains`. */
  crash(remains: Remains): void {
    this.disk.crash(remains);
    this.#stop();
    this.lostBoot = true;
  }

  /** The process dies but the machine does not, so all writes survive. */
  kill(): void {
    this.disk.sync();
    this.#stop();
  }

  #stop(): void {
    this.#raft = null;
    this.stalled = false;
    this.toApply.length = 0;
    this.reads = [];
  }

  drain(): void {
    const { raft } = this;
    this.#events.stepped?.(this);
    while (raft.hasEffects()) this.#perform(raft.takeEffects());
    this.#events.stepped?.(this);
  }

  #perform(effects: Effects): void {
    const events = this.#events;
    events.effects?.(this, effects);
    const { softState, removedAt, recoveredAt } = effects;
    const writes = [...effects.writes];
    const dropped = [...effects.readsDropped];
    const snapshots = [...effects.snapshots];
    this.toApply.push(...effects.committed);
    this.reads.push(...effects.reads);
    for (const message of [...effects.messages]) this.#send(message);
    if (softState !== null) events.softState?.(this, softState);
    for (const { to, index } of snapshots) events.snapshot(this, to, index);
    for (const context of dropped) events.readDropped?.(this, context);
    if (removedAt !== null) events.removed?.(this, removedAt);
    this.disk.queue.push(...writes);
    if (this.options.relaxed) this.#acknowledge(writes);
    if (recoveredAt !== null) this.#recovered(recoveredAt);
    this.#serveReads();
  }

  #send(message: Message): void {
    const out = new ByteWriter();
    writeMessage(out, message);
    const bytes = out.take();
    const input = new ByteReader(bytes);
    const copy = readMessage(input);
    input.finish();
    this.#events.message(copy, bytes);
  }

  /** Relaxed mode: acknowledges writes without a sync, except for changes of term or vote. */
  #acknowledge(writes: Effects['writes']): void {
    for (const write of writes) {
      const { hardState } = write;
      const { term, vote } = this.disk.hardState;
      if (hardState !== null && (hardState.term !== term || hardState.vote !== vote)) {
        this.disk.sync();
      }
      this.raft.storageDone(write.token);
    }
  }

  #recovered(index: LogIndex): void {
    this.disk.sync();
    this.lostBoot = false;
    this.raft.recovered();
    this.#events.recovered?.(this, index);
  }

  sync(count: number = this.disk.queue.length): void {
    for (let done = 0; done < count; done++) {
      for (const token of this.disk.sync(1)) this.raft.storageDone(token);
      this.drain();
    }
  }

  apply(count: number = Number.POSITIVE_INFINITY): void {
    this.#settle();
    for (let done = 0; done < count; done++) {
      const entry = this.toApply.shift();
      if (entry === undefined) break;
      this.#applyEntry(entry);
      if (this.toApply.length === 0 || entry.kind === EntryKind.membership) this.drain();
    }
    this.#serveReads();
    this.drain();
  }

  #applyEntry(entry: Entry): void {
    assert(entry.index === this.applied + 1, `replica ${this.id} applies ${entry.index}`);
    if (entry.kind === EntryKind.membership) this.raft.applyMembership(entry);
    this.hash = mix(this.hash, checksum(entry));
    this.applied = entry.index;
    this.raft.applied(entry.index);
    this.#events.applied?.(this, entry);
  }

  #serveReads(): void {
    const ready = this.reads.filter((read) => read.index <= this.applied);
    this.reads = this.reads.filter((read) => read.index > this.applied);
    for (const read of ready) this.#events.read?.(this, read);
  }

  /** Checkpoints the applied state, and retains `keep` earlier entries for followers. */
  checkpoint(keep: number): void {
    const { raft, applied, hash } = this;
    const term = raft.termAt(applied);
    if (applied === 0 || term === null || applied <= this.disk.checkpoint.index) return;
    if (this.options.relaxed) this.disk.sync();
    this.disk.save({ index: applied, term, membership: raft.membership, hash }, applied - keep);
    raft.compact(this.disk.compacted.index);
    this.drain();
  }

  install(checkpoint: Checkpoint): void {
    const { raft } = this;
    this.#settle();
    this.sync();
    if (checkpoint.index > this.applied) {
      raft.setInstalling(true);
      this.toApply.splice(0, this.toApply.findIndex((each) => each.index > checkpoint.index) >>> 0);
      const keepLog = raft.termAt(checkpoint.index) === checkpoint.term;
      this.disk.install(checkpoint, keepLog);
      this.hash = checkpoint.hash;
      this.applied = checkpoint.index;
    }
    raft.installed(checkpoint);
    this.#events.installed?.(this);
    this.drain();
    this.#serveReads();
  }

  step(message: Message): void {
    this.take(message);
    this.drain();
  }

  /**
   * Performs the effects of received messages, which must precede ticks, snapshots and applies
   * (rule T1).
   */
  #settle(): void {
    if (this.raft.hasEffects()) this.drain();
  }

  /** Steps a message, and defers its effects to the next input. */
  take(message: Message): void {
    this.#events.arriving?.(this, message);
    this.raft.step(message);
    this.#events.arrived?.(this, message);
  }

  stall(stalled: boolean): void {
    this.stalled = stalled;
    this.raft.setStorageStalled(stalled);
    this.drain();
  }

  tick(count: number = 1): void {
    this.#settle();
    for (let i = 0; i < count; i++) {
      this.raft.tick();
      this.#events.ticked?.(this);
      this.drain();
    }
  }

  /**
   * Proposes a payload without performing effects. Returns the entry, or the reason for rejecting
   * it. `origin` is the follower that has forwarded it.
   */
  propose(payload: Uint8Array, origin: ReplicaId = 0): ReturnType<Raft['propose']> {
    const record = new Uint8Array(ENTRY_HEADER_BYTES + payload.length);
    record.set(payload, ENTRY_HEADER_BYTES);
    const result = this.raft.propose(record, EntryKind.commands);
    if (typeof result !== 'string' && origin !== 0) this.raft.awaitedBy(origin, result.index);
    this.#events.proposed?.(this, result);
    return result;
  }

  get membership(): Membership {
    return this.raft.membership;
  }
}

/** The stored checksum of an entry, used to compare contents. */
export function checksum(entry: Entry): number {
  const { bytes } = entry;
  return (bytes[4]! | (bytes[5]! << 8) | (bytes[6]! << 16) | (bytes[7]! << 24)) >>> 0;
}

function mix(hash: number, value: number): number {
  return (Math.imul(hash ^ value, 0x01000193) + 0x9e3779b9) >>> 0;
}
