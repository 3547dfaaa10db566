/** Clients and nodes before release 0.7 are refused with a message that says what to do. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import type { Client } from '../../../src/client/contract.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { ByteReader, type ByteWriter } from '../../../src/wire/bytes.ts';
import { readError } from '../../../src/wire/result.ts';
import { framesOf } from '../../../src/wire/stream/frame-splitter.ts';
import * as StreamFrame from '../../../src/wire/stream/frames.ts';
import { NONCE_BYTES, writeHello, writeLeader } from '../../../src/wire/stream/handshake.ts';
import { readAdmission, SINGLE_CALL_MEDIA_TYPE } from '../../../src/wire/stream/single-call.ts';
import { type FrameType, FrameWriter, STREAM_MEDIA_TYPE } from '../../../src/wire/stream/stream.ts';
import { startProxy } from '../../support/proxies.ts';
import { SECRET, startSharingServer } from '../../support/shared-device-server.ts';
import { HELLOS, NODES, PULL, SINGLE_CALL } from './released-frames.ts';

const UPGRADE_CLIENT = /too old.*upgrade it to the cluster's release/;

function bytesOf(hex: string): Uint8Array<ArrayBuffer> {
  return new Uint8Array(Buffer.from(hex, 'hex'));
}

function frameOf(type: FrameType, request: number, write: (out: ByteWriter) => void): Uint8Array {
  const frames = new FrameWriter();
  frames.begin(type, request);
  write(frames.out);
  frames.end();
  return frames.take();
}

function post(url: string, type: string, body: Uint8Array, token = SECRET): Promise<Response> {
  const headers = { authorization: `Bearer ${token}`, 'content-type': type };
  return fetch(url, { method: 'POST', headers, body: new Uint8Array(body) });
}

/** The type of a message's first frame, or the error in it. */
function firstFrame(message: Uint8Array): number | QuorliteError {
  const [frame] = framesOf(message);
  const { type, body } = frame!;
  return type === StreamFrame.error ? readError(new ByteReader(message, body)) : type;
}

async function greetOverSocket(url: string, hello: Uint8Array): Promise<number | QuorliteError> {
  const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/stream`);
  await once(socket, 'open');
  socket.send(hello);
  const [message] = await once(socket, 'message');
  socket.terminate();
  return firstFrame(new Uint8Array(message));
}

async function greetOverHttp(url: string, hello: Uint8Array): Promise<number | QuorliteError> {
  const response = await post(`${url}/v1/stream`, STREAM_MEDIA_TYPE, hello);
  return firstFrame(new Uint8Array(await response.arrayBuffer()));
}

test('a node and a proxy refuse outdated clients on every transport, but not those of third parties', async () => {
  const { server, optionsOf } = await startSharingServer();
  await server.client.execute('CREATE TABLE t (a)');
  const proxy = await startProxy([server.url], ['--token', SECRET]);
  const { '0.7': oldestServed, ...outdated } = HELLOS;
  const nonce = new Uint8Array(NONCE_BYTES);
  const thirdParty = frameOf(StreamFrame.hello, 0, (out) =>
    writeHello(out, { oldest: 1, newest: 1, identity: '', agent: 'quorlite-go', nonce, level: 1 }),
  );
  for (const url of [server.url, proxy.url]) {
    for (const greet of [greetOverSocket, greetOverHttp]) {
      for (const [release, hello] of Object.entries(outdated)) {
        expect(await greet(url, bytesOf(hello)), release).toMatchObject({
          code: 'NOT_SUPPORTED',
          outcome: 'not-applied',
          message: expect.stringMatching(UPGRADE_CLIENT),
        });
      }
    }
    for (const hello of [bytesOf(oldestServed), thirdParty]) {
      expect(await greetOverSocket(url, hello)).toBe(StreamFrame.challenge);
      expect(await greetOverHttp(url, hello)).toBe(StreamFrame.welcome);
    }

    // The client then sends its hello.
    const single = await post(`${url}/v1/stream`, SINGLE_CALL_MEDIA_TYPE, bytesOf(SINGLE_CALL));
    const admission = new Uint8Array(await single.arrayBuffer());
    const [frame] = framesOf(admission);
    expect(readAdmission(new ByteReader(admission, frame!.body)).verdict).toBe('needs-connection');

    const { token } = optionsOf('ada');
    const pull = await post(`${url}/v1/sync/pull`, STREAM_MEDIA_TYPE, bytesOf(PULL), token);
    expect(await pull.json()).toMatchObject({
      code: 'NOT_SUPPORTED',
      detail: expect.stringMatching(UPGRADE_CLIENT),
    });
  }
  expect(await server.client.query('SELECT * FROM t')).toEqual([]);
});

/** A client of a node that replays the release's handshake, and responds to every call with its status. */
function clientOfRelease(release: keyof typeof NODES): { db: Client; sent: number[] } {
  const { welcome, features } = NODES[release];
  const sent: number[] = [];
  const replay: typeof fetch = async (_url, init) => {
    const [frame] = framesOf(init!.body as Uint8Array);
    const { type, request } = frame!;
    sent.push(type);
    const body =
      type === StreamFrame.hello
        ? bytesOf(welcome)
        : frameOf(StreamFrame.reply, request, (out) => out.text(JSON.stringify({ features })));
    return new Response(new Uint8Array(body), { headers: { 'content-type': STREAM_MEDIA_TYPE } });
  };
  const db = connect('http://db.invalid', { webSocket: false, followLeader: false, fetch: replay });
  onTestFinished(() => db.close());
  return { db, sent };
}

test.each(['0.1', '0.6'] as const)('a client sends no write to a node of %s', async (release) => {
  const { db, sent } = clientOfRelease(release);
  await expect(db.execute('DELETE FROM t')).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    outcome: 'not-applied',
    message: expect.stringMatching(/too old.*upgrade the cluster to Quorlite 0\.7 or newer/),
  });
  expect(sent).toEqual([StreamFrame.hello, StreamFrame.call]);
});

test('a client uses a node of 0.7, whose welcome is that of 0.6', async () => {
  const { db } = clientOfRelease('0.7');
  expect((await db.status()).features.newest).toBe(7);
});

test('a client does not reach main through a proxy that ignores the name of its database', async () => {
  const greeting = bytesOf(NODES['0.7'].welcome);
  const [welcome] = framesOf(greeting);
  // A proxy before release 0.4 does not offer the flow layer.
  const hint = { history: '', node: 0, leader: 0, members: [] };
  const leader = frameOf(StreamFrame.leader, 0, (out) => writeLeader(out, hint));
  const proxy = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => proxy.close());
  proxy.on('connection', (socket) =>
    socket.once('message', () =>
      socket.send(Buffer.concat([greeting.subarray(0, welcome!.end), leader])),
    ),
  );
  await once(proxy, 'listening');
  const db = connect(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}/databases/shop`);
  onTestFinished(() => db.close());
  await expect(db.execute('DELETE FROM t')).rejects.toThrow(/serves only the database main/);
});

test('the removed option http names its replacement', () => {
  expect(() => connect('http://db.invalid', { http: () => {} } as never)).toThrow(
    /http was replaced by fetch/,
  );
});

test('fetch cannot be combined with tls, which could not verify its connections', () => {
  const options = { fetch, tls: { fingerprint: `sha256:${'0'.repeat(64)}` } };
  for (const url of ['https://db.invalid', 'rqlites://db.invalid'])
    expect(() => connect(url, options)).toThrow(/custom fetch/);
});
