/** The Raft dialer of a node in a browser, and the addresses of nodes in tabs. */
import type { Dialer, Link, LinkEvents } from '../../../platform/links.ts';
import { hasSuffix } from './custom-links.ts';
import { dialServer } from './server-link.ts';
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
