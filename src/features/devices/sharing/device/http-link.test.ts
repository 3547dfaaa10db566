import { setImmediate } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { ManualTime } from '../../../../../test/support/manual-time.ts';
import type { Callback } from '../../../../node/contract.ts';
import { createHttpLink, type HttpLinkOptions } from './http-link.ts';

const BINARY = { 'content-type': 'application/octet-stream' };
const OF_OBJECT = { ...BINARY, 'quorlite-sync': 'signal' };

class Socket {
  readonly send = vi.fn();
  readonly close = vi.fn();
  onopen!: () => void;
  onclose!: () => void;
  onmessage!: (event: { data: string }) => void;
}

function jwt(serial: number): string {
  const claims = JSON.stringify({ sub: 'ada', iat: 0, exp: 600 });
  return `eyJ.${Buffer.from(claims).toString('base64url')}.${serial}`;
}

function problem(code: string, detail = '', status = 400): Response {
  const headers = { 'content-type': 'application/problem+json' };
  return Response.json({ type: 'urn:quorlite:error:', code, detail, status }, { status, headers });
}

function setUp(options: Partial<HttpLinkOptions> = {}) {
  const time = new ManualTime();
  const requests: { url: string; init: RequestInit; resolve(response: Response): void }[] = [];
  const sockets: Socket[] = [];
  const results: string[] = [];
  const state = { tokens: 0, isAlive: true };
  const openSocket = vi.fn(() => sockets[sockets.push(new Socket()) - 1]);
  const link = createHttpLink({
    urls: ['https://a', 'https://b'],
    token: () => jwt(++state.tokens),
    clock: { monotonicMs: () => time.monotonicMs(), timers: time, entropy: { fill() {} } },
    network: {
      openSocket,
      fetch: (url, init) =>
        new Promise((resolve, reject) => {
          if (init!.body) requests.push({ url: String(url), init: init!, resolve });
          else if (state.isAlive) return resolve(new Response(''));
          init!.signal!.addEventListener('abort', reject);
        }),
    },
    ...options,
  });
  const done: Callback<Uint8Array> = (error) => results.push(error?.code ?? 'OK');

  async function pass(seconds = 0): Promise<void> {
    await setImmediate();
    for (let i = 0; i < seconds; i++) {
      time.advance(1000);
      await setImmediate();
    }
  }

  async function respond(response = new Response('x', { headers: OF_OBJECT })): Promise<void> {
    await pass();
    requests.at(-1)!.resolve(response);
    await pass();
  }

  async function stream(): Promise<ReadableStreamDefaultController> {
    let body!: ReadableStreamDefaultController;
    const start = (controller: typeof body) => void (body = controller);
    await respond(new Response(new ReadableStream({ start }), { headers: BINARY }));
    requests.at(-1)!.init.signal!.addEventListener('abort', () => body.error());
    return body;
  }

  const pull = (waits = true, part = 0) => link.pull(Uint8Array.of(2, part, 0), waits, done);
  const upload = (bytes: number) => link.upload(new Uint8Array(bytes), done);
  return {
    link,
    state,
    requests,
    sockets,
    openSocket,
    results,
    pass,
    respond,
    stream,
    pull,
    upload,
  };
}

describe('requests', () => {
  test('a response may take any time while bytes arrive, and a stalled one changes the node', async () => {
    const { link, pull, stream, pass, results, requests } = setUp();
    pull();
    await pass(50);
    const body = await stream();
    for (let i = 0; i < 10; i++) {
      body.enqueue(new Uint8Array(10));
      await pass(25);
    }
    expect([results, link.status?.receivedBytes]).toEqual([[], 100]);
    await pass(6);
    expect(results).toEqual(['TIMEOUT']);
    pull();
    await pass(56);
    expect(results).toEqual(['TIMEOUT', 'TIMEOUT']);
    expect(requests[1]!.url).toBe('https://b/v1/sync/pull');
  });

  test('a large upload continues while its node responds, and gets more time after a timeout', async () => {
    const { upload, pass, results, state } = setUp();
    upload(400_000);
    await pass(120);
    expect(results).toEqual([]);
    await pass(20);
    upload(400_000);
    await pass(150);
    expect(results).toEqual(['TIMEOUT']);
    state.isAlive = false;
    await pass(31);
    expect(results).toEqual(['TIMEOUT', 'TIMEOUT']);
  });

  test('an endless response is cut off', async () => {
    const { pull, stream, pass, results, requests } = setUp();
    pull();
    const body = await stream();
    const part = new Uint8Array(2 ** 20);
    for (let i = 0; i < 65; i++) body.enqueue(part);
    await pass();
    expect([results, requests[0]!.init.signal!.aborted]).toEqual([['NO_QUORUM'], true]);
  });

  test.each([
    ["a node's error", problem('NOT_READY'), 'NOT_READY'],
    ['an oversized error', problem('NOT_READY', 'x'.repeat(70_000)), 'NO_QUORUM'],
    ['a captive portal', new Response('<html>'), 'NO_QUORUM'],
    ["a proxy's 400", new Response('', { status: 400 }), 'NO_QUORUM'],
    ["a proxy's size limit", new Response('', { status: 413 }), 'ENTRY_TOO_LARGE'],
  ])('%s', async (_, response, code) => {
    const { upload, respond, results } = setUp();
    upload(1);
    await respond(response);
    await expect.poll(() => results).toEqual([code]);
  });

  test('a refused token is replaced once in a call', async () => {
    const { link, pull, respond, requests, results } = setUp();
    pull();
    await respond(problem('UNAUTHENTICATED'));
    await expect.poll(() => requests.length).toBe(2);
    expect(requests[1]!.init.headers).toMatchObject({ authorization: `Bearer ${jwt(2)}` });
    await respond(problem('UNAUTHENTICATED'));
    await expect.poll(() => results).toEqual(['UNAUTHENTICATED']);
    expect(link.subject).toBe('ada');
  });

  test.each([
    ['is handed back', problem('NO_QUORUM')],
    ['does not arrive in time', problem('BAD_REQUEST', '', 408)],
  ])('an upload that %s moves to the next node within its call', async (_, refusal) => {
    const { upload, respond, pass, requests, results } = setUp();
    upload(1);
    await respond(refusal);
    await pass(1);
    await respond();
    await expect.poll(() => results).toEqual(['OK']);
    expect(requests.map(({ url }) => new URL(url).host)).toEqual(['a', 'b']);
  });

  test('an upload is repeated at another node if its own is silent', async () => {
    const send = vi.fn<typeof fetch>(async (url) =>
      String(url).startsWith('https://a')
        ? new Promise(() => {})
        : new Response('x', { headers: BINARY }),
    );
    const { upload, pass, results } = setUp({ network: { fetch: send, openSocket() {} } });
    upload(1);
    await pass(4);
    await expect.poll(() => results).toEqual(['OK']);
  });

  test('a token is not sent without TLS', async () => {
    const { pull, pass, requests, results } = setUp({ urls: ['http://a'] });
    pull();
    await pass();
    expect([results, requests]).toEqual([['FORBIDDEN'], []]);
  });

  test('cancelling and closing abort a request, without a result or a change of node', async () => {
    const { link, pull, pass, requests, results } = setUp();
    const cancel = pull();
    await pass();
    cancel();
    await pass();
    pull();
    await pass();
    link.close();
    await pass();
    const sent = requests.map(({ url, init }) => [new URL(url).host, init.signal!.aborted]);
    expect([results, ...sent]).toEqual([[], ['a', true], ['a', true]]);
  });
});

describe('signals', () => {
  /** A link with an open socket and a held pull. */
  async function idle() {
    const all = setUp();
    all.pull(false);
    await all.respond();
    all.pull();
    await all.pass();
    expect(all.requests).toHaveLength(1);
    const socket = all.sockets[0]!;
    socket.onopen();
    await all.respond();
    const cancel = all.pull();
    await all.pass();
    expect(all.requests.splice(0)).toHaveLength(2);
    return { ...all, socket, cancel, signal: () => socket.onmessage({ data: 'pull' }) };
  }

  test('an idle link only pings, and renews its token when it is next used', async () => {
    const { socket, openSocket, signal, pass, requests, state } = await idle();
    const protocols = ['quorlite-signal', jwt(1)];
    expect(openSocket.mock.calls).toEqual([
      ['wss://a/v1/sync/signal', protocols, expect.anything()],
    ]);
    socket.send.mockImplementation(() => socket.onmessage({ data: 'pong' }));
    await pass(1000);
    expect([socket.send.mock.calls.length, requests.length, state.tokens]).toEqual([40, 0, 1]);
    signal();
    await pass();
    expect([requests.length, state.tokens]).toEqual([1, 2]);
  });

  test.each([1, 3])('a signal during a pull of %i parts causes one more pull', async (parts) => {
    const { signal, pull, pass, respond, requests } = await idle();
    signal();
    await pass();
    signal();
    await respond();
    for (let part = 1; part <= parts; part++) {
      pull(true, part % parts);
      await respond();
    }
    pull();
    await pass();
    expect(requests).toHaveLength(parts + 1);
  });

  test('a cancelled pull does not use up its signal', async () => {
    const { signal, cancel, pull, pass, requests } = await idle();
    signal();
    await pass();
    cancel();
    pull();
    await pass();
    expect(requests).toHaveLength(2);
  });

  test.each([false, true])('a half-open socket is replaced (woken: %s)', async (isWoken) => {
    const { link, socket, sockets, pull, pass, respond } = await idle();
    if (isWoken) link.wake();
    await pass(isWoken ? 16 : 41);
    expect(socket.close).toHaveBeenCalled();
    await respond();
    pull();
    await pass();
    expect(sockets).toHaveLength(2);
  });

  test('an announced close causes a pull, without a close event', async () => {
    const { socket, pass, requests } = await idle();
    socket.onmessage({ data: 'close' });
    await pass(1);
    expect(requests).toHaveLength(1);
  });

  test('without WebSockets, it polls at a falling rate', async () => {
    const { sockets, pull, pass, respond, requests } = await idle();
    for (let polls = 1; polls <= 10; polls++) {
      sockets.at(-1)!.onclose();
      await pass(30);
      expect(requests).toHaveLength(polls);
      await respond();
      pull();
      await pass();
    }
    sockets.at(-1)!.onclose();
    await pass(14);
    expect(requests).toHaveLength(10);
  });
});
