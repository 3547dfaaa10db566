/** Links of peers, observers and clients over TLS, and what they say when a certificate is in the way. */
import { type ClientOptions, WebSocket } from 'ws';
import type {
  ClientLink,
  ClientLinkEvents,
  ClientRuntime,
  NodeProblem,
} from '../../client/remote/runtime.ts';
import type { WebSocketConstructor } from '../../client/remote/websocket.ts';
import type { DialOptions, Tls } from './tls.ts';

type Dial = ClientRuntime['dial'];

/** Failures that waiting does not mend, by the words of the runtimes, with what does. */
const REMEDIES: readonly (readonly [RegExp, string])[] = [
  [
    /expired|not yet valid/i,
    'renew the certificate of the node, or correct the clocks of both machines',
  ],
  [/altnames/i, 'use a host name that the certificate of the node covers'],
  [/tls\.peers/, 'add the name to tls.peers if the node belongs to the cluster'],
  [
    /certificate/i,
    'the node may belong to another cluster; compare tls (fingerprint, ca, secret) on both sides',
  ],
  [
    /wrong.version.number|corrupt message|packet length/i,
    'the node does not use TLS; set tls in its configuration',
  ],
  [/response: 403/, 'the node rejected the client certificate; see its log for the reason'],
];

/** Dials as `dialWith` does, once it is known whom to trust. */
export function secureDial(tls: Tls, dialWith: (options: DialOptions) => Dial): Dial {
  return (url, events) => {
    const life = new AbortController();
    const told = explaining(url, events);
    let link: ClientLink | null = null;
    let limit: number | null = null;

    async function begin(): Promise<void> {
      const secure = tls.secureUrl(url);
      const options = await tls.optionsFor(secure, life.signal);
      if (life.signal.aborted) return;
      link = dialWith(options)(secure, told);
      link.limitIncoming?.(limit);
    }

    begin().catch((error: NodeJS.ErrnoException) => {
      if (!life.signal.aborted) told.closed(error.message || `${error.code}`);
    });
    return {
      send: (bytes) => link?.send(bytes),
      get bufferedBytes() {
        return link?.bufferedBytes ?? 0;
      },
      get carriesToken() {
        return link?.carriesToken;
      },
      limitIncoming(bytes) {
        limit = bytes;
        link?.limitIncoming?.(bytes);
      },
      close(reason) {
        life.abort();
        link?.close(reason);
      },
    };
  };
}

/** WebSockets of the web's kind with the options of the moment; no runtime's own takes them in the same way. */
export function webSocketWith(options: () => DialOptions): WebSocketConstructor {
  return class extends WebSocket {
    constructor(url: string) {
      super(url, socketOptions(options()));
    }
  };
}

/** The types of `ws` are wrong about `checkServerIdentity`, which it only hands on. */
export function socketOptions(options: DialOptions): ClientOptions {
  return options as unknown as ClientOptions;
}

/** Turns a failed handshake into a refusal, which is told, where a lost connection is quietly dialled again. */
function explaining(url: string, events: ClientLinkEvents): ClientLinkEvents {
  let wasHeard = false;
  function refused(problem: NodeProblem): void {
    if (events.refused) events.refused(problem);
    else events.closed(problem.detail);
  }
  return {
    opened: () => events.opened(),
    message(bytes) {
      wasHeard = true;
      events.message(bytes);
    },
    drained: () => events.drained?.(),
    refused,
    closed(reason) {
      const hint = wasHeard ? undefined : REMEDIES.find(([words]) => words.test(reason))?.[1];
      if (hint === undefined) return events.closed(reason);
      const short = /SSL routines:\w*:([^:]+)/.exec(reason)?.[1] ?? reason.split(';')[0];
      const detail = `TLS connection to ${new URL(url).host} failed: ${short}`;
      refused({ code: 'CONFIG_INVALID', detail, hint });
    },
  };
}
