/** The dialers of nodes and clients in a browser, and the addresses of nodes in tabs. */

import { dialAndProbe } from '../../../client/remote/probing-dialer.ts';
import type { ClientRuntime } from '../../../client/remote/runtime.ts';
import { webCodec } from '../../../flow/web-codec.ts';
import type { Platform } from '../../../platform/contract.ts';
import type { Dialer, Link, LinkEvents } from '../../../platform/links.ts';
import { QuorliteError } from '../../../util/error.ts';
import { hasSuffix } from './custom-links.ts';
import type { TabLinks } from './tab-links.ts';

/** Host name suffix of nodes in tabs or workers of this origin, as in `http://1.tab`. */
const TAB_HOST = '.tab';
const RAFT_PATH = '/raft';
const CLIENTS_PATH = '/clients';

export function isTabUrl(url: string): boolean {
  return hasSuffix(url, TAB_HOST);
}

export function tabRaftAddress(url: string): string {
  return `${url.replace(/\/+$/, '')}${RAFT_PATH}`;
}

/**
 * The address for clients in other tabs. Any URL of the node works, because the path is ignored.
 */
export function tabClientAddress(url: string): string {
  return `http://${new URL(url).host}${CLIENTS_PATH}`;
}

/** Picks the transport by host name: tab links, the custom transport, or a WebSocket. */
export function createBrowserDialer(
  tabs: TabLinks,
  custom: { readonly suffix: string; readonly links: Dialer } | null,
): Dialer {
  return {
    dial(url: string, events: LinkEvents): Link {
      if (isTabUrl(url)) return tabs.dial(tabRaftAddress(url), events);
      if (custom && hasSuffix(url, custom.suffix)) return custom.links.dial(url, events);
      return dialServer(tabRaftAddress(url).replace(/^http/, 'ws'), events);
    },
  };
}

function dialServer(url: string, events: LinkEvents): Link {
  return dialAndProbe(globalThis.WebSocket, url, events);
}

/** The caller remains responsible for closing `tabs`. */
export function browserClientRuntime(
  tabs: TabLinks,
  { clock, timers, entropy }: Pick<Platform, 'clock' | 'timers' | 'entropy'>,
): ClientRuntime {
  return {
    monotonicMs: () => clock.monotonicMs(),
    codec: webCodec,
    timers,
    entropy,
    dial(url, events) {
      if (!isTabUrl(url)) return dialServer(url, events);
      if (!/\.tab.*\/databases\/(?!main\/)/.test(url))
        return tabs.dial(tabClientAddress(url), events);
      throw new QuorliteError('NOT_SUPPORTED', 'a link between tabs cannot select a database', {
        hint: 'connect to the node without a path, and call db.database(name)',
      });
    },
  };
}
