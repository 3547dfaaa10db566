/** `fetch` to a node's API without `Request` and `Response`, whose streams cost more than a write on Node.js. */
import type { Api } from '../../../src/api/app.ts';
import { BufferedResponse } from '../../../src/api/http-types.ts';

const NEVER_ABORTED = new AbortController().signal;
const encoder = new TextEncoder();

export async function fetchFrom(app: Api, url: string, init: RequestInit = {}): Promise<Response> {
  const arrived = bytesOf((init.body ?? '') as string | Uint8Array);
  const response = await app.handle({
    url,
    method: init.method ?? 'GET',
    headers: headersOf({ ...init.headers, 'content-length': String(arrived.length) }),
    arrived,
    get body() {
      return new Response(arrived).body;
    },
    arrayBuffer: async () => arrived.buffer,
    signal: NEVER_ABORTED,
    onHangUp: () => () => {},
  });
  if (!(response instanceof BufferedResponse)) return response;
  const { status, headers } = response;
  const body = bytesOf(response.body);
  return {
    status,
    ok: status < 300,
    headers: headersOf({ ...headers, 'content-length': String(body.length) }),
    text: async () => Buffer.from(body).toString(),
    arrayBuffer: async () => body.buffer,
  } as Response;
}

function bytesOf(body: string | Uint8Array): Uint8Array<ArrayBuffer> {
  return typeof body === 'string' ? encoder.encode(body) : new Uint8Array(body);
}

/** The names must be in lower case. */
function headersOf(fields: object): Pick<Headers, 'get' | 'has'> {
  const values = new Map<string, string>(Object.entries(fields));
  return { get: (name) => values.get(name) ?? null, has: (name) => values.has(name) };
}
