/**
 * The HTTP fast path on Node. A request that has fully arrived and needs no normalization reaches
 * the API without a web `Request` object. This file rejects nothing: all other requests go through
 * Hono's adapter.
 */
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http';
import type { ApiRequest, RequestHeaders } from '../../api/http-types.ts';

const METHODS: ReadonlySet<string> = new Set(['POST', 'GET', 'PUT', 'DELETE']);
const NO_BYTES = new Uint8Array(0);

/** Caches the last normalized URL, which most requests repeat. */
let last = { host: 'localhost', target: '/', url: 'http://localhost/' };

/**
 * Consumes the body of `incoming`. Returns null, consuming nothing, if the request needs the
 * adapter.
 */
export function fastPathRequest(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): ApiRequest | null {
  const { headers, method = '' } = incoming;
  if (!incoming.complete || incoming.destroyed || !METHODS.has(method)) return null;
  if (method === 'GET' && incoming.readableLength > 0) return null;
  // For some repeated headers Node keeps only the first value, whereas `Headers` joins them.
  if (2 * Object.keys(headers).length !== incoming.rawHeaders.length) return null;
  const url = normalUrl(headers.host ?? '', incoming.url ?? '');
  if (url === null) return null;
  const { encrypted } = incoming.socket as { readonly encrypted?: boolean };
  return new BufferedRequest(encrypted ? `https${url.slice(4)}` : url, incoming, outgoing);
}

/** Returns null if URL parsing would change the host or the target. */
function normalUrl(host: string, target: string): string | null {
  if (host === last.host && target === last.target) return last.url;
  const url = `http://${host}${target}`;
  if (!URL.canParse(url)) return null;
  const parsed = new URL(url);
  if (parsed.host !== host || parsed.pathname + parsed.search !== target) return null;
  last = { host, target, url: parsed.href };
  return last.url;
}

class NodeHeaders implements RequestHeaders {
  readonly #headers: IncomingHttpHeaders;

  constructor(headers: IncomingHttpHeaders) {
    this.#headers = headers;
  }

  get(name: string): string | null {
    const value = this.#headers[name];
    return typeof value === 'string' ? value : null;
  }

  has(name: string): boolean {
    return this.get(name) !== null;
  }
}

class BufferedRequest implements ApiRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: RequestHeaders;
  readonly arrived: Uint8Array<ArrayBuffer>;
  readonly #outgoing: ServerResponse;
  #web: Response | undefined;
  #signal: AbortSignal | undefined;

  constructor(url: string, incoming: IncomingMessage, outgoing: ServerResponse) {
    this.method = incoming.method!;
    this.url = url;
    this.headers = new NodeHeaders(incoming.headers);
    this.arrived = incoming.read(incoming.readableLength) ?? NO_BYTES;
    this.#outgoing = outgoing;
  }

  get body(): Request['body'] {
    this.#web ??= new Response(this.method === 'GET' ? null : this.arrived);
    return this.#web.body;
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return new Uint8Array(this.arrived).buffer;
  }

  get signal(): AbortSignal {
    if (this.#signal === undefined) {
      const controller = new AbortController();
      this.#signal = controller.signal;
      this.onHangUp(() => controller.abort());
    }
    return this.#signal;
  }

  onHangUp(listener: () => void): () => void {
    const outgoing = this.#outgoing;
    function closed(): void {
      if (!outgoing.writableFinished) listener();
    }
    if (outgoing.destroyed) closed();
    else outgoing.on('close', closed);
    return () => outgoing.off('close', closed);
  }
}
