/** The HTTP fast path must behave like Hono's adapter. */

import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { gateOf } from '../../../test/support/gates.ts';
import { createRecorder } from '../../../test/support/recorder-service.ts';
import { createOriginPolicy } from '../../api/access/origins.ts';
import { type Api, createApi } from '../../api/app.ts';
import { chargedResponse } from '../../api/charged-response.ts';
import type { Call, RequestEnvironment } from '../../api/context.ts';
import type { ApiRequest } from '../../api/http-types.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { refuseMalformed, serveRequests } from './requests.ts';

const SECRET = 'sixteen characters';
const CLOSE = 'connection: close';

async function listen(listener: RequestListener): Promise<Server> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server;
}

function serve(app: Api): Promise<Server> {
  return listen(serveRequests(app, 'localhost', () => undefined));
}

function serveBy(answer: (request: ApiRequest) => Promise<Response>): Promise<Server> {
  return serve({ fetch: answer, handle: answer });
}

function send(server: Server, text: string): ReturnType<typeof connect> {
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  socket.write(text);
  return socket;
}

async function exchange(server: Server, text: string): Promise<string> {
  return Buffer.concat(await send(server, text).toArray()).toString();
}

function requestText(line: string, headers: string[], body: string, chunked = false): string {
  const bytes = Buffer.byteLength(body);
  const rest =
    chunked && bytes > 0
      ? `transfer-encoding: chunked\r\n\r\n${bytes.toString(16)}\r\n${body}\r\n0\r\n\r\n`
      : `content-length: ${bytes}\r\n\r\n${body}`;
  return [`${line} HTTP/1.1`, ...headers.filter(Boolean), rest].join('\r\n');
}

function api(authenticated: boolean): Api {
  let now = 0;
  const service = createRecorder();
  const gate = gateOf(service, { secret: SECRET, monotonicMs: () => (now += 1000) });
  return createApi({
    service,
    about: { version: '1' },
    gate: authenticated ? gate : gateOf(service),
    origins: createOriginPolicy({ origins: ['https://app.example'], url: '', authenticated }),
    limits: { ...DEFAULT_LIMITS, maxBodyBytes: 1000 },
  });
}

function mostly(usual: string, ...others: string[]): fc.Arbitrary<string> {
  return fc.oneof({ arbitrary: fc.constant(usual), weight: 3 }, fc.constantFrom(...others));
}

const requests = fc
  .tuple(
    mostly('POST', 'GET', 'HEAD', 'PUT', 'OPTIONS'),
    mostly(
      '/v1/query',
      '/v1/execute',
      '/v1/x/../query',
      '/v1/%71uery',
      '/v1\\query',
      '/v1/query?a=1',
      '/v1/query#a',
      '//v1/query',
      '*',
      '/livez',
    ),
    mostly(
      'localhost:4001',
      'LOCALHOST',
      'localhost:80',
      'a@localhost',
      'localhost/v1',
      '[::1]:1',
      '127.1',
      'other.example',
      '',
    ),
    mostly(`Authorization: Bearer ${SECRET}`, '', 'authorization: Bearer no'),
    mostly('Content-Type: application/json ', '', 'content-type: text/plain'),
    mostly(
      '',
      'origin: https://app.example',
      'origin: https://other.example',
      'host: other.example',
      'authorization: Bearer no',
      'content-type: text/plain',
      'content-encoding: gzip',
    ),
    mostly('{"sql":"SELECT \'ä\'"}', '', 'null', '{', '{"sq":1}', `{"sql":"${'x'.repeat(1000)}"}`),
    fc.boolean(),
  )
  .map(([method, target, host, token, type, more, body, chunked]) =>
    requestText(`${method} ${target}`, [`host: ${host}`, token, type, more, CLOSE], body, chunked),
  );

/** The response's lines, ignoring header order and the date. */
function linesOf(answer: string): string[] {
  return answer
    .split('\r\n')
    .filter((line) => !line.startsWith('Date:'))
    .sort();
}

test.each([true, false])('the fast path responds like the adapter; token: %s', async (token) => {
  const [app, other] = [api(token), api(token)];
  const direct = vi.spyOn(app, 'handle');
  const ours = await serve(app);
  const adapter = await listen(
    getRequestListener((request) => other.fetch(request), {
      hostname: 'localhost',
      overrideGlobalObjects: false,
      errorHandler: refuseMalformed,
    }),
  );
  const statuses = new Set<string>();
  const property = fc.property(requests, async (text) => {
    const [got, wanted] = await Promise.all([exchange(ours, text), exchange(adapter, text)]);
    expect(linesOf(got)).toEqual(linesOf(wanted));
    expect(got.slice(0, 12)).toBe(wanted.slice(0, 12));
    statuses.add(got.slice(9, 12));
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
  expect(direct.mock.calls.length).toBeGreaterThan(100);
  expect([...statuses]).toEqual(expect.arrayContaining(['200', '400', '403', '405', '413']));
});

test('pipelined writes keep their order across the fast path and the adapter', async () => {
  const service = createRecorder();
  const write = vi.spyOn(service, 'write');
  const server = await serve(
    createApi({ service, gate: gateOf(service), about: { version: '1' } }),
  );
  const numbers = Array.from({ length: 100 }, (_, i) => i + 1);
  const texts = numbers.map((n) => {
    const host = n % 7 === 0 ? 'host: LOCALHOST' : 'host: localhost';
    const headers = [host, 'content-type: application/json', n === 100 ? CLOSE : ''];
    return requestText('POST /v1/execute', headers, `{"sql":"x","timeoutMs":${n}}`);
  });
  expect((await exchange(server, texts.join(''))).match(/200 OK/g)).toHaveLength(100);
  expect(write.mock.calls.map(([{ timeoutMs }]) => timeoutMs)).toEqual(numbers);
});

test('a buffered body can be read as a stream, and a disconnect aborts the signal', async () => {
  const seen: ApiRequest[] = [];
  const server = await serveBy((request) => new Promise(() => seen.push(request)));
  const socket = send(server, requestText('POST /', ['host: localhost'], 'ä'));
  const { arrived, body, signal } = await vi.waitUntil(() => seen[0], 10_000);
  expect(arrived).toHaveLength(2);
  expect(await new Response(body).text()).toBe('ä');
  expect(signal.aborted).toBe(false);
  socket.destroy();
  await once(signal, 'abort');
});

/** A response of a token that does not end, with a body that never arrives. */
function heldFor(request: ApiRequest, claim = { close() {} }): Response {
  const call = { caller: { onEnd: () => () => {} }, claim, request } as unknown as Call<unknown>;
  return chargedResponse(call, new Response(new ReadableStream()));
}

test('a streamed response that was cut fails if no server cancels it', async () => {
  const request = new Request('http://localhost/', { signal: AbortSignal.abort() });
  await expect(heldFor(request).text()).rejects.toMatchObject({ code: 'ABORTED' });
});

test.each([
  ['the fast path', 'localhost'],
  ["Hono's adapter", 'LOCALHOST'],
])('a client that leaves before its streamed response logs no error, on %s', async (_, host) => {
  const logged = vi.spyOn(console, 'error').mockImplementation(() => {});
  onTestFinished(() => logged.mockRestore());
  const claim = { close: vi.fn() };
  let hasArrived = false;
  const server = await serveBy(async (request) => {
    hasArrived = true;
    await once(request.signal, 'abort');
    return heldFor(request, claim);
  });
  const socket = send(server, requestText('GET /', [`host: ${host}`], ''));
  await vi.waitUntil(() => hasArrived, 10_000);
  socket.destroy();
  // The second release follows the server's cancellation of the body.
  await vi.waitUntil(() => claim.close.mock.calls.length + logged.mock.calls.length > 1, 10_000);
  expect(logged).not.toHaveBeenCalled();
});

test.each([
  ['the fast path', 'localhost'],
  ["Hono's adapter", 'LOCALHOST'],
])('a response whose token ends is left incomplete and logs no error, on %s', async (_, host) => {
  const logged = vi.spyOn(console, 'error').mockImplementation(() => {});
  onTestFinished(() => logged.mockRestore());
  const caller = {
    onEnd(end: () => void) {
      end();
      return () => {};
    },
  };
  async function answer(request: ApiRequest, environment?: RequestEnvironment): Promise<Response> {
    const call = { caller, claim: { close() {} }, request } as unknown as Call<unknown>;
    return chargedResponse(call, new Response(new ReadableStream()), environment?.outgoing);
  }
  const server = await serve({ fetch: answer, handle: answer });
  const text = await exchange(server, requestText('GET /', [`host: ${host}`], ''));
  expect(text).toMatch(/chunked/);
  expect(text).not.toMatch(/\r\n0\r\n\r\n$/);
  expect(logged).not.toHaveBeenCalled();
});

test('a client that half-closes after its request still gets an immediate response', async () => {
  const socket = send(await serve(api(false)), requestText('GET /livez', ['host: localhost'], ''));
  expect(String(await socket.end().toArray())).toContain('200 OK');
});
