/**
 * Which replica of the volatile group a node is, and how frames reach it. It has forgotten its votes and entries after each start, so
 * it is another replica each time: the number that the node drew at that boot, which its hello tells. Frames carry the epoch.
 */
import type { Lane } from '../../transport/contract.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { NodeInside } from '../inside.ts';
import { VOLATILE_FRAME } from '../peers/frames.ts';

/** What a frame holds behind its epoch. `calls` are forwarded writes or their outcomes, as in the main group. */
export const Says = { raft: 1, calls: 2, standing: 3, chunk: 4, chunkTaken: 5 } as const;

/** The volatile replica of a node in one boot; 0 when it tells none. */
export function replicaOf({
  lineage,
}: {
  readonly lineage?: readonly number[] | undefined;
}): ReplicaId {
  return lineage?.[0] ?? 0;
}

/** See the file's comment. */
export class Links {
  readonly self: ReplicaId;
  /** 0 before the first one is known. */
  epoch = 0;
  readonly #node: NodeInside;
  readonly #head = new ByteWriter(128);
  /** Who was connected when that was looked up last. */
  #mains = new Map<ReplicaId, ReplicaId>();

  constructor(node: NodeInside) {
    this.#node = node;
    this.self = replicaOf(node.identity);
  }

  /** The volatile replica beside one of the main group; 0 when that is not connected. */
  beside(main: ReplicaId): ReplicaId {
    const { self, peers } = this.#node;
    if (main === self) return this.self;
    const connected = peers.connected(main);
    return connected ? replicaOf(connected.peer.hello) : 0;
  }

  /** Whether a volatile replica is this one or connected. */
  reaches(replica: ReplicaId): boolean {
    return replica === this.self || this.#mainOf(replica) !== 0;
  }

  /** The opposite of `beside`, for peers. */
  #mainOf(replica: ReplicaId): ReplicaId {
    const known = this.#mains.get(replica);
    if (known !== undefined && this.beside(known) === replica) return known;
    this.#mains = new Map(
      this.#node.peers.all().map(({ hello }) => [replicaOf(hello), hello.replica]),
    );
    return this.#mains.get(replica) ?? 0;
  }

  /** Begins a frame; what is written behind goes with `send`. */
  begin(says: number): ByteWriter {
    const out = this.#head;
    out.length = 0;
    out.u8(VOLATILE_FRAME);
    out.uint(this.epoch);
    out.u8(says);
    return out;
  }

  /** Sends the frame that was begun, and `rest`, under the frame's checksum unless it has its own. False when it was dropped. */
  send(
    to: ReplicaId,
    lane: Lane,
    rest: readonly Uint8Array[] = [],
    hasChecksums: boolean = false,
  ): boolean {
    const main = this.#mainOf(to);
    const { transport } = this.#node.options;
    return main !== 0 && transport.send(main, lane, [this.#head.view(), ...rest], !hasChecksums);
  }
}
