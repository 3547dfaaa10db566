/** One node as the proxy knows it: how to reach it, what it said last, and who depends on it. */
import { Agent, type ClientRequest, type OutgoingHttpHeaders, request } from 'node:http';
import { request as secureRequest } from 'node:https';
import { WebSocket } from 'ws';
import type { Credentials } from '../../client/remote/credentials.ts';
import { addressOfUrl, basePathOf, type HostPort } from '../../config/address.ts';
import { RAFT_SOCKET_OPTIONS } from '../../runtime/node/links.ts';
import { STREAM_PATH } from '../../wire/stream.ts';
import { IDLE_MS } from '../limits.ts';

/** How connections to a node are pooled. */
export const POOLING = { keepAlive: true, timeout: IDLE_MS, noDelay: true } as const;

/** `unready` nodes answer, but have no leader, catch up or stop. */
export type Health = 'ready' | 'unready' | 'down';

/** A node, or the proxy's own copy. */
export class Upstream {
  readonly url: string;
  /** Its number; 0 before it has said so, and for observers. */
  id = 0;
  /** Whom it takes for the leader; 0 for nobody. */
  leader = 0;
  /** Its cluster; '' before it has said so. */
  history = '';
  health: Health = 'down';
  /** Why it is not ready. */
  problem = '';
  /** The copy's own; a node has none here. */
  credentials: Credentials | null = null;
  /** What ends each request and socket that is open to it. */
  readonly users: Set<() => void> = new Set();
  readonly #address: HostPort;
  readonly #basePath: string;
  readonly #agent: Agent;
  readonly #request: typeof request;

  constructor(url: string, agent: Agent = new Agent(POOLING)) {
    this.url = url;
    this.#address = addressOfUrl(url);
    this.#basePath = basePathOf(url);
    this.#agent = agent;
    this.#request = url.startsWith('https:') ? secureRequest : request;
  }

  /** Begins a request. */
  request(method: string, target: string, headers: OutgoingHttpHeaders): ClientRequest {
    const { host, port } = this.#address;
    const path = this.#basePath + target;
    return this.#request({ host, port, method, path, headers, agent: this.#agent });
  }

  /** Opens a WebSocket of the client protocol. */
  dial(headers: OutgoingHttpHeaders): WebSocket {
    return new WebSocket(this.url.replace(/^http/, 'ws') + STREAM_PATH, {
      ...RAFT_SOCKET_OPTIONS,
      headers,
      agent: this.#agent,
      // The node bounds its answers.
      maxPayload: 0,
    });
  }

  /** Ends all that is open to it. */
  cut(): void {
    for (const end of [...this.users]) end();
  }

  close(): void {
    this.cut();
    this.#agent.destroy();
  }
}
