/** One node as the proxy knows it: how to reach it, what it said last, and who depends on it. */
import { connect, isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls';
import { WebSocket } from 'ws';
import type { Credentials } from '../../client/remote/credentials.ts';
import { addressOfUrl, basePathOf } from '../../config/address.ts';
import { RAFT_SOCKET_OPTIONS } from '../../runtime/node/links.ts';
import { STREAM_PATH } from '../../wire/stream.ts';
import { IDLE_MS } from '../limits.ts';
import type { HeaderFields } from './answer-parser.ts';
import { type NodeAnswer, NodeConnection, type NodeRequest } from './connection.ts';

/** `unready` nodes answer, but have no leader, catch up or stop. */
export type Health = 'ready' | 'unready' | 'down';

/** Whom to trust at a URL with `https:`, and which certificate to show. */
export type Trust = (url: string) => Promise<ConnectionOptions>;

/** A request on its way. */
export interface Sending {
  readonly answer: Promise<NodeAnswer>;
  /** Whether any of it may have reached the node. */
  isSent(): boolean;
  abort(): void;
}

/** A node, or the proxy's own copy. */
export class Upstream {
  readonly url: string;
  readonly basePath: string;
  /** Its number; 0 before it has said so, and for observers. */
  id = 0;
  /** Whom it takes for the leader; 0 for nobody. */
  leader = 0;
  /** Its cluster; '' before it has said so. */
  history = '';
  health: Health = 'down';
  /** Why it is not ready. */
  problem = '';
  /** A connection was made since it was last seen to check tokens: it may have met another process. */
  hasReconnected = false;
  /** The copy's own; a node has none here. */
  credentials: Credentials | null = null;
  /** What ends each request and socket that is open to it. */
  readonly users: Set<() => void> = new Set();
  readonly #trust: Trust | undefined;
  /** Longest idle first. */
  readonly #idle: NodeConnection[] = [];
  #secure: ConnectionOptions | null = null;

  constructor(url: string, trust?: Trust) {
    this.url = url;
    this.basePath = basePathOf(url);
    this.#trust = trust;
  }

  /** Closes idle connections and takes renewed certificates. Call it before the first use, and from time to time. */
  async refresh(): Promise<void> {
    const old = performance.now() - IDLE_MS;
    while (this.#idle[0] && this.#idle[0].idleSince < old) this.#idle.shift()!.destroy();
    if (!this.url.startsWith('https:')) return;
    const { host } = addressOfUrl(this.url);
    // Else a WebSocket would take the name to check from the caller's Host header.
    this.#secure = { ...(await this.#trust?.(this.url)), servername: isIP(host) ? '' : host };
  }

  /** Opens a socket; `connected` is called when the node is known to be at its other end. */
  connect(connected: () => void): Socket {
    this.hasReconnected = true;
    const address = addressOfUrl(this.url);
    const socket = this.url.startsWith('https:')
      ? connectSecurely({ ...this.#secure, ...address }, connected)
      : connect(address, connected);
    return socket.setNoDelay(true);
  }

  /** Sends a request, on an idle connection if there is one. */
  send(request: NodeRequest): Sending {
    let connection = this.#idle.pop();
    while (connection?.isOpen === false) connection = this.#idle.pop();
    let socket: Socket | undefined;
    const abort = (): void => {
      if (this.users.has(abort))
        (connection ?? socket)?.destroy(new Error('the request was aborted'));
    };
    this.users.add(abort);
    const answer = new Promise<NodeAnswer>((answered, reject) => {
      const ended = (error: Error | null): void => {
        this.users.delete(abort);
        if (error !== null) reject(error);
        else this.#release(connection!);
      };
      const begin = (): void => {
        connection ??= new NodeConnection(socket!.off('error', ended));
        connection.send(
          { ...request, target: this.basePath + request.target },
          { answered, ended },
        );
      };
      if (connection === undefined) socket = this.connect(begin).on('error', ended);
      else begin();
    });
    return { answer, abort, isSent: () => connection !== undefined };
  }

  /** Opens a WebSocket of the client protocol. */
  dial(headers: HeaderFields): WebSocket {
    return new WebSocket(this.url.replace(/^http/, 'ws') + STREAM_PATH, {
      ...RAFT_SOCKET_OPTIONS,
      ...(this.#secure as object | null),
      headers: headers as Record<string, string>,
      // The node bounds its answers.
      maxPayload: 0,
    });
  }

  /** Ends all that is open to it. */
  cut(): void {
    for (const end of [...this.users]) end();
    for (const connection of this.#idle.splice(0)) connection.destroy();
  }

  #release(connection: NodeConnection): void {
    connection.idleSince = performance.now();
    this.#idle.push(connection);
  }
}
