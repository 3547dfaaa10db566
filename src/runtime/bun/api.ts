/** Types for the subset of Bun's API that is used, since Bun's own types are not a dependency. */

/** A WebSocket that `Bun.serve` accepted. */
export interface BunSocket<T> {
  data: T;
  binaryType: 'uint8array';
  readonly readyState: number;
  /** Returns the bytes sent, −1 if some were buffered, or 0 if the message was dropped. */
  send(message: Uint8Array | string): number;
  getBufferedAmount(): number;
  close(code: number, reason: string): void;
  terminate(): void;
}

export interface BunSocketHandlers<T> {
  readonly maxPayloadLength: number;
  readonly backpressureLimit: number;
  readonly closeOnBackpressureLimit: boolean;
  readonly idleTimeout: number;
  readonly sendPings: boolean;
  readonly perMessageDeflate: boolean;
  open(socket: BunSocket<T>): void;
  message(socket: BunSocket<T>, data: Uint8Array | string): void;
  drain(socket: BunSocket<T>): void;
  close(socket: BunSocket<T>, code: number, reason: string): void;
}

export interface BunServer {
  readonly port: number;
  /** Upgrades a request. The WebSocket is passed to the `open` handler. */
  upgrade(
    request: Request,
    options: { readonly data: unknown; readonly headers?: Record<string, string> },
  ): boolean;
  requestIP(request: Request): { readonly address: string; readonly port: number } | null;
  /** Sets the idle timeout of a request's connection. 0 disables it. */
  timeout(request: Request, seconds: number): void;
  /**
   * Stops accepting, and resolves when requests in flight have completed. `cut` closes connections
   * immediately.
   */
  stop(cut: boolean): Promise<void>;
}

export interface BunApi {
  serve(options: {
    /** Identifies the server across reloads of `bun --hot`. Null opts out. */
    readonly id?: null;
    readonly hostname: string;
    readonly port: number;
    readonly reusePort?: boolean;
    readonly development?: boolean;
    readonly idleTimeout?: number;
    readonly maxRequestBodySize?: number;
    readonly fetch: (request: Request, server: BunServer) => Response | Promise<Response>;
    readonly error?: (error: unknown) => Response;
    readonly websocket?: object;
  }): BunServer;
}

export function bunApi(): BunApi {
  return (globalThis as unknown as { readonly Bun: BunApi }).Bun;
}
