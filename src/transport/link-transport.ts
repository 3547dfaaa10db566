/**
 * The `Transport` over links. It maintains one authenticated connection per peer.
 *
 * Both sides may dial, so two connections can appear together. Both sides apply the same rules:
 *
 * - A newer boot of a replica replaces the connection of an older one. An older boot is refused.
 * - On a server, a newer boot may run on a copy of the data directory, so it waits until the older
 *   one's connection has closed. If the older one answers a probe instead, the copy is told, and
 *   connects to no peer from then on. Browsers and Workers choose the valid instance themselves.
 * - A live connection stays, and a second one is refused as a duplicate. The first is pinged, to
 *   detect sooner if it is dead. If the peer dialled both, the second wins, because the peer
 *   considers the first dead.
 * - If both are in the handshake, the one dialled by the smaller replica id wins. The dialer
 *   decides, because it learns first that both sides are authenticated.
 */
import { flowRuntime, type LinkStatus } from '../flow/contract.ts';
import { PartialMessages } from '../flow/partial-messages.ts';
import type { Platform, TimerHandle } from '../platform/contract.ts';
import type { Dialer, Link, LinkEvents } from '../platform/links.ts';
import type { Logger } from '../platform/logger.ts';
import { assert, must } from '../util/assert.ts';
import type { ReplicaId } from '../wire/entry.ts';
import {
  type Hello,
  type Lane,
  type Peer,
  type Preloader,
  REPLACED,
  type Transport,
  type TransportHandler,
} from './contract.ts';
import { incompatibility } from './handshake.ts';
import type { TransportLimits } from './limits.ts';
import type { PeerSecrets } from './link-proofs.ts';
import { type MutableStats, type Origin, PeerLink, type PeerLinkOwner } from './peer-link.ts';
import { PendingLink, type PendingOwner } from './pending-link.ts';
import { type RedialOwner, RedialTarget } from './redial.ts';
import { COPY, type Refusal } from './refusal.ts';

export interface LinkTransportOptions {
  readonly dialer: Dialer;
  readonly platform: Platform;
  /** Shared by all nodes; null (an empty key) is for loopback only, which the runtime enforces. */
  readonly secret: string | null;
  /** Also accepted, during a rotation. */
  readonly alternateSecret?: string | null | undefined;
  readonly logger: Logger;
  readonly limits: TransportLimits;
  /**
   * Sends each frame immediately and as one message, so that the browser demo can show, drop and duplicate it. A large
   * frame then delays all later ones. Default: false.
   */
  readonly sendsWholeFrames?: boolean | undefined;
}

export interface RotatingTransport extends Transport {
  /** Replaces the secrets, and disconnects the peers that have proved neither of the new ones. */
  setSecrets(secret: string | null, alternate: string | null): void;
}

/**
 * A transport over links.
 *
 * @example
 * const transport = createLinkTransport({ dialer, platform, secret: 'a secret of 16+ characters', logger, limits: transportLimits(DEFAULT_LIMITS) });
 * transport.start(handler);
 * transport.setPeers([{ node: 2, url: 'http://10.0.0.2:4001' }]);
 */
export function createLinkTransport(options: LinkTransportOptions): RotatingTransport {
  return new LinkTransport(options);
}

/**
 * The runtimes' errors for a dial that starting the peer would not fix: an unknown host, a firewall or route of this
 * machine, a server that is not a node, and TLS on one side only. They are reported like refusals, but keep the short
 * backoff, since a host name may appear at any moment.
 */
const MISCONFIGURED = {
  codes: ['ENOTFOUND', 'EAI_', 'EACCES', 'EPERM', 'ENETUNREACH', 'EPROTO'],
  messages: /Invalid URL|Parse Error|server response: [234]|Expected 101|certificate/i,
};

function isMisconfigured(reason: string): boolean {
  const { codes, messages } = MISCONFIGURED;
  return codes.some((code) => reason.includes(code)) || messages.test(reason);
}

const FROM_COPY: Refusal = { duplicate: false, reason: 'the node is a copy of a running member' };

class LinkTransport implements RotatingTransport, PeerLinkOwner, PendingOwner, RedialOwner {
  readonly limits: TransportLimits;
  readonly platform: Platform;
  readonly partials: PartialMessages;
  readonly stats: MutableStats = {
    framesSent: 0,
    framesReceived: 0,
    bytesSent: 0,
    bytesReceived: 0,
    framesDropped: 0,
  };
  readonly sendsWholeFrames: boolean;
  secrets: PeerSecrets = [];
  cluster = 0;
  readonly #dialer: Dialer;
  readonly #logger: Logger;
  readonly #peers = new Map<ReplicaId, PeerLink>();
  readonly #pending = new Map<PendingLink, RedialTarget | null>();
  readonly #reported = new ReportedRefusals();
  #targets: RedialTarget[] = [];
  #handler: TransportHandler | null = null;
  #closed = false;
  #isCopy = false;
  #beat: TimerHandle | null = null;
  #connections = 0;

  constructor(options: LinkTransportOptions) {
    this.limits = options.limits;
    this.platform = options.platform;
    this.setSecrets(options.secret, options.alternateSecret ?? null);
    this.partials = new PartialMessages(flowRuntime(this.platform), this.limits.frameBytes);
    this.sendsWholeFrames = options.sendsWholeFrames ?? false;
    this.#dialer = options.dialer;
    this.#logger = options.logger;
  }

  start(handler: TransportHandler): void {
    assert(this.#handler === null && !this.#closed, 'a transport is started once');
    this.#handler = handler;
    this.hello();
    this.#scheduleBeat();
  }

  setPeers(peers: readonly { readonly node: number; readonly url: string }[]): void {
    if (this.#closed || this.#isCopy) return;
    const self = this.hello();
    const before = this.#targets;
    const wanted = peers.filter((peer) => peer.node !== self.node || peer.node === 0);
    this.#targets = wanted.map(
      ({ node, url }) =>
        before.find((target) => target.node === node && target.url === url) ??
        new RedialTarget(this, node, url),
    );
    for (const target of before) if (!this.#targets.includes(target)) this.#drop(target);
    for (const target of this.#targets) if (!before.includes(target)) target.dial();
  }

  setSecrets(secret: string | null, alternate: string | null): void {
    this.secrets = alternate === null ? [secret] : [secret, alternate];
    for (const link of [...this.#peers.values()]) {
      link.requireSecret();
      link.sendProofs();
    }
  }

  accept(link: Link, remote: string): LinkEvents {
    const pending = new PendingLink(this, 'acceptor', remote, 0);
    pending.attach(link);
    if (this.#closed || this.#handler === null) {
      pending.cancel('not serving');
    } else {
      this.#evictUnauthenticated();
      this.#pending.set(pending, null);
    }
    return pending;
  }

  send(to: ReplicaId, lane: Lane, parts: readonly Uint8Array[], all?: boolean): boolean {
    const sent = this.#peers.get(to)?.send(lane, parts, all) ?? false;
    if (!sent) this.stats.framesDropped++;
    return sent;
  }

  buffered(to: ReplicaId, lane: Lane): number {
    return this.#peers.get(to)?.buffered(lane) ?? 0;
  }

  link(to: ReplicaId): LinkStatus | null {
    return this.#peers.get(to)?.status ?? null;
  }

  preloader(to: ReplicaId): Preloader | null {
    return this.#peers.get(to)?.preloads ?? null;
  }

  peers(): readonly Peer[] {
    return Array.from(this.#peers.values(), (link) => link.peer);
  }

  refreshHello(): void {
    if (this.#closed) return;
    const self = this.hello();
    for (const link of [...this.#peers.values()]) {
      const reason = incompatibility(self, link.peer.hello);
      if (reason === null) link.sendHello(self);
      else link.refuse({ duplicate: false, reason });
    }
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    // A pending timer would keep the process alive.
    if (this.#beat !== null) this.platform.timers.cancel(this.#beat);
    for (const target of this.#targets) target.stop();
    for (const pending of this.#pending.keys()) pending.cancel('the node is leaving');
    for (const link of this.#peers.values()) link.close('the node is leaving', true);
    this.#targets = [];
    this.#pending.clear();
    this.#peers.clear();
    this.partials.clear();
  }

  // RedialOwner.

  connected(node: number): boolean {
    for (const link of this.#peers.values()) if (link.peer.hello.node === node) return true;
    return false;
  }

  dial(target: RedialTarget): void {
    const pending = new PendingLink(this, 'dialer', target.url, target.node);
    this.#pending.set(pending, target);
    pending.attach(this.#dialer.dial(target.url, pending));
  }

  // PendingOwner.

  hello(): Hello {
    const self = must(this.#handler, 'a transport is started before it is used').hello();
    this.cluster = self.cluster;
    const { messageBytes } = this.limits;
    return messageBytes > 0 ? { ...self, messageBytes } : self;
  }

  judge(pending: PendingLink, hello: Hello): Refusal | null {
    if (this.#isCopy) return FROM_COPY;
    const old = this.#peers.get(hello.replica);
    if (old !== undefined && hello.server && hello.boot > old.peer.hello.boot) {
      if (old.runsBeside(hello)) return { duplicate: false, reason: COPY };
      return { duplicate: true, reason: 'an older process of this replica is connected' };
    }
    if (old !== undefined && hello.boot < old.peer.hello.boot) {
      return { duplicate: false, reason: 'a newer process of this replica is connected' };
    }
    if (this.#isDuplicate(pending, hello)) {
      return { duplicate: true, reason: 'another connection to this peer takes precedence' };
    }
    const reason = must(this.#handler).admit(hello);
    return reason === null ? null : { duplicate: false, reason };
  }

  connect(pending: PendingLink, link: Link, origin: Origin, self: Hello, hello: Hello): PeerLink {
    this.#pending.get(pending)?.settled();
    this.#pending.delete(pending);
    const peer = new PeerLink(this, link, origin, self, hello, ++this.#connections);
    const old = this.#peers.get(hello.replica);
    this.#peers.set(hello.replica, peer);
    for (const target of this.#targets) if (target.node === hello.node) target.up();
    this.#reported.forget();
    const handler = must(this.#handler);
    if (old !== undefined) {
      old.close(REPLACED, false);
      handler.down(old.peer, REPLACED, false);
    }
    this.#logger.debug('peer connected', { peer: hello.node, by: origin.side, at: origin.label });
    if (this.secrets.length > 1) peer.sendProofs();
    // This node may have bootstrapped or joined a cluster, or adopted an engine, during the handshake.
    const now = this.hello();
    const hasJoined = now.cluster !== self.cluster || now.pristine !== self.pristine;
    if (hasJoined || now.engine !== self.engine) peer.sendHello(now);
    if (!this.#closed) handler.up(peer.peer);
    return peer;
  }

  failed(pending: PendingLink, refusal: Refusal | null, reason: string): void {
    const target = this.#pending.get(pending);
    this.#pending.delete(pending);
    if (this.#closed) return;
    this.#logger.debug('no connection', { side: pending.side, at: pending.label, reason });
    const refused = refusal !== null && !refusal.duplicate;
    target?.failed(refused);
    if (refused) this.#report(pending.label, reason);
    else if (target && isMisconfigured(reason))
      this.#report(target.url, `cannot connect to ${target.url}: ${reason}`);
  }

  // PeerLinkOwner.

  frame(link: PeerLink, lane: Lane, bytes: Uint8Array): void {
    must(this.#handler).frame(link.peer, lane, bytes);
  }

  renewed(link: PeerLink, hello: Hello): Refusal | null {
    const handler = must(this.#handler);
    const reason = incompatibility(this.hello(), hello) ?? handler.admit(hello);
    if (reason !== null) return { duplicate: false, reason };
    link.peer.hello = hello;
    handler.changed?.(link.peer);
    return null;
  }

  ended(link: PeerLink, reason: string, clean: boolean): void {
    const { replica, node } = link.peer.hello;
    if (this.#peers.get(replica) !== link) return;
    this.#peers.delete(replica);
    this.#logger.debug('peer disconnected', { peer: node, reason, clean });
    must(this.#handler).down(link.peer, reason, clean);
    for (const target of this.#targets) {
      if (target.node === node || target.url === link.origin.label) target.down(clean);
    }
  }

  refused(link: PeerLink, refusal: Refusal): void {
    if (!refusal.duplicate) this.#report(link.origin.label, refusal.reason);
    if (refusal.reason !== COPY) return;
    // Otherwise this process would take over when the original or a peer restarts.
    this.setPeers([]);
    this.#isCopy = true;
    for (const other of [...this.#peers.values()]) if (other !== link) other.refuse(FROM_COPY);
  }

  #scheduleBeat(): void {
    this.#beat = this.platform.timers.after(this.limits.heartbeatMs, () => {
      this.#scheduleBeat();
      for (const link of [...this.#peers.values()]) link.beat();
    });
  }

  #isDuplicate(pending: PendingLink, hello: Hello): boolean {
    const old = this.#peers.get(hello.replica);
    if (old !== undefined && hello.boot === old.peer.hello.boot && !old.suspect) {
      const redialled = pending.side === 'acceptor' && old.origin.side === 'acceptor';
      if (!redialled) old.ping();
      return !redialled;
    }
    if (pending.side === 'acceptor' || hello.replica > this.hello().replica) return false;
    for (const other of this.#pending.keys()) if (isRival(other, hello)) return true;
    return false;
  }

  /**
   * Closes the oldest unauthenticated link when there are too many. Closing the newest would let
   * idle connections lock out real peers.
   */
  #evictUnauthenticated(): void {
    const unauthenticated = [...this.#pending.keys()].filter(
      ({ side, accepted }) => side === 'acceptor' && accepted === null,
    );
    if (unauthenticated.length < this.limits.unauthenticatedLinks) return;
    const oldest = unauthenticated[0]!;
    this.#pending.delete(oldest);
    oldest.cancel('too many unauthenticated connections');
  }

  #drop(target: RedialTarget): void {
    target.stop();
    for (const [pending, its] of this.#pending) {
      if (its !== target) continue;
      this.#pending.delete(pending);
      pending.cancel('the connection is no longer needed');
    }
  }

  #report(url: string, reason: string): void {
    if (this.#reported.isNew(url, reason)) must(this.#handler).refused(url, reason);
  }
}

/** Whether a pending link was accepted for the same boot of the same replica. */
function isRival(pending: PendingLink, hello: Hello): boolean {
  const accepted = pending.accepted;
  return accepted !== null && accepted.replica === hello.replica && accepted.boot === hello.boot;
}

/** When this many refusals are remembered, the set is cleared. */
const MAX_REPORTED_REFUSALS = 64;

/**
 * Deduplicates refusals since the last connection, so that a peer that keeps retrying does not
 * flood the log.
 */
class ReportedRefusals {
  readonly #reported = new Set<string>();

  /**
   * Whether this refusal is not yet reported. The remote port is ignored, because it changes with
   * each attempt.
   */
  isNew(url: string, reason: string): boolean {
    const key = `${url.includes('/') ? url : url.replace(/:\d+$/, '')} ${reason}`;
    if (this.#reported.has(key)) return false;
    if (this.#reported.size >= MAX_REPORTED_REFUSALS) this.#reported.clear();
    this.#reported.add(key);
    return true;
  }

  forget(): void {
    this.#reported.clear();
  }
}
