/**
 * Which of two browsers on different devices offers the WebRTC connection, and which one asks for it. How two of them
 * find each other is the caller's: a room over which texts get from one to the other (`RtcSignal`). One connection for
 * each pair of nodes carries all their links; the one whose name comes first in the order of texts offers it, the other
 * one asks for it.
 */
import type { Link, LinkEvents } from '../../../platform/links.ts';
import { hexOf } from '../../../wire/hex.ts';
import type { OpenLinks } from './brought-links.ts';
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

/** What is said over the signal. */
interface Said {
  readonly quorlite: typeof VERSION;
  readonly from: string;
  readonly to: string;
  /** Names the page or worker that speaks: a page that is loaded again is another one. */
  readonly agent: string;
  readonly body: SignalBody;
}

/** What it takes. */
export interface RoomParts {
  /** URL of the node here. */
  readonly self: string;
  readonly accept: AcceptLink;
  readonly signal: RtcSignal;
  readonly configuration: object;
  readonly connections: ConnectionConstructor;
}

/** All links of one node. */
export class RtcRoom implements OpenLinks {
  readonly #parts: RoomParts;
  readonly #self: string;
  readonly #agent: string = newAgent();
  readonly #peers: Map<string, RtcPeer> = new Map();
  readonly #stop: () => void;

  constructor(parts: RoomParts) {
    this.#parts = parts;
    this.#self = nameOf(parts.self);
    this.#stop = parts.signal.receive((text) => this.#hear(text));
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
        say: (body) => this.#say(name, body),
        accept: (link) => accept(link, `rtc ${name}`),
      });
      this.#peers.set(name, peer);
    }
    return peer;
  }

  #say(to: string, body: SignalBody): void {
    const said: Said = { quorlite: VERSION, from: this.#self, to, agent: this.#agent, body };
    this.#parts.signal.send(JSON.stringify(said));
  }

  #hear(text: string): void {
    const said = readSaid(text);
    if (said === null || said.to !== this.#self || said.from === this.#self) return;
    this.#peer(said.from).hear(said.agent, said.body);
  }
}

/** What others put into the room is none of ours. */
function readSaid(text: string): Said | null {
  try {
    const said = JSON.parse(text) as Partial<Said> | null;
    if (said?.quorlite !== VERSION || typeof said.body?.kind !== 'string') return null;
    const { from, agent, body } = said;
    const texts = [from, agent, body.kind === 'call' ? body.lost : body.session];
    return texts.every((one) => typeof one === 'string') ? (said as Said) : null;
  } catch {
    return null;
  }
}

function nameOf(url: string): string {
  return new URL(url).hostname;
}

function newAgent(): string {
  return hexOf(crypto.getRandomValues(new Uint8Array(12)));
}
