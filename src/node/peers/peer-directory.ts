/**
 * The connected peers. It also persists each replica's last boot and min(acknowledged, commit), to
 * detect a member whose disk was restored from an old copy or lost writes (rule D13).
 */
import type { PeerMemory } from '../../storage/contract.ts';
import type { Hello, Peer } from '../../transport/contract.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';

/** A connected peer and the timestamps exchanged with it. */
export interface ConnectedPeer {
  readonly peer: Peer;
  /** Its newest `sentAt`, echoed back to it. */
  theirSentAt: number;
  /** Local arrival time of `theirSentAt`; 0 until one arrives on this connection. */
  heardAt: number;
}

type PeerRecord = { -readonly [K in Exclude<keyof PeerMemory, 'replica'>]: PeerMemory[K] };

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

  /** Why a peer's hello contradicts the persisted record of it, or null. */
  contradiction(hello: Hello): string | null {
    const known = this.#memory.get(hello.replica);
    if (!known) return null;
    const loss = lossOf(hello, known);
    if (loss === null) return null;
    return `node ${hello.node} restarted ${loss}: its disk was restored from an old copy or lost writes; empty its data directory and start it with the members in --nodes and --expect-existing, so that it rejoins as a new replica`;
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

/** Describes what the peer's storage has lost compared with the record, or returns null. */
function lossOf(hello: Hello, known: PeerRecord): string | null {
  if (!livedThrough(hello, known)) {
    return `with no record of its last known boot (${known.boot})`;
  }
  if (hello.sync === 'durable' && !hello.recovering && hello.index < known.index) {
    return `with a shorter log (index ${hello.index}) than it had acknowledged (index ${known.index})`;
  }
  return null;
}

/**
 * Whether the peer's boot lineage contains the recorded boot. Missing information counts as a
 * match.
 */
function livedThrough({ boot, lineage = [] }: Hello, known: PeerRecord): boolean {
  if (boot < known.boot) return false;
  const mark = lineage[boot - known.boot];
  return !mark || !known.mark || mark === known.mark;
}
