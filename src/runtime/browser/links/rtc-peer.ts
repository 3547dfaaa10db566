/**
 * The WebRTC connection to one other node: signaling, retries and timeouts. There is one connection
 * at a time, and it carries all links between the two nodes.
 */
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Link, LinkEvents } from '../../../platform/links.ts';
import { backoff } from '../../../util/retry.ts';
import { RtcLink } from './rtc-link.ts';
import type { Connection, Description } from './rtc-types.ts';

export type SignalBody =
  /**
   * Asks the offering side for an offer. `lost` is the last failed session, which that side must
   * replace if it still uses it.
   */
  | { readonly kind: 'call'; readonly lost: string }
  | { readonly kind: 'offer'; readonly session: string; readonly description: Description }
  | { readonly kind: 'answer'; readonly session: string; readonly description: Description }
  | { readonly kind: 'candidate'; readonly session: string; readonly candidate: unknown };

export interface RtcPeerOptions {
  /** Whether this side makes offers. The other side requests them with `call`. */
  readonly offers: boolean;
  connect(): Connection;
  signal(body: SignalBody): void;
  accept(link: Link): LinkEvents;
}

/** Interval for repeating an unanswered call or offer. The other node may not have started yet. */
const RETRY_MS = 500;
/**
 * A session that has not connected this long after the remote description arrived is restarted. The
 * timeout doubles with each attempt, because slow signaling or a busy device would otherwise never
 * succeed.
 */
const CONNECT_TIMEOUT_MS = 8000;
/** Upper bound of that timeout, and the time for which one offer is repeated. */
const MAX_CONNECT_TIMEOUT_MS = 64_000;
/** Limit on buffered ICE candidates for a session that has no remote description yet. */
const MAX_EARLY_CANDIDATES = 64;

/** Channel labels. The presence channel exists only because an offer needs at least one channel. */
const LINK = 'link';
const PRESENCE = 'presence';

interface Session {
  readonly id: string;
  readonly connection: Connection;
  /** Deadline for connecting. */
  until: number;
  /** The ID of the remote page or worker, once known. */
  agent: string | null;
  /** ICE candidates that arrived before the remote description. */
  early: unknown[];
  described: boolean;
}

export class RtcPeer {
  readonly #parts: RtcPeerOptions;
  readonly #links: Set<RtcLink> = new Set();
  /** Links that wait for a connection. */
  readonly #waiting: Set<RtcLink> = new Set();
  #session: Session | null = null;
  #timer: ReturnType<typeof setTimeout> | null = null;
  /** The ID of the last dropped session. */
  #lost = '';
  #connectAttempts = 0;
  /** ICE candidates that arrived before their offer. */
  #stray: { readonly session: string; readonly candidates: unknown[] } = {
    session: '',
    candidates: [],
  };

  constructor(parts: RtcPeerOptions) {
    this.#parts = parts;
  }

  /** The link closes when the connection is lost. */
  dial(events: LinkEvents): Link {
    const link = new RtcLink();
    link.events = this.#watched(link, events);
    this.#dropIfStalled();
    this.#waiting.add(link);
    this.#advance();
    return link;
  }

  /** Handles a signaling message from the remote page or worker `agent`. */
  receive(agent: string, body: SignalBody): void {
    switch (body.kind) {
      case 'call':
        if (this.#parts.offers) this.#onCall(agent, body.lost);
        return;
      case 'offer':
        if (!this.#parts.offers) this.#onOffer(agent, body.session, body.description);
        return;
      case 'answer': {
        const session = this.#session;
        if (!this.#parts.offers || session?.id !== body.session || session.agent !== null) return;
        session.agent = agent;
        this.#describe(session, body.description);
        return;
      }
      case 'candidate': {
        this.#onCandidate(body.session, body.candidate);
      }
    }
  }

  #onCandidate(id: string, candidate: unknown): void {
    const session = this.#session;
    if (session?.id === id) {
      if (session.described) this.#addCandidate(session, candidate);
      else if (session.early.length < MAX_EARLY_CANDIDATES) session.early.push(candidate);
      return;
    }
    if (this.#stray.session !== id) this.#stray = { session: id, candidates: [] };
    if (this.#stray.candidates.length < MAX_EARLY_CANDIDATES)
      this.#stray.candidates.push(candidate);
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    for (const link of [...this.#waiting, ...this.#links]) link.close('this node is closing');
    this.#waiting.clear();
    const session = this.#session;
    this.#session = null;
    // Let the links flush first.
    if (session !== null) setTimeout(() => session.connection.close(), 100);
  }

  #watched(link: RtcLink, events: LinkEvents): LinkEvents {
    this.#links.add(link);
    return {
      opened: () => events.opened(),
      message: (bytes) => events.message(bytes),
      drained: () => events.drained?.(),
      closed: (reason) => {
        this.#links.delete(link);
        this.#waiting.delete(link);
        events.closed(reason);
      },
    };
  }

  /** Attaches waiting links or requests a connection, and retries while links are waiting. */
  #advance(): void {
    const session = this.#session;
    if (session?.described) this.#attachWaiting(session.connection);
    if (this.#timer !== null || (this.#waiting.size === 0 && this.#session?.described !== false)) {
      return;
    }
    this.#requestConnection();
    this.#timer = setTimeout(() => {
      this.#timer = null;
      this.#forgetClosed();
      this.#dropIfStalled();
      if (this.#waiting.size > 0) this.#advance();
    }, RETRY_MS);
  }

  #forgetClosed(): void {
    for (const link of this.#waiting) if (link.events === null) this.#waiting.delete(link);
    for (const link of this.#links) if (link.events === null) this.#links.delete(link);
  }

  #requestConnection(): void {
    if (!this.#parts.offers) {
      if (this.#session === null) this.#parts.signal({ kind: 'call', lost: this.#lost });
      return;
    }
    const session = this.#session ?? this.#offer();
    const { localDescription } = session.connection;
    // On the first attempt the description is not ready. `#offer` sends it when it is.
    if (localDescription !== null && !session.described) this.#sendDescription(session, 'offer');
  }

  #onCall(agent: string, lost: string): void {
    this.#dropIfStalled();
    const session = this.#session;
    // The caller is a different page than the one in this session, or it has lost the connection.
    if (session !== null && ((session.agent ?? agent) !== agent || session.id === lost))
      this.#drop('the peer restarted the connection');
    if (this.#session === null) this.#offer();
    else if (!this.#session.described) this.#requestConnection();
  }

  #offer(): Session {
    const connection = this.#parts.connect();
    const session = this.#begin(randomSessionId(), connection, null);
    connection.createDataChannel(PRESENCE);
    connection
      .setLocalDescription()
      .then(() => this.#sendDescription(session, 'offer'))
      .catch(() => this.#failed(session));
    return session;
  }

  #onOffer(agent: string, id: string, description: Description): void {
    const before = this.#session;
    if (before?.id === id) {
      // The SDP answer was lost or is still in flight.
      if (before.connection.localDescription !== null) this.#sendDescription(before, 'answer');
      return;
    }
    // The peer may have accepted this session's SDP answer, and would ignore a second one.
    if (id === this.#lost) {
      if (before === null) this.#requestConnection();
      return;
    }
    this.#drop('the peer restarted the connection');
    const session = this.#begin(id, this.#parts.connect(), agent);
    this.#describe(session, description, async () => {
      await session.connection.setLocalDescription();
      this.#sendDescription(session, 'answer');
    });
  }

  #begin(id: string, connection: Connection, agent: string | null): Session {
    const until = performance.now() + MAX_CONNECT_TIMEOUT_MS;
    const early = this.#stray.session === id ? this.#stray.candidates : [];
    const session: Session = { id, connection, until, agent, early, described: false };
    this.#session = session;
    connection.onicecandidate = ({ candidate }) => {
      if (candidate === null || this.#session !== session) return;
      this.#parts.signal({ kind: 'candidate', session: id, candidate });
    };
    connection.onconnectionstatechange = () => {
      if (connection.connectionState === 'connected') this.#connectAttempts = 0;
      if (/failed|closed/.test(connection.connectionState)) this.#failed(session);
    };
    connection.ondatachannel = ({ channel }) => {
      if (channel.label !== LINK) return;
      const link = new RtcLink();
      link.events = this.#watched(link, this.#parts.accept(link));
      link.attach(channel, true);
    };
    return session;
  }

  /** Sets the remote description, adds the buffered candidates, then runs `then`. */
  #describe(session: Session, description: Description, then?: () => Promise<void>): void {
    const { connection } = session;
    this.#connectAttempts++;
    const timeoutMs = backoff([CONNECT_TIMEOUT_MS, MAX_CONNECT_TIMEOUT_MS], this.#connectAttempts);
    session.until = performance.now() + timeoutMs;
    connection
      .setRemoteDescription(description)
      .then(async () => {
        session.described = true;
        for (const candidate of session.early.splice(0)) this.#addCandidate(session, candidate);
        await then?.();
        if (this.#session === session) this.#attachWaiting(connection);
      })
      .catch(() => this.#failed(session));
  }

  #addCandidate({ connection }: Session, candidate: unknown): void {
    // A candidate that this browser cannot use is ignored.
    connection.addIceCandidate(candidate).catch(() => {});
  }

  #attachWaiting(connection: Connection): void {
    this.#forgetClosed();
    for (const link of this.#waiting) link.attach(connection.createDataChannel(LINK), false);
    this.#waiting.clear();
  }

  #sendDescription({ id, connection }: Session, kind: 'offer' | 'answer'): void {
    const { type, sdp } = connection.localDescription!;
    this.#parts.signal({ kind, session: id, description: { type, sdp } });
  }

  #failed(session: Session): void {
    if (this.#session === session) this.#drop('the connection failed');
  }

  /**
   * Drops a session that is disconnected or past its deadline. A new session may find another
   * route.
   */
  #dropIfStalled(): void {
    const session = this.#session;
    if (session === null) return;
    const { connectionState } = session.connection;
    if (connectionState === 'connected') return;
    const expired = performance.now() > session.until;
    if (expired || connectionState === 'disconnected') this.#drop('the connection is interrupted');
  }

  /** Closes the connection and its links. Links that wait for a connection continue to wait. */
  #drop(reason: string): void {
    const session = this.#session;
    if (session === null) return;
    this.#session = null;
    this.#lost = session.id;
    session.connection.onconnectionstatechange = null;
    session.connection.close();
    for (const link of [...this.#links]) if (!this.#waiting.has(link)) link.lost(reason);
  }
}

function randomSessionId(): string {
  return bytesToHex(crypto.getRandomValues(new Uint8Array(6)));
}
