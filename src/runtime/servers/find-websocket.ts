/** Chooses the WebSocket implementation for clients on server runtimes. */
import { WebSocket } from 'ws';
import type { WebSocketConstructor } from '../../client/remote/websocket.ts';
import { requireNetPermission } from '../../util/permissions.ts';
import { trackClosingSocket } from './closing.ts';
import { variable } from './system.ts';

const PROXY_VARIABLES = ['HTTP_PROXY', 'HTTPS_PROXY', 'http_proxy', 'https_proxy'];

/**
 * Uses `ws`, except on Bun. Deno's native `WebSocket` splits a message over 1 KB in two, and delays the second part until
 * the first is acknowledged, which costs 40 ms. That of Node.js cannot be terminated, so a frozen server would keep the
 * process from exiting. It is used only with a configured proxy, which `ws` would bypass.
 */
export function findWebSocket(protocols: string[] = []): WebSocketConstructor {
  const usesProxy = process.versions.deno === undefined && PROXY_VARIABLES.some(variable);
  return chooseWebSocket(usesProxy, protocols);
}

/** Ignores the proxy variables. */
export function directWebSocket(): WebSocketConstructor {
  return chooseWebSocket(false, []);
}

function chooseWebSocket(usesProxy: boolean, protocols: string[]): WebSocketConstructor {
  const isNative = usesProxy || process.versions.bun !== undefined;
  const Base = isNative ? globalThis.WebSocket : WebSocket;
  return managedWebSocket((url) => new Base(url, protocols) as WebSocket);
}

/** A class whose sockets come from `open`. It needs Deno's permission first, and `allClosed` waits for its sockets. */
export function managedWebSocket(open: (url: string) => WebSocket): WebSocketConstructor {
  function create(url: string): WebSocket {
    requireNetPermission(url);
    const socket = open(url);
    const close = socket.close.bind(socket);
    socket.close = (code, reason) => {
      close(code, reason);
      trackClosingSocket(socket);
    };
    return socket;
  }
  return create as unknown as WebSocketConstructor;
}
