/**
 * Dials a WebSocket, and falls back to HTTP requests. Proxies without WebSocket support refuse or
 * ignore the upgrade. A busy node looks the same, and requests would add to its load, so the
 * upgrade stays pending until a request succeeds.
 */
import { maySendToken } from '../../wire/access/token-format.ts';
import { diagnoseUrl } from './diagnose-url.ts';
import { dialHttp, type HttpLinkOptions } from './http-link.ts';
import { setLenientTimeout } from './lenient-timeout.ts';
import type { ClientLink, ClientRuntime, NodeProblem } from './runtime.ts';
import { dialWebSocket, type WebSocketConstructor } from './websocket.ts';

export interface WebDialerOptions extends Omit<HttpLinkOptions, 'token'> {
  /** Undefined selects HTTP only. */
  readonly webSocket: WebSocketConstructor | undefined;
  monotonicMs(): number;
}

/** Delay before HTTP is tried alongside a pending upgrade. */
const FALLBACK_DELAY_MS = 1_500;
/** How long an address that works only over HTTP is not asked for another upgrade. */
const REFUSED_MS = 60_000;

export function createWebDialer(options: WebDialerOptions): ClientRuntime['dial'] {
  const { webSocket, timers, monotonicMs, fetch, timeZone } = options;
  if (webSocket === undefined)
    return (url, events, token) => dialHttp(url, { fetch, timers, token, timeZone }, events);
  /** For each address, the time until which WebSockets are not tried. */
  const refused = new Map<string, number>();
  /** The addresses whose latest connection was a WebSocket. */
  const upgraded = new Set<string>();

  return (url, events, token) => {
    const http = { fetch, timers, token, timeZone };
    if ((refused.get(url) ?? 0) > monotonicMs()) return dialHttp(url, http, events);
    let link: ClientLink;
    let isOpen = false;
    let isOver = false;
    let isRacing = false;

    function fail(reason: string): void {
      socket.close();
      events.closed(reason);
    }

    function refuse(problem: NodeProblem): void {
      socket.close();
      if (events.refused) events.refused(problem);
      else events.closed(problem.detail);
    }

    function threw(error: unknown): void {
      stopWaiting();
      socket.close();
      if (events.threw) events.threw(error);
      else events.closed(String(error));
    }

    /**
     * The token must not be sent over this connection, but the server can be identified without it.
     */
    async function withoutHttp(reason: string): Promise<void> {
      const problem = await diagnoseUrl(url, fetch);
      if (isOver || isOpen) return;
      if (problem !== null) refuse(problem);
      else fail(`${reason} (without a WebSocket, a token needs https)`);
    }

    /** `reason` is why the WebSocket failed; '' if the runtime could not create one. */
    function fallBackToHttp(reason: string): void {
      if (isRacing) return;
      isRacing = true;
      stopWaiting();
      if (!maySendToken(token, url)) {
        withoutHttp(reason).catch(threw);
        return;
      }
      let hasResponded = false;
      link = dialHttp(url, http, {
        opened: () => events.opened(),
        message(bytes) {
          // A cut or a restart may have hit only the upgrade. Transfers over HTTP do not resume.
          const wasStarting = /refused/i.test(reason) && !refused.has(url);
          if (!hasResponded && (upgraded.delete(url) || wasStarting)) {
            refused.set(url, 0);
            link.close();
            fail(reason);
            return;
          }
          if (!hasResponded) {
            socket.close();
            refused.set(url, monotonicMs() + REFUSED_MS);
          }
          hasResponded = true;
          events.message(bytes);
        },
        receiving: (bytes) => events.receiving?.(bytes),
        rttMs: () => events.rttMs?.() ?? 0,
        refused: refuse,
        threw,
        closed: (problem) => fail(hasResponded ? problem : reason || problem),
      });
    }

    const stopWaiting = setLenientTimeout(timers, FALLBACK_DELAY_MS, () =>
      fallBackToHttp('no response to the WebSocket upgrade'),
    );
    const socket: ClientLink = dialWebSocket(webSocket, url, {
      opened() {
        stopWaiting();
        if (link !== socket) link.close();
        link = socket;
        isOpen = true;
        upgraded.add(url);
        events.opened();
      },
      message: (bytes) => events.message(bytes),
      refused: (problem) => {
        stopWaiting();
        if ('code' in problem) return refuse(problem as NodeProblem);
        const { detail } = problem;
        refuse({ code: 'NOT_SUPPORTED', detail: `no Quorlite node at ${url}: ${detail}` });
      },
      // A runtime may define `WebSocket` without supporting it.
      threw: (error) => (maySendToken(token, url) ? fallBackToHttp('') : threw(error)),
      closed(reason) {
        if (isOpen) return events.closed(reason);
        events.advanced?.();
        fallBackToHttp(reason);
      },
    });
    link = socket;
    return {
      send: (bytes) => link.send(bytes),
      get bufferedBytes() {
        return link.bufferedBytes;
      },
      get carriesToken() {
        return link.carriesToken;
      },
      get isUploading() {
        return link.isUploading;
      },
      close(reason) {
        isOver = true;
        stopWaiting();
        socket.close(reason);
        if (link !== socket) link.close(reason);
      },
    };
  };
}
