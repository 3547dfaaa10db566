/**
 * An authenticated connection to a peer: sends and validates frames, and detects silence with
 * pings.
 */
import { flowRuntime, type LinkStatus } from '../flow/contract.ts';
import { Flow } from '../flow/flow.ts';
import type { PartialMessages } from '../flow/partial-messages.ts';
import type { Platform } from '../platform/contract.ts';
import type { Link } from '../platform/links.ts';
import { assert } from '../util/assert.ts';
import { asQuorliteError, QuorliteError } from '../util/error.ts';
import { type Hello, Lane, SILENT, type TransportStats } from './contract.ts';
import {
  clustersAgree,
  FRAME_HEADER_BYTES,
  FrameKind,
  frameCluster,
  frameDefect,
  frameFrom,
  frameKind,
  framePayload,
  frameTemplate,
  frameTo,
  frameVersion,
  joinFrame,
} from './frames.ts';
import type { Side } from './handshake.ts';
import { decodeHello, encodeHello } from './hello.ts';
import type { TransportLimits } from './limits.ts';
import { type LinkProofs, type PeerSecrets, PROOFS_VERSION } from './link-proofs.ts';
import { Preloads } from './preloads.ts';
import { decodeRefusal, encodeRefusal, type Refusal, SECRETS_DIFFER } from './refusal.ts';

const NOTHING: readonly Uint8Array[] = [];
/** Heartbeats between two measurements of the round trip. */
const BEATS_PER_PROBE = 4;
const PROBE_BYTES = 64;
/** A caller may reuse the buffer of a smaller part. */
const RETAINED_BYTES = 64 * 1024;

/** Counters since the transport started. They exclude the transport's own frames. */
export type MutableStats = { -readonly [K in keyof TransportStats]: number };

/** The transport's callbacks. */
export interface PeerLinkOwner {
  readonly limits: TransportLimits;
  readonly platform: Platform;
  readonly partials: PartialMessages;
  readonly stats: MutableStats;
  readonly sendsWholeFrames: boolean;
  readonly secrets: PeerSecrets;
  /** Cluster id of this node, 0 while it belongs to none. */
  readonly cluster: number;
  frame(link: PeerLink, lane: Lane, bytes: Uint8Array): void;
  /** The peer sent an updated hello. Returns null to admit it again. */
  renewed(link: PeerLink, hello: Hello): Refusal | null;
  ended(link: PeerLink, reason: string, clean: boolean): void;
  /** Either side refused the connection. `ended` follows. */
  refused(link: PeerLink, refusal: Refusal): void;
}

export interface Origin {
  /** This node's side. */
  readonly side: Side;
  /** The URL that was dialled, or the remote address. */
  readonly label: string;
  /** The negotiated protocol version. */
  readonly version: number;
  /** The shortest round trip of the handshake. */
  readonly rttMs: number;
  readonly proofs: LinkProofs;
}

/** The `Peer` that handlers see. Its hello is replaced on each update. */
export interface ConnectedPeer {
  hello: Hello;
  readonly connection: number;
}

export class PeerLink {
  readonly peer: ConnectedPeer;
  readonly origin: Origin;
  readonly preloads: Preloads;
  readonly #owner: PeerLinkOwner;
  readonly #link: Link;
  readonly #flow: Flow;
  readonly #self: Hello;
  #template: Uint8Array;
  #open = true;
  /** Whether anything arrived since the last heartbeat. */
  #heard = true;
  #missed = 0;
  #beats = 0;
  /** The last probe that the peer has echoed. */
  #echoed = '';

  constructor(
    owner: PeerLinkOwner,
    link: Link,
    origin: Origin,
    self: Hello,
    hello: Hello,
    connection: number,
  ) {
    this.#owner = owner;
    this.#link = link;
    this.#self = self;
    this.origin = origin;
    this.peer = { hello, connection };
    this.#template = this.#newTemplate(self.cluster);
    this.#flow = this.#startFlow();
    this.preloads = new Preloads(this.#flow.sender, () => this.#template, owner.stats);
    if (hello.messageBytes) this.#flow.sender.window.messageBytes = hello.messageBytes;
  }

  #startFlow(): Flow {
    const { platform, limits, partials } = this.#owner;
    return new Flow({
      link: this.#link,
      runtime: flowRuntime(platform),
      rttMs: this.origin.rttMs,
      maxBytes: limits.frameBytes,
      partials,
      owner: String(this.peer.hello.replica),
      events: {
        message: (bytes) => this.#receiveFrame(bytes),
        failed: ({ message }) => this.refuse({ duplicate: false, reason: message }),
      },
    });
  }

  get status(): LinkStatus {
    return this.#flow.status;
  }

  /** Silent heartbeats, without those that a ping and one retransmission take on this link. */
  get #overdue(): number {
    return this.#missed - Math.floor((2 * this.status.rttMs) / this.#owner.limits.heartbeatMs);
  }

  /** True after two silent heartbeats: the peer is probably dead, but not yet disconnected. */
  get suspect(): boolean {
    return this.#overdue >= 2;
  }

  /** Bytes waiting on a lane, in the queue and in the link. */
  buffered(lane: Lane): number {
    const { sender } = this.#flow;
    const beside =
      lane === Lane.bulk ? sender.queuedOn(Lane.volatile) + sender.queuedOn(Lane.results) : 0;
    return sender.queuedOn(lane) + beside + this.#link.bufferedBytes;
  }

  /** Sends a frame; false when its lane is full. `all`: see `Transport.send`. */
  send(lane: Lane, parts: readonly Uint8Array[], all: boolean = false): boolean {
    let bytes = FRAME_HEADER_BYTES;
    for (let i = 0; i < parts.length; i++) bytes += parts[i]!.length;
    assert(
      bytes <= this.#owner.limits.frameBytes,
      () => `a frame of ${bytes} bytes exceeds the limit of ${this.#owner.limits.frameBytes}`,
    );
    if (!this.#open || !this.#admits(lane, bytes)) return false;
    if (this.#owner.sendsWholeFrames)
      this.#link.send(joinFrame(this.#template, kindOf(lane), parts, all));
    else this.#sendInFlow(lane, parts, all);
    const { stats } = this.#owner;
    stats.framesSent++;
    stats.bytesSent += bytes;
    return true;
  }

  /** An empty lane admits a frame of any size. */
  #admits(lane: Lane, bytes: number): boolean {
    if (lane === FrameKind.control) return true;
    const queued = this.#flow.sender.queuedOn(lane);
    const { bulkQueueBytes, snapshotQueueBytes } = this.#owner.limits;
    return (
      queued === 0 ||
      queued + bytes <= (lane === Lane.snapshot ? snapshotQueueBytes : bulkQueueBytes)
    );
  }

  /** A large last part, such as an entry, is shared by the queues of all peers. */
  #sendInFlow(lane: Lane, parts: readonly Uint8Array[], all: boolean): void {
    const { sender } = this.#flow;
    if (!all && lane === FrameKind.bulk && this.preloads.trySplice(parts)) return;
    if (!all && parts.length > 1 && parts.at(-1)!.length >= RETAINED_BYTES) {
      sender.send(lane, [
        joinFrame(this.#template, kindOf(lane), parts.slice(0, -1)),
        parts.at(-1)!,
      ]);
      return;
    }
    const frame = joinFrame(this.#template, kindOf(lane), parts, all);
    if (lane === FrameKind.control || !sender.trySend(frame)) sender.send(lane, [frame]);
  }

  sendHello(self: Hello): void {
    this.#template = this.#newTemplate(self.cluster);
    this.#sendOwn(FrameKind.hello, [encodeHello(self)]);
  }

  /** Proves all current secrets, so that the peer keeps this link when it withdraws the one of the handshake. */
  sendProofs(): void {
    const { version, proofs } = this.origin;
    if (version >= PROOFS_VERSION) this.#sendOwn(FrameKind.proofs, proofs.own(this.#owner.secrets));
  }

  /** Closes the link unless the peer has proved an accepted secret. */
  requireSecret(): void {
    if (this.origin.proofs.proved(this.#owner.secrets).length > 0) return;
    this.refuse({ duplicate: false, reason: SECRETS_DIFFER });
  }

  ping(): void {
    this.#sendOwn(FrameKind.ping, NOTHING);
  }

  /** Probes the peer. Returns whether it has answered an earlier probe about `rival`, and so ran at the same time. */
  runsBeside(rival: Hello): boolean {
    const probe = new TextEncoder().encode(`${rival.boot} ${rival.lineage?.[0]}`);
    this.#sendOwn(FrameKind.ping, [probe]);
    return this.#echoed === probe.join();
  }

  /**
   * Called once per heartbeat. It counts heartbeats instead of time, so a process pause counts
   * once, and pending messages are read before the next one (rule T1).
   */
  beat(): void {
    if (++this.#beats % BEATS_PER_PROBE === 0) this.#flow.sender.mark(false);
    if (this.#heard) {
      this.#heard = false;
      this.#missed = 0;
      return;
    }
    this.#missed++;
    if (this.#overdue > this.#owner.limits.missedHeartbeats) {
      this.#end(SILENT, false);
    } else {
      this.ping();
    }
  }

  receive(bytes: Uint8Array): void {
    this.#heard = true;
    this.#flow.receive(bytes);
  }

  #receiveFrame(bytes: Uint8Array): void {
    if (!this.#open) return;
    const defect = this.#defect(bytes);
    if (defect !== null) {
      this.refuse({ duplicate: false, reason: defect });
      return;
    }
    const kind = frameKind(bytes);
    if (kind <= FrameKind.snapshot) {
      const { stats } = this.#owner;
      stats.framesReceived++;
      stats.bytesReceived += bytes.length;
      this.#owner.frame(this, kind as Lane, framePayload(bytes));
    } else {
      this.#receiveOwn(kind, framePayload(bytes));
    }
  }

  /** The underlying link closed. */
  lost(reason: string): void {
    if (!this.#open) return;
    this.#open = false;
    this.#flow.close();
    this.#owner.ended(this, reason, false);
  }

  /** Sends the reason, closes the link, and notifies the owner. */
  refuse(refusal: Refusal): void {
    if (!this.#open) return;
    this.#sendOwn(FrameKind.refuse, [encodeRefusal(refusal)]);
    this.#owner.refused(this, refusal);
    this.#end(refusal.reason, false);
  }

  /** Closes without notifying the owner. `goodbye` signals a clean shutdown to the peer. */
  close(reason: string, goodbye: boolean): void {
    if (!this.#open) return;
    if (goodbye) this.#sendOwn(FrameKind.goodbye, NOTHING);
    this.#open = false;
    this.#flow.close();
    this.#link.close(reason);
  }

  #newTemplate(cluster: number): Uint8Array {
    return frameTemplate(this.origin.version, cluster, this.#self.replica, this.peer.hello.replica);
  }

  #defect(bytes: Uint8Array): string | null {
    if (bytes.length > this.#owner.limits.frameBytes) {
      return `a frame of ${bytes.length} bytes exceeds the limit of ${this.#owner.limits.frameBytes}`;
    }
    const defect = frameDefect(bytes);
    if (defect !== null) return defect;
    const version = frameVersion(bytes);
    if (version !== this.origin.version && frameKind(bytes) !== FrameKind.refuse) {
      return `protocol version mismatch: the frame has ${version}, but ${this.origin.version} was negotiated`;
    }
    if (frameFrom(bytes) !== this.peer.hello.replica || frameTo(bytes) !== this.#self.replica) {
      return 'the frame has the wrong sender or recipient';
    }
    if (!clustersAgree(frameCluster(bytes), this.#owner.cluster)) {
      return 'the frame belongs to another cluster';
    }
    return null;
  }

  #receiveOwn(kind: number, payload: Uint8Array): void {
    switch (kind) {
      case FrameKind.ping:
        this.#sendOwn(FrameKind.pong, [payload]);
        break;
      case FrameKind.pong:
        if (payload.length > 0) this.#echoed = payload.subarray(0, PROBE_BYTES).join();
        break;
      case FrameKind.goodbye:
        this.#end('the peer is leaving', true);
        break;
      case FrameKind.preload:
        this.preloads.receive(payload);
        break;
      case FrameKind.splice:
        this.#splice(payload);
        break;
      case FrameKind.refuse:
        this.#refused(decodeRefusal(payload));
        break;
      case FrameKind.hello:
        this.#renew(payload);
        break;
      case FrameKind.proofs:
        this.origin.proofs.receive(payload);
        this.requireSecret();
        break;
      default:
        this.refuse({ duplicate: false, reason: `unknown frame kind ${kind}` });
    }
  }

  #splice(payload: Uint8Array): void {
    let frame: Uint8Array | null;
    try {
      frame = this.preloads.complete(payload);
    } catch (error) {
      this.refuse({ duplicate: false, reason: asQuorliteError(error).message });
      return;
    }
    if (frame !== null) this.#receiveFrame(frame);
  }

  #refused(refusal: Refusal): void {
    this.#owner.refused(this, refusal);
    this.#end(refusal.reason, false);
  }

  #renew(payload: Uint8Array): void {
    const refusal = this.#judgeRenewed(payload);
    if (refusal !== null) this.refuse(refusal);
  }

  #judgeRenewed(payload: Uint8Array): Refusal | null {
    let hello: Hello;
    try {
      hello = decodeHello(payload);
    } catch (error) {
      if (!(error instanceof QuorliteError)) throw error;
      return { duplicate: false, reason: error.message };
    }
    if (hello.replica !== this.peer.hello.replica || hello.boot !== this.peer.hello.boot) {
      return {
        duplicate: false,
        reason: 'the updated hello is from a different replica or process',
      };
    }
    return this.#owner.renewed(this, hello);
  }

  #sendOwn(kind: FrameKind, parts: readonly Uint8Array[]): void {
    if (this.#open) this.#link.send(joinFrame(this.#template, kind, parts));
  }

  #end(reason: string, clean: boolean): void {
    if (!this.#open) return;
    this.#open = false;
    this.#flow.close();
    this.#link.close(reason);
    this.#owner.ended(this, reason, clean);
  }
}

function kindOf(lane: Lane): Lane & FrameKind {
  return lane === Lane.volatile || lane === Lane.results ? Lane.bulk : lane;
}
