/** Dials a WebSocket for callers that have no HTTP fallback. */
import type { Link } from '../../platform/links.ts';
import { diagnoseUrl } from './diagnose-url.ts';
import type { ClientLinkEvents, NodeProblem } from './runtime.ts';
import { dialWebSocket, type WebSocketConstructor } from './websocket.ts';

/**
 * The standard WebSocket hides why a handshake failed, so a failed dial probes the server. A
 * rejected origin or a missing database is then reported through `refused`.
 */
export function dialAndProbe(
  webSocket: WebSocketConstructor,
  url: string,
  events: ClientLinkEvents,
): Link {
  let isOpen = false;
  let isClosed = false;
  const probe = new AbortController();

  function send(...[input, init]: Parameters<typeof fetch>): Promise<Response> {
    init?.signal?.addEventListener('abort', () => probe.abort());
    return fetch(input, { ...init, signal: probe.signal });
  }

  function refuse(problem: NodeProblem): void {
    if (events.refused) events.refused(problem);
    else events.closed(problem.detail);
  }

  async function failed(reason: string): Promise<void> {
    const problem = await diagnoseUrl(url, send).catch(() => null);
    if (isClosed) return;
    if (problem === null) events.closed(reason);
    else refuse(problem);
  }

  const link = dialWebSocket(webSocket, url, {
    opened() {
      isOpen = true;
      events.opened();
    },
    message: (bytes) => events.message(bytes),
    refused: (problem) => refuse({ code: 'NOT_SUPPORTED', ...problem }),
    ...(events.threw && { threw: (error: unknown) => events.threw!(error) }),
    closed: (reason) => (isOpen ? events.closed(reason) : void failed(reason)),
  });
  return {
    send: (bytes) => link.send(bytes),
    get bufferedBytes() {
      return link.bufferedBytes;
    },
    close(reason) {
      isClosed = true;
      probe.abort();
      link.close(reason);
    },
  };
}
