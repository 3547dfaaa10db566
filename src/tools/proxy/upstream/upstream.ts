/** The proxy's view of one node: its address, last reported state and open connections. */
import { connect, isIP, Socket } from 'node:net';
import { type ConnectionOptions, connect as connectSecurely } from 'node:tls';
import { WebSocket } from 'ws';
import type { Credentials } from '../../../client/remote/credentials.ts';
import { addressOfUrl, basePathOf } from '../../../config/address.ts';
import { RAFT_SOCKET_OPTIONS } from '../../../runtime/node/links.ts';
import { requireNetPermission } from '../../../util/permissions.ts';
import { STREAM_PATH } from '../../../wire/stream/stream.ts';
import { IDLE_MS } from '../limits.ts';
import {
  type HeaderFields,
  NodeConnection,
  type NodeRequest,
  type NodeResponse,
} from './connection.ts';

/** An `unready` node responds, but has no leader, is catching up or is stopping. */
export type Health = 'ready' | 'unready' | 'down';

/** Returns the trusted authorities and the client certificate for an `https:` URL. */
export type Trust = (url: string) => Promise<ConnectionOptions>;

export interface PendingRequest {
  readonly response: Promise<NodeResponse>;
  /** Whether any part of the request may have reached the node. */
  isSent(): boolean;
  abort(): void;
}

/** A node, or the proxy's local replica. */
export class Upstream {
  readonly url: string;
  readonly basePath: string;
  /** The node id; 0 until the node reports it, and for observers. */
  id = 0;
  /** The leader that the node reports, or 0. */
  leader = 0;
  /** The history id of its cluster; '' until the node reports it. */
  history = '';
  health: Health = 'down';
  /** The duration of the latest successful probe. */
  rttMs = 0;
  /** When bytes of a response or a WebSocket message last arrived. */
  receivedAt: number = -Infinity;
  /** When a health check last got no response in time. */
  silentAt: number = -Infinity;
  /** Why it is not ready. */
  problem = '';
  /**
   * Whether a connection was opened since the last authentication check. It may have reached a
   * different process.
   */
  hasReconnected = false;
  /** Set only for the local replica. */
  credentials: Credentials | null = null;
  /** One abort callback for each open request and socket. */
  readonly inFlight: Set<() => void> = new Set();
  readonly #trust: Trust | undefined;
  /** Longest idle first. */
  readonly #idle: NodeConnection[] = [];
  readonly #sockets: Set<WebSocket> = new Set();
  #secure: ConnectionOptions | null = null;
  readonly #received = (): void => {
    this.receivedAt = performance.now();
  };

  constructor(url: string, trust?: Trust) {
    this.url = url;
    this.basePath = basePathOf(url);
    this.#trust = trust;
  }

  /**
   * Closes idle connections and reloads certificates. Call it before the first use, and
   * periodically.
   */
  async refresh(): Promise<void> {
    const old = performance.now() - IDLE_MS;
    while (this.#idle[0] && this.#idle[0].idleSince < old) this.#idle.shift()!.destroy();
    if (!this.url.startsWith('https:')) return;
    const { host } = addressOfUrl(this.url);
    // Without `servername`, a WebSocket would verify the name in the client's Host header.
    this.#secure = { ...(await this.#trust?.(this.url)), servername: isIP(host) ? '' : host };
  }

  /** Opens a socket. `connected` is called once the connection, including TLS, is established. */
  connect(connected: () => void): Socket {
    this.hasReconnected = true;
    try {
      requireNetPermission(this.url);
    } catch (error) {
      return new Socket().destroy(error as Error);
    }
    const address = addressOfUrl(this.url);
    const socket = this.url.startsWith('https:')
      ? connectSecurely({ ...this.#secure, ...address }, connected)
      : connect(address, connected);
    return socket.setNoDelay(true);
  }

  send(request: NodeRequest): PendingRequest {
    let connection = this.#idle.pop();
    while (connection?.isOpen === false) connection = this.#idle.pop();
    let socket: Socket | undefined;
    let isSent = false;
    const sending = (): void => {
      isSent = true;
    };
    const abort = (): void => {
      if (this.inFlight.has(abort))
        (connection ?? socket)?.destroy(new Error('the request was aborted'));
    };
    this.inFlight.add(abort);
    const answer = new Promise<NodeResponse>((answered, reject) => {
      const ended = (error: Error | null): void => {
        this.inFlight.delete(abort);
        if (error === null) {
          this.#release(connection!);
          return;
        }
        connection?.destroy();
        reject(error);
      };
      const begin = (): void => {
        connection ??= new NodeConnection(socket!.off('error', ended).on('data', this.#received));
        connection.send(
          { ...request, target: this.basePath + request.target },
          { sending, answered, ended },
        );
      };
      if (connection === undefined) socket = this.connect(begin).on('error', ended);
      else begin();
    });
    return { response: answer, abort, isSent: () => isSent };
  }

  dial(headers: HeaderFields, databasePath: string = ''): WebSocket {
    const socket = new WebSocket(this.url.replace(/^http/, 'ws') + databasePath + STREAM_PATH, {
      ...RAFT_SOCKET_OPTIONS,
      ...(this.#secure as object | null),
      headers: headers as Record<string, string>,
      // The node limits the size of its responses.
      maxPayload: 0,
    });
    this.#sockets.add(socket);
    return socket.on('message', this.#received).once('close', () => this.#sockets.delete(socket));
  }

  /** Closes the connections of the client protocol. Their clients reconnect, and repeat their calls exactly once. */
  closeSockets(): void {
    for (const socket of this.#sockets) socket.terminate();
  }

  disconnect(): void {
    for (const end of [...this.inFlight]) end();
    this.closeIdle();
  }

  /** Makes the next request open a new connection. If one has died silently, the idle ones may have too. */
  closeIdle(): void {
    for (const connection of this.#idle.splice(0)) connection.destroy();
  }

  #release(connection: NodeConnection): void {
    connection.idleSince = performance.now();
    this.#idle.push(connection);
  }
}
