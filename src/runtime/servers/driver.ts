/** What differs between the runtimes that are servers: Node, Deno and Bun. Files, which all of them have as Node does, do not. */
import type { ClientRuntime } from '../../client/remote/runtime.ts';
import type { Platform } from '../../platform/contract.ts';
import type { Dialer } from '../../platform/links.ts';
import type { ReaderThreads } from '../../platform/reader-threads.ts';
import type { ListenOptions, NodeServer } from './listening.ts';
import type { UpgradeOptions } from './upgrade-rules.ts';

/** A runtime that is a server. */
export interface ServerDriver {
  readonly platform: Platform;
  /** Threads for long reads; absent where there are none. */
  readonly threads?: ReaderThreads | undefined;
  /** Bytes of the longest WebSocket message that its server takes; absent: any. */
  readonly messageBytes?: number | undefined;
  /** Loads what others see of a node, where somebody can come. */
  faces(): Promise<typeof import('./faces.ts')>;
  /** Opens links to peers; `maxPayload` is the bytes of one message. */
  createDialer(options: { readonly maxPayload: number }): Dialer | Promise<Dialer>;
  /** How an observer dials its cluster; absent: with the runtime's WebSocket. */
  readonly dialCluster?: ClientRuntime['dial'] | undefined;
  /** Of a node that has `tls`: when its certificate ends (milliseconds since 1970), and a look at its files now. */
  readonly certificates?:
    | { readonly expiresAt: number | null; reload(): Promise<void> }
    | undefined;
  /** Binds a port. Rejects with `CONFIG_INVALID` when it is taken or not allowed. */
  listen(options: ListenOptions): Promise<NodeServer>;
  /** WebSocket upgrades for a server that somebody else runs. */
  mount(options: UpgradeOptions): Mount;
}

/** A structural subset of Node's `http.IncomingMessage`, so that projects without `@types/node` compile. */
export interface UpgradeRequest {
  /** The HTTP method. */
  readonly method?: string | undefined;
  /** The path and query string. */
  readonly url?: string | undefined;
  /** The headers, by lower-case name. */
  readonly headers: { readonly [name: string]: string | string[] | undefined };
  /** The header names and values as received, alternating. */
  readonly rawHeaders: string[];
}

/** A structural subset of Node's `stream.Duplex`. */
export interface UpgradeSocket {
  /** Writes to the socket. */
  write(chunk: string | Uint8Array): boolean;
  /** Closes the socket immediately. */
  destroy(error?: Error): unknown;
}

/** The upgrades of a node in somebody else's server, in the way of the runtime. */
export interface Mount {
  /** Of Node's servers. */
  handle?(request: UpgradeRequest, socket: UpgradeSocket, head: Uint8Array): boolean;
  /** Of servers that speak `fetch`: null when the request is no upgrade of ours. */
  upgrade?(request: Request, server: unknown): Response | null;
  /** What Bun wants beside. */
  readonly websocket?: BunWebSockets | undefined;
  /** Refuses new upgrades and asks the sockets of clients to close. */
  close(): void;
  /** Cuts what is still open. */
  terminate(): void;
}

/** The handlers for `Bun.serve({ websocket })`. Pass the object to Bun unchanged. */
export interface BunWebSockets {
  /** Called by Bun for each incoming message. */
  message(socket: unknown, data: unknown): void;
}
