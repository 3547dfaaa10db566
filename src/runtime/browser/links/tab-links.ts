/**
 * Links between tabs and workers of one origin, with one `BroadcastChannel` per address. Each side
 * holds a Web Lock for its lifetime, and the other side waits for that lock to detect immediately
 * that the tab is gone. A suspended web page counts as gone: it loses its links and releases its lock.
 */
import { bytesToHex } from '@noble/hashes/utils.js';
import type { Dialer, Link, LinkEvents } from '../../../platform/links.ts';
import { isSuspended, whileActive } from '../page-lifecycle.ts';
import { holdLock } from '../web-locks.ts';
import { type LinkMessage, MessageLink } from './message-link.ts';

interface TabMessage {
  readonly from: string;
  /** The receiving agent, or '' for any listener. */
  readonly to: string;
  /** The link's number, assigned by the dialling side. */
  readonly link: number;
  readonly dialler: boolean;
  readonly body: LinkMessage | { readonly kind: 'dial' } | { readonly kind: 'listening' };
}

/** Accepts an incoming link and returns its event handlers. */
export type AcceptLink = (link: Link, remote: string) => LinkEvents;

const PREFIX = 'quorlite';

/** The links of this agent (a web page or a worker), which gets a random name. */
export class TabLinks implements Dialer {
  readonly #name = bytesToHex(crypto.getRandomValues(new Uint8Array(12)));
  readonly #exchanges: Set<Exchange> = new Set();
  /** Resolves when the agent holds its lock. It sends nothing earlier. */
  #ready!: Promise<void>;
  #becomeReady!: () => void;
  readonly #leave: () => void;
  #numbers = 0;

  constructor() {
    this.#awaitLock();
    this.#leave = whileActive(() => {
      const released = new AbortController();
      // Insecure contexts have no Web Locks, and rely on timeouts to detect a closed tab.
      if (globalThis.navigator?.locks === undefined) this.#becomeReady();
      else
        holdLock(lockName(this.#name), 'exclusive', released.signal).then(
          this.#becomeReady,
          () => {},
        );
      return () => {
        released.abort();
        if (!isSuspended()) return;
        this.#awaitLock();
        for (const exchange of [...this.#exchanges]) exchange.loseLinks();
      };
    });
  }

  #awaitLock(): void {
    const earlier = this.#becomeReady as (() => void) | undefined;
    this.#ready = new Promise((resolve) => {
      this.#becomeReady = resolve;
    });
    // A listener may still be waiting for the previous lock.
    void this.#ready.then(earlier);
  }

  dial(url: string, events: LinkEvents): Link {
    return this.#exchange(url).dial(++this.#numbers, events);
  }

  /**
   * Accepts links at `url`. A dial for which `isObsolete` resolves with true waits for the next listener. The returned
   * function stops listening and leaves existing links open.
   */
  listen(url: string, accept: AcceptLink, isObsolete?: () => Promise<boolean>): () => void {
    return this.#exchange(url).listen(accept, isObsolete);
  }

  close(): void {
    this.#leave();
    for (const exchange of this.#exchanges) exchange.close();
  }

  #exchange(url: string): Exchange {
    const exchange = new Exchange(this.#name, url, this.#ready, () =>
      this.#exchanges.delete(exchange),
    );
    this.#exchanges.add(exchange);
    return exchange;
  }
}

/** One `BroadcastChannel`, used by a listener with all its links or by one dialled link. */
class Exchange {
  readonly #name: string;
  readonly #ready: Promise<void>;
  readonly #channel: BroadcastChannel;
  readonly #links: Map<string, { readonly link: MessageLink; readonly life: AbortController }> =
    new Map();
  readonly #ended: () => void;
  #accept: AcceptLink | null = null;
  #isObsolete: (() => Promise<boolean>) | undefined;
  #dials: { readonly number: number; readonly link: MessageLink } | null = null;
  #closed = false;

  constructor(name: string, url: string, ready: Promise<void>, ended: () => void) {
    this.#name = name;
    this.#ready = ready;
    this.#ended = ended;
    this.#channel = new BroadcastChannel(`${PREFIX}:${url}`);
    this.#channel.onmessage = ({ data }: MessageEvent<TabMessage>) => this.#receive(data);
  }

  listen(accept: AcceptLink, isObsolete?: () => Promise<boolean>): () => void {
    this.#isObsolete = isObsolete;
    let over = false;
    void this.#ready.then(() => {
      if (over) return;
      this.#accept = accept;
      // Agents that dialled before this listener existed dial again.
      this.#post('', 0, false, { kind: 'listening' });
    });
    return () => {
      over = true;
      this.#accept = null;
      if (this.#links.size === 0) this.close();
    };
  }

  dial(number: number, events: LinkEvents): Link {
    let other = '';
    const link = new MessageLink({
      open: false,
      post: (message) => this.#post(other, number, true, message),
      ended: () => {
        this.#links.get(key(other, number))?.life.abort();
        this.close();
      },
    });
    link.events = events;
    this.#dials = { number, link };
    this.#onAccepted = (name) => {
      other = name;
      this.#add(name, number, link);
    };
    void this.#ready.then(() => this.#post('', number, true, { kind: 'dial' }));
    return link;
  }

  /** Called with the name of the agent that accepted the dial. */
  #onAccepted: (name: string) => void = () => {};

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#ended();
    for (const { link } of this.#links.values()) link.lost('closed');
    // A message to an open channel would evict the page from the back/forward cache.
    if (isSuspended()) this.#channel.close();
    // Let the messages of this event-loop tick go out first.
    else setTimeout(() => this.#channel.close(), 0);
  }

  /** A listener keeps listening. */
  loseLinks(): void {
    for (const entry of [this.#dials, ...this.#links.values()])
      entry?.link.lost('the page was suspended');
  }

  #receive({ from, to, link: number, dialler, body }: TabMessage): void {
    if (this.#closed || (to !== '' && to !== this.#name)) return;
    if (body.kind === 'dial') {
      void this.#dialled(from, number);
      return;
    }
    const dials = this.#dials;
    if (body.kind === 'listening') {
      if (dials !== null) this.#post('', dials.number, true, { kind: 'dial' });
      return;
    }
    // Apart from `dial`, only `close` may be addressed to everyone.
    // The dialling end takes messages only from the accepting end, and vice versa.
    if ((to === '' && body.kind !== 'close') || dialler !== (dials === null)) return;
    if (dials !== null && body.kind === 'opened' && number === dials.number) {
      if (!this.#links.has(key(from, number))) this.#onAccepted(from);
    }
    this.#links.get(key(from, number))?.link.receive(body);
  }

  async #dialled(from: string, number: number): Promise<void> {
    if (this.#isObsolete && (await this.#isObsolete())) return;
    if (this.#accept !== null && !this.#closed) this.#accepted(from, number, this.#accept);
  }

  #accepted(from: string, number: number, accept: AcceptLink): void {
    if (this.#links.has(key(from, number))) return;
    const link = new MessageLink({
      open: true,
      post: (message) => this.#post(from, number, false, message),
      ended: () => {
        this.#links.get(key(from, number))?.life.abort();
        this.#links.delete(key(from, number));
        if (this.#accept === null && this.#links.size === 0) this.close();
      },
    });
    link.events = accept(link, `tab ${from.slice(0, 8)}`);
    this.#add(from, number, link);
    this.#post(from, number, false, { kind: 'opened' });
  }

  #add(other: string, number: number, link: MessageLink): void {
    const lifetime = new AbortController();
    this.#links.set(key(other, number), { link, life: lifetime });
    whenHolderGone(lockName(other), lifetime.signal, () => link.lost('the tab was closed')).catch(
      () => {
        // Aborted because the link has closed.
      },
    );
  }

  #post(to: string, link: number, dialler: boolean, body: TabMessage['body']): void {
    if (this.#closed) return;
    this.#channel.postMessage({ from: this.#name, to, link, dialler, body } satisfies TabMessage);
  }
}

function key(name: string, number: number): string {
  return `${name}/${number}`;
}

function lockName(agent: string): string {
  return `${PREFIX}:agent:${agent}`;
}

/**
 * Calls `free` when the lock's holder is gone, unless `signal` aborts first. If the lock is free
 * from the start, the holder has just closed, or the site's data was cleared and the two agents see
 * different locks. Only timeouts detect a closed tab then.
 */
async function whenHolderGone(name: string, signal: AbortSignal, free: () => void): Promise<void> {
  const { locks } = globalThis.navigator ?? {};
  if (locks === undefined) return;
  const mode = 'shared';
  const isSeen = await locks.request(name, { mode, ifAvailable: true }, (lock) => lock === null);
  if (!isSeen || signal.aborted) return;
  await locks.request(name, { mode, signal }, () => free());
}
