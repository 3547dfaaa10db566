/**
 * A tab's connection to its node: a port if this tab runs the node, otherwise a link to
 * another tab.
 */
import type { Client } from '../../../client/contract.ts';
import { provideImporter } from '../../../client/importer.ts';
import { type ConnectOptions, remoteClient } from '../../../client/remote/remote-client.ts';
import type { ClientLink, ClientRuntime } from '../../../client/remote/runtime.ts';
import { dispatcherOn } from '../../../client/remote/runtime-dispatcher.ts';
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
  readonly #links: Map<Link, LinkEvents> = new Map();
  /** From a suspension until a new host has checked that this tab has the same key and user as the others. */
  #isDetached = false;
  #wasSuspended = false;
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
    const inner = this.#open({
      opened: () => events.opened(),
      message: (bytes) => events.message(bytes),
      drained: () => events.drained?.(),
      closed: (reason) => {
        this.#links.delete(inner);
        events.closed(reason);
      },
    });
    this.#links.set(inner, events);
    return {
      isLocal: true,
      get bufferedBytes() {
        return inner.bufferedBytes;
      },
      send: (bytes) => inner.send(bytes),
      close: (reason) => {
        this.#links.delete(inner);
        inner.close(reason);
        // The storage was deleted while this page could not notice it.
        if (reason === 'CLUSTER_MISMATCH' && this.#wasSuspended) this.#dropClient();
      },
    };
  }

  setNode(about: NodeInfo): void {
    this.#about = about;
  }

  /** Closes the links to the previous tab, so that the client reconnects locally. */
  takeOver(): void {
    this.isRunning = true;
    this.#isDetached = false;
    this.#closeLinks('this tab runs the node now');
  }

  /** Another tab runs the node. */
  follow(): void {
    if (!this.#isDetached) return;
    this.#isDetached = false;
    this.#closeLinks('another tab runs the node now');
  }

  /** Calls wait for `takeOver` or `follow`, and are then retried. */
  detach(): void {
    this.isRunning = false;
    this.#isDetached = true;
    this.#wasSuspended = true;
    this.#closeLinks('the page was suspended');
  }

  /** The node and its database are gone. Pending calls fail. */
  reset(): void {
    this.isRunning = false;
    this.#dropClient();
  }

  close(): void {
    this.isRunning = false;
    this.#tabs.close();
    // Its calls would wait for a host until their timeout.
    if (this.#isDetached) void this.#client?.close();
  }

  #connect(): Client {
    provideImporter(() => import('../../../features/import-export/import/import.ts'));
    return remoteClient(NODE_URL, this.connectOptions, (target) => dispatcherOn(this, target));
  }

  #dropClient(): void {
    const client = this.#client;
    this.#client = null;
    queueMicrotask(() => void client?.close());
  }

  #open(events: LinkEvents): Link {
    if (this.#isDetached) return { bufferedBytes: 0, send() {}, close() {} };
    if (!this.isRunning) return this.#tabs.dial(this.about.address, events);
    return portLink(this.#host.connect(), { accepted: false, listen: () => events });
  }

  #closeLinks(reason: string): void {
    for (const [link, events] of [...this.#links]) {
      this.#links.delete(link);
      link.close(reason);
      events.closed(reason);
    }
  }
}
