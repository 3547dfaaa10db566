/** Types for the subset of Deno's API that is used, since Deno's own types are not a dependency. */

export interface DenoAddress {
  readonly hostname?: string;
  readonly port?: number;
}

export interface DenoServer {
  readonly addr: DenoAddress;
  readonly finished: Promise<void>;
  /** Stops accepting, and resolves when requests in flight have completed. */
  shutdown(): Promise<void>;
}

export interface DenoApi {
  serve(
    options: {
      readonly hostname: string;
      readonly port: number;
      readonly signal: AbortSignal;
      readonly onListen: () => void;
      readonly onError: (error: unknown) => Response;
      readonly automaticCompression: boolean;
    },
    handler: (
      request: Request,
      info: { readonly remoteAddr: DenoAddress },
    ) => Response | Promise<Response>,
  ): DenoServer;
  upgradeWebSocket(
    request: Request,
    options: { readonly idleTimeout: number; readonly protocol?: string | undefined },
  ): { readonly socket: WebSocket; readonly response: Response };
}

export function denoApi(): DenoApi {
  return (globalThis as unknown as { readonly Deno: DenoApi }).Deno;
}
