/** Forwards a client's request from the Worker to a Durable Object. */
import { QuorliteError } from '../../util/error.ts';
import type { Fetcher } from './contract.ts';
import { callObject } from './platform-errors.ts';

/** Bodies are buffered before the token is checked, so this is no more than a request may hold in headers. */
const BUFFERED_BYTES_MAX = 16 * 1024;

/** The path of `url` without `basePath`. Throws `NOT_FOUND` for a path outside it. */
export function pathBelow(url: URL, basePath: string): string {
  const base = new URL(basePath, url).pathname.replace(/\/$/, '');
  if (`${url.pathname}/`.startsWith(`${base}/`)) return url.pathname.slice(base.length) || '/';
  throw new QuorliteError('NOT_FOUND', `the path of the request is not below ${base}`);
}

/**
 * An object refuses a request, for example for its token, without reading the body. If the Worker is still streaming that
 * body, workerd throws and closes the connection, and under `wrangler dev` the next request can fail
 * (https://github.com/cloudflare/workerd/issues/918). Short bodies are therefore read first.
 */
export async function forwardToObject(stub: Fetcher, request: Request): Promise<Response> {
  const length = Number(request.headers.get('content-length') ?? Infinity);
  const isShort = request.body !== null && length <= BUFFERED_BYTES_MAX;
  if (!isShort) return callObject(stub, request);
  return callObject(stub, new Request(request, { body: await request.arrayBuffer() }));
}
