/**
 * Runs the handshake on one link, within limits on time and bytes, and turns it into a `PeerLink`.
 */
import type { Platform, TimerHandle } from '../platform/contract.ts';
import type { Link, LinkEvents, LinkProblem } from '../platform/links.ts';
import { must } from '../util/assert.ts';
import { QuorliteError } from '../util/error.ts';
import type { Hello } from './contract.ts';
import {
  FrameKind,
  frameDefect,
  frameKind,
  framePayload,
  frameTemplate,
  frameVersion,
  HANDSHAKE_VERSION,
  joinFrame,
} from './frames.ts';
import {
  commonProtocol,
  decodeIntroduction,
  encodeIntroduction,
  type Introduction,
  incompatibility,
  NONCE_BYTES,
  type Side,
} from './handshake.ts';
import { decodeHello, encodeHello } from './hello.ts';
import type { TransportLimits } from './limits.ts';
import { LinkProofs, type PeerSecrets } from './link-proofs.ts';
import type { Origin, PeerLink } from './peer-link.ts';
import { COPY, decodeRefusal, encodeRefusal, type Refusal, SECRETS_DIFFER } from './refusal.ts';

/** The transport's callbacks. */
export interface PendingOwner {
  readonly limits: TransportLimits;
  readonly platform: Platform;
  readonly secrets: PeerSecrets;
  hello(): Hello;
  /** Decides whether to admit an authenticated peer. */
  judge(pending: PendingLink, hello: Hello): Refusal | null;
  /** Creates the peer link, which receives all further messages. */
  connect(pending: PendingLink, link: Link, origin: Origin, self: Hello, hello: Hello): PeerLink;
  /** The handshake failed. `refusal` is null unless one side refused. */
  failed(pending: PendingLink, refusal: Refusal | null, reason: string): void;
}

/** The next expected message. */
type Stage = 'opening' | 'start' | 'challenge' | 'proof' | 'accept' | 'ready' | 'done';

const NOTHING: readonly Uint8Array[] = [];

/** One side of a handshake. Call `attach` right after creating it. */
export class PendingLink implements LinkEvents {
  readonly side: Side;
  readonly label: string;
  /** The expected node id; 0 accepts any. */
  readonly expected: number;
  readonly #owner: PendingOwner;
  #timer: TimerHandle;
  #sentAt = -Infinity;
  #rttMs = Infinity;
  readonly #nonce: Uint8Array;
  #link: Link | null = null;
  #stage: Stage;
  #received = 0;
  #self: Hello | null = null;
  #own: Introduction | null = null;
  #other: Introduction | null = null;
  #hello: Hello | null = null;
  #proofs: LinkProofs | null = null;
  #peer: PeerLink | null = null;

  constructor(owner: PendingOwner, side: Side, label: string, expected: number) {
    this.#owner = owner;
    this.side = side;
    this.label = label;
    this.expected = expected;
    this.#stage = side === 'dialer' ? 'opening' : 'start';
    this.#nonce = new Uint8Array(NONCE_BYTES);
    owner.platform.entropy.fill(this.#nonce);
    this.#timer = owner.platform.timers.after(owner.limits.handshakeMs, () => this.#timeOut());
  }

  attach(link: Link): void {
    this.#link = link;
    link.limitIncoming?.(this.#owner.limits.unauthenticatedBytes);
  }

  /** The hello of an admitted peer whose `ready` is outstanding; otherwise null. */
  get accepted(): Hello | null {
    return this.#stage === 'ready' ? this.#hello : null;
  }

  opened(): void {
    if (this.#stage !== 'opening') return;
    this.#introduce(FrameKind.start);
    this.#stage = 'challenge';
  }

  message(bytes: Uint8Array): void {
    if (this.#peer !== null) this.#peer.receive(bytes);
    else if (this.#stage !== 'done') this.#handshake(bytes);
  }

  closed(reason: string): void {
    if (this.#peer !== null) this.#peer.lost(reason);
    else if (this.#finish()) this.#owner.failed(this, null, reason);
  }

  refused({ detail, hint }: LinkProblem): void {
    this.refuse(hint ? `${detail}: ${hint}` : detail);
  }

  /** Aborts the handshake and sends the reason to the other side. */
  refuse(reason: string, duplicate: boolean = false): void {
    if (!this.#finish()) return;
    const refusal = { duplicate, reason };
    const link = must(this.#link);
    this.#send(FrameKind.refuse, [encodeRefusal(refusal)]);
    link.close(reason);
    this.#owner.failed(this, refusal, reason);
  }

  /** Aborts the handshake without notifying the owner. */
  cancel(reason: string): void {
    if (this.#finish()) must(this.#link).close(reason);
  }

  #handshake(bytes: Uint8Array): void {
    this.#received += bytes.length;
    this.#rttMs = Math.min(this.#rttMs, this.#owner.platform.clock.monotonicMs() - this.#sentAt);
    const defect =
      this.#received > this.#owner.limits.unauthenticatedBytes
        ? 'the handshake message is too large'
        : frameDefect(bytes);
    if (defect !== null) this.refuse(defect);
    else if (frameKind(bytes) === FrameKind.refuse) this.#refused(framePayload(bytes));
    else if (frameVersion(bytes) !== HANDSHAKE_VERSION) {
      this.refuse(`unsupported handshake version: ${frameVersion(bytes)}`);
    } else {
      this.#step(frameKind(bytes), framePayload(bytes));
    }
  }

  #step(kind: number, payload: Uint8Array): void {
    try {
      if (kind === FrameKind.start && this.#stage === 'start') this.#onStart(payload);
      else if (kind === FrameKind.challenge && this.#stage === 'challenge')
        this.#onChallenge(payload);
      else if (kind === FrameKind.proof && this.#stage === 'proof') this.#onProof(payload);
      else if (kind === FrameKind.accept && this.#stage === 'accept') this.#onAccept(payload);
      else if (kind === FrameKind.ready && this.#stage === 'ready') this.#connect();
      else this.refuse('unexpected handshake message');
    } catch (error) {
      // Refuse malformed input. Once connected, errors come from the handler and must propagate.
      if (!(error instanceof QuorliteError) || this.#stage === 'done') throw error;
      this.refuse(error.message);
    }
  }

  #onStart(payload: Uint8Array): void {
    if (!this.#readIntroduction(payload)) return;
    this.#introduce(FrameKind.challenge);
    this.#proofs = this.#createProofs();
    this.#stage = 'proof';
  }

  #onChallenge(payload: Uint8Array): void {
    if (!this.#readIntroduction(payload)) return;
    this.#proofs = this.#createProofs();
    this.#send(FrameKind.proof, this.#proofs.own(this.#owner.secrets.slice(0, 1)));
    this.#stage = 'accept';
  }

  #onProof(payload: Uint8Array): void {
    if (!this.#admit('dialer', payload)) return;
    this.#accept();
    this.#stage = 'ready';
  }

  #onAccept(payload: Uint8Array): void {
    if (!this.#admit('acceptor', payload)) return;
    this.#send(FrameKind.ready, NOTHING);
    this.#connect();
  }

  #introduce(kind: FrameKind): void {
    // The acceptor already took its hello when it checked the dialer's.
    this.#self ??= this.#owner.hello();
    this.#own = { nonce: this.#nonce, hello: encodeHello(this.#self) };
    this.#send(kind, [encodeIntroduction(this.#own)]);
  }

  #readIntroduction(payload: Uint8Array): boolean {
    this.#self ??= this.#owner.hello();
    this.#other = decodeIntroduction(payload);
    const hello = decodeHello(this.#other.hello);
    this.#hello = hello;
    const reason = incompatibility(this.#self, hello) ?? this.#misdirected(hello);
    if (reason !== null) this.refuse(reason);
    return reason === null;
  }

  #misdirected(hello: Hello): string | null {
    if (this.expected === 0 || this.expected === hello.node) return null;
    return `node ${hello.node} responded at the address of node ${this.expected}`;
  }

  #admit(side: Side, proof: Uint8Array): boolean {
    must(this.#proofs).receive(proof);
    if (!this.#requireSecret()) return false;
    const refusal = this.#owner.judge(this, must(this.#hello));
    if (refusal === null) return true;
    // A copy believes only an authenticated peer.
    if (refusal.reason === COPY && side === 'dialer') this.#accept();
    this.refuse(refusal.reason, refusal.duplicate);
    return false;
  }

  /** Refuses a peer that has proved none of the accepted secrets. */
  #requireSecret(): boolean {
    const isProved = must(this.#proofs).proved(this.#owner.secrets).length > 0;
    if (!isProved) this.refuse(SECRETS_DIFFER);
    return isProved;
  }

  #accept(): void {
    const proofs = must(this.#proofs);
    this.#send(FrameKind.accept, proofs.own(proofs.proved(this.#owner.secrets).slice(0, 1)));
  }

  #createProofs(): LinkProofs {
    const own = must(this.#own);
    const other = must(this.#other);
    const dialer = this.side === 'dialer' ? own : other;
    const acceptor = this.side === 'dialer' ? other : own;
    return new LinkProofs(this.side, {
      dialerNonce: dialer.nonce,
      acceptorNonce: acceptor.nonce,
      dialerHello: dialer.hello,
      acceptorHello: acceptor.hello,
    });
  }

  #connect(): void {
    // The secret may have been withdrawn since the peer proved it.
    if (!this.#requireSecret()) return;
    const self = must(this.#self);
    const hello = must(this.#hello);
    const link = must(this.#link);
    const version = must(commonProtocol(self, hello));
    this.#finish();
    link.limitIncoming?.(null);
    const { side, label } = this;
    const origin = { side, label, version, rttMs: this.#rttMs, proofs: must(this.#proofs) };
    this.#peer = this.#owner.connect(this, link, origin, self, hello);
  }

  #refused(payload: Uint8Array): void {
    if (!this.#finish()) return;
    const refusal = decodeRefusal(payload);
    must(this.#link).close(refusal.reason);
    this.#owner.failed(this, refusal, refusal.reason);
  }

  #timeOut(): void {
    const reason = `no handshake within ${this.#owner.limits.handshakeMs} ms`;
    if (!this.#finish()) return;
    must(this.#link).close(reason);
    this.#owner.failed(this, null, reason);
  }

  #send(kind: FrameKind, parts: readonly Uint8Array[]): void {
    const own = this.#self ?? this.#owner.hello();
    const template = frameTemplate(
      HANDSHAKE_VERSION,
      own.cluster,
      own.replica,
      this.#hello?.replica ?? 0,
    );
    if (this.#stage !== 'done') this.#awaitResponse();
    must(this.#link).send(joinFrame(template, kind, parts));
  }

  /** A whole handshake takes up to six round trips, so each step has its own timeout. */
  #awaitResponse(): void {
    const { platform, limits } = this.#owner;
    this.#sentAt = platform.clock.monotonicMs();
    platform.timers.cancel(this.#timer);
    this.#timer = platform.timers.after(limits.handshakeMs, () => this.#timeOut());
  }

  #finish(): boolean {
    if (this.#stage === 'done') return false;
    this.#stage = 'done';
    this.#owner.platform.timers.cancel(this.#timer);
    return true;
  }
}
