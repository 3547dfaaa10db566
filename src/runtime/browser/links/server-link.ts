/** WebSocket links from a browser to a server. */

import { diagnoseUrl } from '../../../client/remote/diagnose-url.ts';
import { dialWebSocket } from '../../../client/remote/websocket.ts';
import type { Link, LinkEvents } from '../../../platform/links.ts';

/**
 * Browsers hide why a handshake failed, so a failed dial probes the server. A rejected origin is
 * reported through `refused`.
 */
export function dialServer(url: string, events: LinkEvents): Link {
  let isOpen = false;
  async function closed(reason: string): Promise<void> {
    const problem = isOpen ? null : await diagnoseUrl(url).catch(() => null);
    if (problem !== null && events.refused) events.refused(problem);
    else events.closed(reason);
  }
  return dialWebSocket(globalThis.WebSocket, url, {
    opened() {
      isOpen = true;
      events.opened();
    },
    message: (bytes) => events.message(bytes),
    closed: (reason) => void closed(reason),
  });
}
