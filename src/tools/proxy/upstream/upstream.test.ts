/** What the proxy's HTTP client reports about a request, against a server that misbehaves. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { Upstream } from './upstream.ts';

const GET = { method: 'GET', target: '/', headers: { host: 'node' } };
const OK = 'HTTP/1.1 200 OK\r\n';

async function serve(respond: (socket: Socket) => void) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket);
    socket.on('error', () => {}).on('data', () => respond(socket));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const node = new Upstream(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => {
    node.disconnect();
    server.close();
  });
  return { node, sockets };
}

test('a request that is aborted before it is written was not sent', async () => {
  let requests = 0;
  const { node, sockets } = await serve((socket) => {
    requests++;
    socket.write(`${OK}content-length: 0\r\n\r\n`);
  });
  await node.send(GET).response;
  const aborted = node.send(GET);
  aborted.abort();
  await expect(aborted.response).rejects.toThrow('aborted');
  await once(sockets[0]!, 'close');
  expect([aborted.isSent(), requests]).toEqual([false, 1]);
});

test.each([
  ['no response', ''],
  ['an ambiguous length', `${OK}content-length: 1\r\ntransfer-encoding: chunked\r\n\r\n0\r\n\r\n`],
])('a request with %s fails as sent, and is not repeated', async (_, response) => {
  const { node, sockets } = await serve((socket) => socket.end(response));
  const request = node.send(GET);
  await expect(request.response).rejects.toThrow();
  expect([request.isSent(), sockets.length, node.inFlight.size]).toEqual([true, 1, 0]);
});

test('data after a response never reaches the next request', async () => {
  const response = (body: string): string => `${OK}content-length: 1\r\n\r\n${body}`;
  const { node } = await serve((socket) => socket.write(response('a') + response('b')));
  expect(String((await node.send(GET).response).body)).toBe('a');
  expect(String((await node.send(GET).response).body)).toBe('a');
});

test('a slow reader gets the whole body although the node closes the connection', async () => {
  const content = 'x'.repeat(100_000);
  const head = `${OK}connection: close\r\ncontent-length: ${content.length + 1}\r\n\r\n<`;
  const { node, sockets } = await serve((socket) => socket.write(head));
  const { body } = await node.send(GET).response;
  await new Promise<void>((sent) => sockets[0]!.end(content, sent));
  await expect.poll(() => (body as Readable).readableLength).toBeGreaterThan(1);
  expect(await text(body as Readable)).toBe(`<${content}`);
});
