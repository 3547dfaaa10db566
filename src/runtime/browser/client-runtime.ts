/**
 * The client runtime in a browser, which dials `.tab` URLs through tab links and servers by
 * WebSocket.
 */
import type { ClientRuntime } from '../../client/remote/runtime.ts';
import type { Platform } from '../../platform/contract.ts';
import { isTabUrl, tabClientAddress } from './links/dialer.ts';
import { dialServer } from './links/server-link.ts';
import type { TabLinks } from './links/tab-links.ts';

/** The caller remains responsible for closing `tabs`. */
export function browserClientRuntime(
  tabs: TabLinks,
  { clock, timers, entropy }: Pick<Platform, 'clock' | 'timers' | 'entropy'>,
): ClientRuntime {
  return {
    monotonicMs: () => clock.monotonicMs(),
    timers,
    entropy,
    dial: (url, events) =>
      isTabUrl(url) ? tabs.dial(tabClientAddress(url), events) : dialServer(url, events),
  };
}
