/**
 * Recognises a member whose disk was restored from an old copy or lost writes (rule D13), and knows who is connected.
 * For that it remembers across restarts in which boot each replica was seen last, and min(acknowledged, commit).
 */
import type { PeerMemory } from '../../storage/contract.ts';
import type { Hello, Peer } from '../../transport/contract.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';

/** A connected peer and the clock stamps exchanged with it. */
export interface ConnectedPeer {
  readonly peer: Peer;
  /** Its newest `sentAt`, echoed back to it. */
  theirSentAt: number;
  /** When that came, by this node's clock; 0 before one came over this connection. */
  heardAt: number;
}

/** What is remembered of a replica. */
type Remembered = { -readonly [K in Exclude<keyof PeerMemory, 'replica'>]: PeerMemory[K] };

/** Connected peers, and what is remembered of those that are not. */
export class PeerDirectory {
  readonly #connected = new Map<ReplicaId, ConnectedPeer>();
  readonly #memory = new Map<ReplicaId, Remembered>();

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

  /** Why a peer's claims contradict what is remembered of it, or null. `durable`: it runs in durable mode. */
  contradiction(hello: Hello): string | null {
    const known = this.#memory.get(hello.replica);
    if (!known) return null;
    const loss = lossOf(hello, known);
    if (loss === null) return null;
    return `node ${hello.node} restarted ${loss}: its disk was restored from an old copy or lost writes; empty its data directory so that it rejoins as a new replica`;
  }

  /** Notes a connection; returns true when the peer began a new boot since it was last seen. */
  up(peer: Peer): boolean {
    const { replica, boot, lineage = [] } = peer.hello;
    const known = this.#memory.get(replica);
    const theirSentAt = this.#connected.get(replica)?.theirSentAt ?? 0;
    const newBoot = known === undefined || boot > known.boot;
    this.#connected.set(replica, { peer, theirSentAt: newBoot ? 0 : theirSentAt, heardAt: 0 });
    this.#memory.set(replica, { boot, mark: lineage[0] ?? 0, index: known?.index ?? 0 });
    return newBoot;
  }

  /** Forgets a connection, unless a newer one took its place. */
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

  /** What to persist: only replicas that are still members. */
  memory(members: ReadonlySet<ReplicaId>): PeerMemory[] {
    return [...this.#memory]
      .filter(([replica]) => members.has(replica))
      .map(([replica, remembered]) => ({ replica, ...remembered }));
  }
}

/** What the storage behind `hello` has lost of what is remembered of it, or null. */
function lossOf(hello: Hello, known: Remembered): string | null {
  if (!livedThrough(hello, known)) {
    return `with no record of its last known boot (${known.boot})`;
  }
  if (hello.sync === 'durable' && !hello.recovering && hello.index < known.index) {
    return `with a shorter log (index ${hello.index}) than it had acknowledged (index ${known.index})`;
  }
  return null;
}

/** Whether the storage behind `hello` went through the boot that is remembered, as far as both can tell. */
function livedThrough({ boot, lineage = [] }: Hello, known: Remembered): boolean {
  if (boot < known.boot) return false;
  const mark = lineage[boot - known.boot];
  return !mark || !known.mark || mark === known.mark;
}
