/**
 * The WebRTC transport of one node. It routes signaling messages to one `RtcPeer` per remote node.
 * Of two nodes, the one whose host name sorts first makes the offers.
 */
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Link, LinkEvents } from '../../../platform/links.ts';
import type { OpenLinks } from './custom-links.ts';
import { RtcPeer, type SignalBody } from './rtc-peer.ts';
import type { ConnectionConstructor } from './rtc-types.ts';
import type { AcceptLink } from './tab-links.ts';

/**
 * A WebRTC signaling channel, such as a WebSocket to a server that broadcasts every message. Messages may be lost,
 * duplicated, delayed or delivered to other nodes. The channel must be trusted, because its operator could intercept
 * the connections between nodes.
 */
export interface RtcSignal {
  /** Broadcasts a message to all other nodes. */
  send(text: string): void;
  /** Calls `listener` with each message from other nodes. Returns a function that removes the listener. */
  receive(listener: (text: string) => void): () => void;
}

const VERSION = 1;

/** The JSON format of a signaling message. */
interface Envelope {
  readonly quorlite: typeof VERSION;
  readonly from: string;
  readonly to: string;
  /** Random ID of the sending page or worker. It changes on reload. */
  readonly agent: string;
  readonly body: SignalBody;
}

export interface RtcTransportOptions {
  /** This node's URL. */
  readonly self: string;
  readonly accept: AcceptLink;
  readonly signal: RtcSignal;
  readonly configuration: object;
  readonly connections: ConnectionConstructor;
}

export class RtcTransport implements OpenLinks {
  readonly #parts: RtcTransportOptions;
  readonly #self: string;
  readonly #agent = bytesToHex(crypto.getRandomValues(new Uint8Array(12)));
  readonly #peers: Map<string, RtcPeer> = new Map();
  readonly #stop: () => void;

  constructor(parts: RtcTransportOptions) {
    this.#parts = parts;
    this.#self = nameOf(parts.self);
    this.#stop = parts.signal.receive((text) => this.#receive(text));
  }

  dial(url: string, events: LinkEvents): Link {
    return this.#peer(nameOf(url)).dial(events);
  }

  close(): void {
    this.#stop();
    for (const peer of this.#peers.values()) peer.close();
    this.#peers.clear();
  }

  #peer(name: string): RtcPeer {
    let peer = this.#peers.get(name);
    if (peer === undefined) {
      const { accept, configuration, connections } = this.#parts;
      peer = new RtcPeer({
        offers: this.#self < name,
        connect: () => new connections(configuration),
        signal: (body) => this.#send(name, body),
        accept: (link) => accept(link, `rtc ${name}`),
      });
      this.#peers.set(name, peer);
    }
    return peer;
  }

  #send(to: string, body: SignalBody): void {
    const envelope: Envelope = {
      quorlite: VERSION,
      from: this.#self,
      to,
      agent: this.#agent,
      body,
    };
    this.#parts.signal.send(JSON.stringify(envelope));
  }

  #receive(text: string): void {
    const envelope = parseEnvelope(text);
    if (envelope === null || envelope.to !== this.#self || envelope.from === this.#self) return;
    this.#peer(envelope.from).receive(envelope.agent, envelope.body);
  }
}

/** Returns null for messages of other applications on the same channel. */
function parseEnvelope(text: string): Envelope | null {
  try {
    const envelope = JSON.parse(text) as Partial<Envelope> | null;
    if (envelope?.quorlite !== VERSION || typeof envelope.body?.kind !== 'string') return null;
    const { from, agent, body } = envelope;
    const strings = [from, agent, body.kind === 'call' ? body.lost : body.session];
    return strings.every((one) => typeof one === 'string') ? (envelope as Envelope) : null;
  } catch {
    return null;
  }
}

function nameOf(url: string): string {
  return new URL(url).hostname;
}
