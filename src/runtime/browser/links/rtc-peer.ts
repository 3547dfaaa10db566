/**
 * When a WebRTC connection to another node is asked for again, and when it is given up. Another node over WebRTC: one
 * connection at a time, and all links to and from it.
 */
import type { Link, LinkEvents } from '../../../platform/links.ts';
import { hexOf } from '../../../wire/hex.ts';
import { RtcLink } from './rtc-link.ts';
import type { Connection, Description } from './rtc-types.ts';

/** What two nodes say to each other before they are connected. */
export type SignalBody =
  /** To the one that offers: please do, again if it is the connection `lost` that it believes in. */
  | { readonly kind: 'call'; readonly lost: string }
  | { readonly kind: 'offer'; readonly session: string; readonly description: Description }
  | { readonly kind: 'answer'; readonly session: string; readonly description: Description }
  | { readonly kind: 'candidate'; readonly session: string; readonly candidate: unknown };

/** What a peer is made of. */
export interface PeerParts {
  /** Whether this side offers connections and the other one asks for them. */
  readonly offers: boolean;
  connect(): Connection;
  say(body: SignalBody): void;
  accept(link: Link): LinkEvents;
}

/** A call or an offer that nobody answers is said again after so long: the other node may not be there yet. */
const AGAIN_MS = 500;
/**
 * A connection that has not come about so long after the other side was heard is begun anew. The next one has twice the time: a slow
 * signal or a busy device would never get through otherwise.
 */
const PATIENCE_MS = 8000;
/** Up to this, which is also how long one offer is repeated. */
const LONGEST_PATIENCE_MS = 64_000;
/** Candidates that are kept of a connection that is not known or not described yet. */
const STRAY = 64;

/** Channels that carry links; another one is there only so that a connection can be described without any. */
const LINK = 'link';
const PRESENCE = 'presence';

interface Session {
  readonly id: string;
  readonly connection: Connection;
  /** When it is given up unless it is connected. */
  until: number;
  /** The other page, once it is known. */
  agent: string | null;
  /** Candidates that came before the description that they belong to. */
  early: unknown[];
  described: boolean;
}

/** One other node. */
export class RtcPeer {
  readonly #parts: PeerParts;
  readonly #links: Set<RtcLink> = new Set();
  /** Links that wait for a connection. */
  readonly #waiting: Set<RtcLink> = new Set();
  #session: Session | null = null;
  #timer: ReturnType<typeof setTimeout> | null = null;
  /** The newest connection that ended. */
  #lost = '';
  #patienceMs = PATIENCE_MS;
  /** Candidates of a connection whose offer comes later. */
  #stray: { readonly session: string; readonly candidates: unknown[] } = {
    session: '',
    candidates: [],
  };

  constructor(parts: PeerParts) {
    this.#parts = parts;
  }

  /** Opens a link; it is lost when the connection is. */
  dial(events: LinkEvents): Link {
    const link = new RtcLink();
    link.events = this.#watched(link, events);
    this.#dropHopeless();
    this.#waiting.add(link);
    this.#advance();
    return link;
  }

  /** Takes what the other node's page `agent` said. */
  hear(agent: string, body: SignalBody): void {
    switch (body.kind) {
      case 'call':
        if (this.#parts.offers) this.#called(agent, body.lost);
        return;
      case 'offer':
        if (!this.#parts.offers) this.#offered(agent, body.session, body.description);
        return;
      case 'answer': {
        const session = this.#session;
        if (!this.#parts.offers || session?.id !== body.session || session.agent !== null) return;
        session.agent = agent;
        this.#describe(session, body.description);
        return;
      }
      case 'candidate': {
        this.#heardCandidate(body.session, body.candidate);
      }
    }
  }

  #heardCandidate(id: string, candidate: unknown): void {
    const session = this.#session;
    if (session?.id === id) {
      if (session.described) this.#addCandidate(session, candidate);
      else if (session.early.length < STRAY) session.early.push(candidate);
      return;
    }
    if (this.#stray.session !== id) this.#stray = { session: id, candidates: [] };
    if (this.#stray.candidates.length < STRAY) this.#stray.candidates.push(candidate);
  }

  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    for (const link of [...this.#waiting, ...this.#links]) link.close('this node is closing');
    this.#waiting.clear();
    const session = this.#session;
    this.#session = null;
    // What the links still had to say leaves first.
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

  /** Does what brings the waiting links further, and again later while there are any. */
  #advance(): void {
    const session = this.#session;
    if (session?.described) this.#attachWaiting(session.connection);
    if (this.#timer !== null || (this.#waiting.size === 0 && this.#session?.described !== false)) {
      return;
    }
    this.#ask();
    this.#timer = setTimeout(() => {
      this.#timer = null;
      this.#forgetClosed();
      this.#dropHopeless();
      if (this.#waiting.size > 0) this.#advance();
    }, AGAIN_MS);
  }

  /** Links that their owner gave up wait for nothing. */
  #forgetClosed(): void {
    for (const link of this.#waiting) if (link.events === null) this.#waiting.delete(link);
    for (const link of this.#links) if (link.events === null) this.#links.delete(link);
  }

  #ask(): void {
    if (!this.#parts.offers) {
      if (this.#session === null) this.#parts.say({ kind: 'call', lost: this.#lost });
      return;
    }
    const session = this.#session ?? this.#offer();
    const { localDescription } = session.connection;
    // The first time it is not there yet, and is said as soon as it is.
    if (localDescription !== null && !session.described) this.#sayDescription(session, 'offer');
  }

  #called(agent: string, lost: string): void {
    this.#dropHopeless();
    const session = this.#session;
    // The page that called is not the one that this connection leads to, or it has lost the connection.
    if (session !== null && ((session.agent ?? agent) !== agent || session.id === lost))
      this.#drop('the peer restarted the connection');
    if (this.#session === null) this.#offer();
    else if (!this.#session.described) this.#ask();
  }

  #offer(): Session {
    const connection = this.#parts.connect();
    const session = this.#begin(randomText(), connection, null);
    connection.createDataChannel(PRESENCE);
    connection
      .setLocalDescription()
      .then(() => this.#sayDescription(session, 'offer'))
      .catch(() => this.#failed(session));
    return session;
  }

  #offered(agent: string, id: string, description: Description): void {
    const before = this.#session;
    if (before?.id === id) {
      // The answer got lost, or is under way.
      if (before.connection.localDescription !== null) this.#sayDescription(before, 'answer');
      return;
    }
    // Its answer may have been taken, and a second one would not be.
    if (id === this.#lost) {
      if (before === null) this.#ask();
      return;
    }
    this.#drop('the peer restarted the connection');
    const session = this.#begin(id, this.#parts.connect(), agent);
    this.#describe(session, description, async () => {
      await session.connection.setLocalDescription();
      this.#sayDescription(session, 'answer');
    });
  }

  #begin(id: string, connection: Connection, agent: string | null): Session {
    const until = performance.now() + LONGEST_PATIENCE_MS;
    const early = this.#stray.session === id ? this.#stray.candidates : [];
    const session: Session = { id, connection, until, agent, early, described: false };
    this.#session = session;
    connection.onicecandidate = ({ candidate }) => {
      if (candidate === null || this.#session !== session) return;
      this.#parts.say({ kind: 'candidate', session: id, candidate });
    };
    connection.onconnectionstatechange = () => {
      if (connection.connectionState === 'connected') this.#patienceMs = PATIENCE_MS;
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

  /** Takes the other side's description, then what came early; `then` does the rest. */
  #describe(session: Session, description: Description, then?: () => Promise<void>): void {
    const { connection } = session;
    session.until = performance.now() + this.#patienceMs;
    this.#patienceMs = Math.min(2 * this.#patienceMs, LONGEST_PATIENCE_MS);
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
    // One that makes no sense to this browser is not needed.
    connection.addIceCandidate(candidate).catch(() => {});
  }

  #attachWaiting(connection: Connection): void {
    this.#forgetClosed();
    for (const link of this.#waiting) link.attach(connection.createDataChannel(LINK), false);
    this.#waiting.clear();
  }

  #sayDescription({ id, connection }: Session, kind: 'offer' | 'answer'): void {
    const { type, sdp } = connection.localDescription!;
    this.#parts.say({ kind, session: id, description: { type, sdp } });
  }

  #failed(session: Session): void {
    if (this.#session === session) this.#drop('the connection failed');
  }

  /**
   * What does not answer any more may be gone for good, and what has not come about in time will not: a new connection
   * finds another way, or out.
   */
  #dropHopeless(): void {
    const session = this.#session;
    if (session === null) return;
    const { connectionState } = session.connection;
    if (connectionState === 'connected') return;
    const late = performance.now() > session.until;
    if (late || connectionState === 'disconnected') this.#drop('the connection is interrupted');
  }

  /** Ends the connection with the links over it; those that wait for one go on waiting. */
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

function randomText(): string {
  return hexOf(crypto.getRandomValues(new Uint8Array(6)));
}
