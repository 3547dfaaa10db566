/**
 * The connected peers. It also persists each replica's last boot and min(acknowledged, commit), to
 * detect a member whose disk was restored from an old copy or lost writes (rule D13).
 */
import type { PeerMemory } from '../../storage/contract.ts';
import type { Peer } from '../../transport/contract.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';

/** A connected peer and the timestamps exchanged with it. */
export interface ConnectedPeer {
  readonly peer: Peer;
  /** Its newest `sentAt`, echoed back to it. */
  theirSentAt: number;
  /** Local arrival time of `theirSentAt`; 0 until one arrives on this connection. */
  heardAt: number;
}

export type PeerRecord = { -readonly [K in Exclude<keyof PeerMemory, 'replica'>]: PeerMemory[K] };

export class PeerDirectory {
  readonly #connected = new Map<ReplicaId, ConnectedPeer>();
  readonly #memory = new Map<ReplicaId, PeerRecord>();

  constructor(memory: readonly PeerMemory[]) {
    for (const { replica, ...remembered } of memory) this.#memory.set(replica, remembered);
  }

  connected(replica: ReplicaId): ConnectedPeer | undefined {
    return this.#connected.get(replica);
  }

  all(): Peer[] {
    return [...this.#connected.values()].map(({ peer }) => peer);
  }

  byNode(node: number): Peer | undefined {
    return this.all().find((peer) => peer.hello.node === node);
  }

  /** The persisted record of a replica. */
  recordOf(replica: ReplicaId): Readonly<PeerRecord> | undefined {
    return this.#memory.get(replica);
  }

  /** Registers a connection. Returns true if the peer has restarted since it was last seen. */
  up(peer: Peer): boolean {
    const { replica, boot, lineage = [] } = peer.hello;
    const known = this.#memory.get(replica);
    const theirSentAt = this.#connected.get(replica)?.theirSentAt ?? 0;
    const newBoot = known === undefined || boot > known.boot;
    this.#connected.set(replica, { peer, theirSentAt: newBoot ? 0 : theirSentAt, heardAt: 0 });
    this.#memory.set(replica, { boot, mark: lineage[0] ?? 0, index: known?.index ?? 0 });
    return newBoot;
  }

  /** Unregisters a connection. Returns false if a newer one has replaced it. */
  down(peer: Peer): boolean {
    const current = this.#connected.get(peer.hello.replica);
    if (!current || current.peer.connection !== peer.connection) return false;
    this.#connected.delete(peer.hello.replica);
    return true;
  }

  /** A replica acknowledged entries up to `index`, which are committed. */
  acknowledged(replica: ReplicaId, index: LogIndex): void {
    const known = this.#memory.get(replica);
    if (known && index > known.index) known.index = index;
  }

  /** The records to persist, for current members only. */
  memory(members: ReadonlySet<ReplicaId>): PeerMemory[] {
    return [...this.#memory]
      .filter(([replica]) => members.has(replica))
      .map(([replica, remembered]) => ({ replica, ...remembered }));
  }
}
