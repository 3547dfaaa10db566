/**
 * When a remote client gives up WebSockets and makes plain requests instead, and for how long. Proxies that know
 * nothing of WebSockets refuse the upgrade, or leave it without an answer. So does a node that is merely busy, which
 * requests would make busier: an upgrade stays in the race until a request has been answered.
 */
import { mayCarry } from '../../wire/token-form.ts';
import { dialHttp, type HttpLinkOptions } from './http-link.ts';
import { afterPatience } from './patience.ts';
import type { ClientLink, ClientRuntime, NodeProblem } from './runtime.ts';
import { dialWebSocket, type WebSocketConstructor } from './websocket.ts';
import { whoAnswers } from './who-answers.ts';

/** What links are opened with. */
export interface WebDialerOptions extends HttpLinkOptions {
  /** Undefined: plain requests only. */
  readonly webSocket: WebSocketConstructor | undefined;
  monotonicMs(): number;
}

/** Milliseconds until a request is tried beside an upgrade without an answer. */
const PATIENCE_MS = 1_500;
/** Milliseconds for which an address that refused an upgrade, and answered a request, is not asked for another one. */
const REFUSED_MS = 60_000;

/** How a client on the web dials. */
export function createWebDialer(options: WebDialerOptions): ClientRuntime['dial'] {
  const { webSocket, token, timers, monotonicMs, fetch } = options;
  if (webSocket === undefined) return (url, events) => dialHttp(url, options, events);
  /** Until when WebSockets are not tried, by address. */
  const refused = new Map<string, number>();

  return (url, events) => {
    if ((refused.get(url) ?? 0) > monotonicMs()) return dialHttp(url, options, events);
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

    /** The token stays here; who is there can be asked without it. */
    async function withoutHttp(reason: string): Promise<void> {
      const problem = await whoAnswers(url, fetch);
      if (isOver || isOpen) return;
      if (problem !== null) refuse(problem);
      else fail(`${reason} (without a WebSocket, a token needs https)`);
    }

    function overHttp(reason: string): void {
      if (isRacing) return;
      isRacing = true;
      stopWaiting();
      if (!mayCarry(token, url)) {
        withoutHttp(reason).catch((error) => fail(String(error)));
        return;
      }
      let heard = false;
      link = dialHttp(url, options, {
        opened: () => events.opened(),
        message(bytes) {
          if (!heard) {
            socket.close();
            refused.set(url, monotonicMs() + REFUSED_MS);
          }
          heard = true;
          events.message(bytes);
        },
        refused: refuse,
        closed: (problem) => fail(heard ? problem : reason),
      });
    }

    const stopWaiting = afterPatience(timers, PATIENCE_MS, () =>
      overHttp('no response to the WebSocket upgrade'),
    );
    const socket: ClientLink = dialWebSocket(webSocket, url, {
      opened() {
        stopWaiting();
        if (link !== socket) link.close();
        link = socket;
        isOpen = true;
        events.opened();
      },
      message: (bytes) => events.message(bytes),
      refused: ({ detail }) => {
        refuse({ code: 'NOT_SUPPORTED', detail: `no Quorlite node at ${url}: ${detail}` });
      },
      closed: (reason) => (isOpen ? events.closed(reason) : overHttp(reason)),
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
      close(reason) {
        isOver = true;
        stopWaiting();
        socket.close(reason);
        if (link !== socket) link.close(reason);
      },
    };
  };
}
