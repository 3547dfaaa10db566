/**
 * Interface of the transport between nodes: unreliable frames to authenticated peers, on
 * prioritised lanes. Frames may be lost, delayed or duplicated.
 */
import type { LinkStatus } from '../flow/contract.ts';
import type { Link, LinkEvents } from '../platform/links.ts';
import type { ReplicaId } from '../wire/entry.ts';
import type { LevelRange } from '../wire/feature-level.ts';

/**
 * Control frames (votes, heartbeats, acknowledgements) are never queued after bulk frames (rule
 * R11).
 */
export const Lane = {
  control: 0,
  bulk: 1,
  snapshot: 2,
  /** Bulk frames that must not delay the main log. They arrive on the bulk lane, and count towards its `buffered`. */
  volatile: 3,
  /** The same for the outcomes of forwarded requests, which can be large. */
  results: 4,
} as const;
export type Lane = (typeof Lane)[keyof typeof Lane];

/** A node's description of itself, exchanged in the handshake. */
export interface Hello {
  /** Cluster id; 0 while the node belongs to none. */
  readonly cluster: number;
  readonly replica: ReplicaId;
  /** The node id. */
  readonly node: number;
  /** Advertised URL, '' when it cannot be dialled. */
  readonly url: string;
  /** Boot counter of the storage. */
  readonly boot: number;
  /** Random marks of its latest boots, newest first (see `Identity.lineage`). */
  readonly lineage?: readonly number[] | undefined;
  /** True while the replica recovers from an OS crash in a relaxed sync mode. */
  readonly recovering: boolean;
  readonly sync: 'durable' | 'interval' | 'os';
  /** min(acknowledged, commit) that it holds. */
  readonly index: number;
  /** True when its storage holds no membership entry. */
  readonly pristine: boolean;
  /** The engine with which its cluster's log starts, as name/version/hash. */
  readonly engine: string;
  /** The engines that it has, starting with its option `engine`. Absent: only `engine`. */
  readonly engines?: readonly string[] | undefined;
  /** The range of supported protocol versions. */
  readonly protocol: readonly [number, number];
  /** The node ids in its configuration. */
  readonly nodes: readonly number[];
  readonly role: 'voter' | 'learner';
  /**
   * Memory available to the SQL engine for one transaction. Absent: as much as the settings
   * require.
   */
  readonly engineBytes?: number | undefined;
  /** The CPU time after which its platform resets it. Absent: unlimited. */
  readonly cpuMs?: number | undefined;
  /** Whether it can evict pages to disk. Otherwise the database must fit in its memory. */
  readonly large?: boolean | undefined;
  /** Whether it runs on Node.js, Deno or Bun. */
  readonly server?: boolean | undefined;
  /** A notice for operators, for example that corrupt data was moved aside. */
  readonly note?: string | undefined;
  /**
   * For a learner that hibernates when its connections close: the minimum interval between
   * wake-ups.
   */
  readonly wakeMs?: number | undefined;
  /** The largest message that its runtime accepts. Absent: any frame size. */
  readonly messageBytes?: number | undefined;
  /** Free disk space beyond its limit `minFreeBytes`; negative if the disk is full. Absent: unknown. */
  readonly spareBytes?: number | undefined;
  /** The range of supported feature levels. */
  readonly levels: LevelRange;
  /** Its option `leaderPriority`. Absent: 0. */
  readonly leaderPriority?: number | undefined;
  /** The duration of its disk syncs; 0 if they are fast. */
  readonly diskMs?: number | undefined;
}

export interface Peer {
  readonly hello: Hello;
  /** Increases with each new connection. */
  readonly connection: number;
}

/** Close reason: a newer connection to the same peer took over. */
export const REPLACED = 'replaced by a newer connection';

/**
 * Close reason: the peer was silent for several heartbeats. It may be dead, unreachable or
 * overloaded.
 */
export const SILENT = 'silent for too long';

/** Close reason of a stopping server. */
export const NODE_STOPPING = 'the node stops';

/** The node's callbacks. The transport never calls them from within `send`. */
export interface TransportHandler {
  hello(): Hello;
  /** Returns a reason to refuse an authenticated peer, or null. The reason is sent to the peer. */
  admit(peer: Hello): string | null;
  /** A peer is authenticated and admitted on both sides. */
  up(peer: Peer): void;
  /**
   * A connected peer sent an updated hello, for example after it bootstrapped or joined, and was
   * admitted again. A peer that is not admitted again is disconnected.
   */
  changed?(peer: Peer): void;
  /**
   * The connection closed. `clean` means that the peer sent a goodbye. After `REPLACED`, the next
   * event is `up` for the new connection. `SILENT` means that this side timed out.
   */
  down(peer: Peer, reason: string, clean: boolean): void;
  /**
   * Delivers a frame's joined parts. The buffer is never reused, so views of it may be retained.
   */
  frame(peer: Peer, lane: Lane, bytes: Uint8Array): void;
  /**
   * Either side refused the connection; for the log and `doctor`. Both sides get the same reason.
   * `url` is the dialled URL or the remote address. Repeated refusals are reported once.
   */
  refused(url: string, reason: string): void;
}

export interface TransportStats {
  readonly framesSent: number;
  readonly framesReceived: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  readonly framesDropped: number;
}

/** Sends bytes to one peer before the bulk frame that will contain them. They need a checksum of their own. */
export interface Preloader {
  /** Whether the bulk lane can take `bytes` more without delaying later frames for long. */
  fits(bytes: number): boolean;
  /**
   * Replaces the previous preload, unless a queued frame needs that. `bytes` must not change afterwards. `progressed` is
   * called when they have been sent, and again when their frame has.
   */
  start(bytes: Uint8Array, progressed: () => void): void;
  hasSent(bytes: Uint8Array): boolean;
  /** Frees a preload whose frame will not be sent. */
  discard(): void;
}

/** Connections to the peers of one node. */
export interface Transport {
  start(handler: TransportHandler): void;
  /**
   * Sets the peers to stay connected to. The node itself is skipped, and node 0 matches any node.
   * Other peers may still dial in, and connections to unlisted peers stay open.
   */
  setPeers(peers: readonly { readonly node: number; readonly url: string }[]): void;
  /** Takes a link that a server accepted on the Raft endpoint, and returns its event handler. */
  accept(link: Link, remote: string): LinkEvents;
  /**
   * Sends one frame, joined from `parts`. Returns false if it was dropped, because there is no
   * connection or the lane is full. The frame's checksum covers the first part, or all parts with
   * `all`. Uncovered parts (entries, snapshot chunks) must have their own checksums. Parts under 64
   * KiB may be reused after the call.
   */
  send(to: ReplicaId, lane: Lane, parts: readonly Uint8Array[], all?: boolean): boolean;
  /** Bytes waiting for a peer on a lane. */
  buffered(to: ReplicaId, lane: Lane): number;
  /** Null without a connection. */
  link(to: ReplicaId): LinkStatus | null;
  /** Null without a connection. */
  preloader?(to: ReplicaId): Preloader | null;
  peers(): readonly Peer[];
  /**
   * Sends the current `handler.hello()` to all peers. Peers of a different cluster are disconnected
   * before this returns.
   */
  refreshHello(): void;
  readonly stats: TransportStats;
  /** Sends a goodbye to all peers and closes. The handler gets no further calls. */
  close(): void;
}
