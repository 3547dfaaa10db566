/**
 * Snapshot transfers of the volatile group. The leader sends one chunk at a time from memory, and
 * resends it after an election timeout without a response. The receiver builds the new state next
 * to its old one.
 */
import type { Raft } from '../../raft/contract.ts';
import type { InstalledSnapshot } from '../../raft/follower.ts';
import { Lane } from '../../transport/contract.ts';
import { type ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';
import { decodeMembership, encodeMembership } from '../../wire/membership-encoding.ts';
import { FrameKind, type Links } from './links.ts';
import { type FrozenMachine, VolatileMachine } from './machine.ts';

/** Implemented by `VolatileReplica`. A separate interface avoids an import cycle. */
export interface TransferReplica {
  readonly raft: Raft;
  readonly machine: VolatileMachine;
  readonly applied: LogIndex;
  install(machine: VolatileMachine, snapshot: InstalledSnapshot): void;
}

/** The receiver's response to a chunk. */
const Taken = { more: 0, all: 1, refused: 2 } as const;

interface Outgoing {
  readonly id: number;
  readonly index: LogIndex;
  readonly frozen: FrozenMachine;
  /** The chunk in flight. `ordinal` counts from 1. */
  chunk: ByteWriter;
  ordinal: number;
  silentTicks: number;
}

interface Incoming {
  readonly id: number;
  readonly snapshot: InstalledSnapshot;
  /** Null once the snapshot is installed. */
  machine: VolatileMachine | null;
  ordinal: number;
}

export class Transfers {
  readonly #replica: TransferReplica;
  readonly #links: Links;
  readonly #chunkBytes: number;
  readonly #outgoing = new Map<ReplicaId, Outgoing>();
  #incoming: Incoming | null = null;
  #begun = 0;

  constructor(replica: TransferReplica, links: Links, chunkBytes: number) {
    this.#replica = replica;
    this.#links = links;
    this.#chunkBytes = chunkBytes;
  }

  start(to: ReplicaId): void {
    const { raft, machine, applied: index } = this.#replica;
    const chunk = new ByteWriter();
    chunk.uint(index);
    chunk.uint(raft.termAt(index)!);
    chunk.blob(encodeMembership(raft.membership));
    const transfer = {
      id: ++this.#begun,
      index,
      frozen: machine.freeze(),
      chunk,
      ordinal: 0,
      silentTicks: 0,
    };
    this.#outgoing.set(to, transfer);
    this.#sendNext(to, transfer);
  }

  #sendNext(to: ReplicaId, transfer: Outgoing): void {
    if (transfer.ordinal++ > 0) transfer.chunk = new ByteWriter(this.#chunkBytes + 1024);
    transfer.frozen.write(transfer.chunk, this.#chunkBytes);
    this.#send(to, transfer);
  }

  #send(to: ReplicaId, transfer: Outgoing): void {
    const out = this.#links.begin(FrameKind.chunk);
    out.uint(transfer.id);
    out.uint(transfer.ordinal);
    transfer.silentTicks = 0;
    this.#links.send(to, Lane.snapshot, [transfer.chunk.view()]);
  }

  /** Handles the response to a chunk. */
  taken(from: ReplicaId, input: ByteReader): void {
    const transfer = this.#outgoing.get(from);
    if (transfer?.id !== input.uint() || transfer.ordinal !== input.uint()) return;
    const taken = input.u8();
    if (taken === Taken.more) this.#sendNext(from, transfer);
    else this.#end(from, transfer, taken === Taken.all);
  }

  /** Receives a chunk. */
  take(from: ReplicaId, input: ByteReader): void {
    const [id, ordinal] = [input.uint(), input.uint()];
    const taken =
      from === this.#replica.raft.leader ? this.#restore(id, ordinal, input) : Taken.refused;
    const out = this.#links.begin(FrameKind.chunkTaken);
    for (const number of [id, ordinal, taken]) out.uint(number);
    this.#links.send(from, Lane.control);
  }

  #restore(id: number, ordinal: number, input: ByteReader): number {
    if (ordinal === 1 && id > (this.#incoming?.id ?? 0)) {
      const snapshot = {
        index: input.uint(),
        term: input.uint(),
        membership: decodeMembership(input.blob()),
      };
      this.#incoming = { id, snapshot, machine: new VolatileMachine(this.#links.self), ordinal: 0 };
    }
    const incoming = this.#incoming;
    if (incoming?.id !== id || ordinal > incoming.ordinal + 1) return Taken.refused;
    const { machine } = incoming;
    if (machine === null) return Taken.all;
    if (ordinal <= incoming.ordinal) return Taken.more;
    incoming.ordinal = ordinal;
    if (!machine.restore(input)) return Taken.more;
    incoming.machine = null;
    this.#replica.install(machine, incoming.snapshot);
    return Taken.all;
  }

  tick(electionTicks: number): void {
    for (const [to, transfer] of this.#outgoing) {
      const isMember = this.#replica.raft.membership.members.some(({ replica }) => replica === to);
      if (!isMember || !this.#links.reaches(to)) this.#end(to, transfer, false);
      else if (++transfer.silentTicks >= electionTicks) this.#send(to, transfer);
    }
  }

  /** Called when the leader, term or epoch changes. */
  endAll(): void {
    for (const [to, transfer] of this.#outgoing) this.#end(to, transfer, false);
    this.#incoming = null;
  }

  #end(to: ReplicaId, { index }: Outgoing, ok: boolean): void {
    this.#outgoing.delete(to);
    this.#replica.raft.snapshotReport(to, index, ok);
  }
}
