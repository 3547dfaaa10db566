/**
 * A tab's connection to its node: a port if this tab runs the node, otherwise a link to
 * another tab.
 */
import type { Client } from '../../../client/contract.ts';
import { provideImporter } from '../../../client/importer.ts';
import { type ConnectOptions, remoteClient } from '../../../client/remote/remote-client.ts';
import type { ClientLink, ClientRuntime } from '../../../client/remote/runtime.ts';
import { dispatcherOn } from '../../../client/remote/runtime-dispatcher.ts';
import { lazyShare } from '../../../client/sharing/lazy.ts';
import type { Link, LinkEvents } from '../../../platform/links.ts';
import { must } from '../../../util/assert.ts';
import { createSystemEntropy } from '../../entropy.ts';
import type { NodeInfo } from '../config.ts';
import { portLink } from '../links/message-link.ts';
import { TabLinks } from '../links/tab-links.ts';
import { createBrowserTimers } from '../timers.ts';
import type { NodeHost } from './host-in-worker.ts';

/** A placeholder for `connect`. Every dial goes to the tab's node. */
export const NODE_URL = 'http://node.tab';

export class Tab implements ClientRuntime {
  isRunning = false;
  readonly keepsTimers = true;
  readonly timers: ClientRuntime['timers'];
  readonly entropy: ClientRuntime['entropy'];
  readonly #host: Pick<NodeHost, 'connect'>;
  readonly #tabs: TabLinks;
  /** Open links to another tab. */
  readonly #remoteLinks: Map<Link, LinkEvents> = new Map();
  #about: NodeInfo | null = null;
  #client: Client | null = null;

  constructor(host: Pick<NodeHost, 'connect'>) {
    const timers = createBrowserTimers();
    // A client uses `soon` only to batch its calls, and need not wait for the event loop for that.
    this.timers = { ...timers, soon: (callback) => queueMicrotask(callback) };
    this.entropy = createSystemEntropy();
    this.#host = host;
    this.#tabs = new TabLinks();
  }

  /** Available after `setNode`. */
  get about(): NodeInfo {
    return must(this.#about, 'the node is known before it is used');
  }

  /**
   * The client of the current node. A restart with an empty database needs a new one, because a
   * client is bound to one cluster.
   */
  get client(): Client {
    this.#client ??= this.#connect();
    return this.#client;
  }

  get connectOptions(): ConnectOptions {
    const { token } = this.about;
    return {
      runtime: this,
      followLeader: false,
      agent: 'quorlite tab',
      ...(token === null ? {} : { token }),
    };
  }

  monotonicMs(): number {
    return performance.now();
  }

  dial(_url: string, events: LinkEvents): ClientLink {
    return this.isRunning ? this.#dialLocal(events) : this.#dialRemote(events);
  }

  setNode(about: NodeInfo): void {
    this.#about = about;
  }

  /** Closes the links to the previous tab, so that the client reconnects locally. */
  takeOver(): void {
    this.isRunning = true;
    for (const [link, events] of [...this.#remoteLinks]) {
      link.close('this tab runs the node now');
      events.closed('this tab runs the node now');
    }
    this.#remoteLinks.clear();
  }

  /** The node and its database are gone. Pending calls fail. */
  reset(): void {
    this.isRunning = false;
    void this.#client?.close();
    this.#client = null;
  }

  close(): void {
    this.isRunning = false;
    this.#tabs.close();
  }

  #connect(): Client {
    provideImporter(() => import('../../../import/import.ts'));
    return remoteClient(NODE_URL, this.connectOptions, lazyShare, (target) =>
      dispatcherOn(this, target),
    );
  }

  #dialLocal(events: LinkEvents): Link {
    return portLink(this.#host.connect(), { accepted: false, listen: () => events });
  }

  #dialRemote(events: LinkEvents): Link {
    const link = this.#tabs.dial(this.about.address, {
      opened: () => events.opened(),
      message: (bytes) => events.message(bytes),
      drained: () => events.drained?.(),
      closed: (reason) => {
        this.#remoteLinks.delete(link);
        events.closed(reason);
      },
    });
    this.#remoteLinks.set(link, events);
    return link;
  }
}
