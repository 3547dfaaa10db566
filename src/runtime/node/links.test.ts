import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { afterEach, describe, expect, test } from 'vitest';
import { WebSocketServer } from 'ws';
import {
  type TransportHost,
  type TransportMedium,
  testTransport,
} from '../../../test/support/conformance/transport.ts';
import { TRANSPORT_LIMITS } from '../../../test/support/connection-limits.ts';
import type { Link, LinkEvents } from '../../platform/links.ts';
import { silentLogger } from '../../platform/logger.ts';
import { createLinkTransport } from '../../transport/link-transport.ts';
import { createNodePlatform } from '../servers/platform.ts';
import { raftEndpoint } from '../websocket.ts';
import { createWebSocketDialer, linkFromWebSocket, RAFT_SOCKET_OPTIONS } from './links.ts';

type Accept = (link: Link, remote: string) => LinkEvents;

testTransport('WebSockets on loopback', webSocketMedium);

/** Only a failing test waits this long. */
const TIMEOUT_MS = 15_000;

async function until(condition: () => boolean, what: string): Promise<void> {
  const end = performance.now() + TIMEOUT_MS;
  while (!condition()) {
    if (performance.now() > end) throw new Error(`waited in vain for ${what}`);
    await new Promise(setImmediate);
  }
}

async function webSocketMedium(): Promise<TransportMedium> {
  const endpoints: Endpoint[] = [];
  return {
    async host() {
      const endpoint = new Endpoint();
      endpoints.push(endpoint);
      await endpoint.open();
      return endpoint;
    },
    until,
    async settle() {
      for (let i = 0; i < 200; i++) await new Promise(setImmediate);
    },
    async dispose() {
      for (const endpoint of endpoints) endpoint.dispose();
    },
  };
}

/** A minimal server with a Raft endpoint. */
class Endpoint implements TransportHost {
  url = '';
  readonly dialer = createWebSocketDialer();
  readonly #server: Server = createServer();
  readonly #sockets = new Set<Socket>();
  readonly #webSockets = new WebSocketServer({ noServer: true, ...RAFT_SOCKET_OPTIONS });
  #accept: Accept | null = null;
  #broken = false;

  async open(): Promise<void> {
    this.#server.on('upgrade', (request, socket: Socket, head) => {
      if (this.#accept === null || this.#broken) {
        socket.destroy();
        return;
      }
      this.#sockets.add(socket);
      socket.on('close', () => this.#sockets.delete(socket));
      const accept = this.#accept;
      this.#webSockets.handleUpgrade(request, socket, head, (ws) => {
        const link = linkFromWebSocket(ws, socket);
        link.listen(accept(link, `${socket.remoteAddress}:${socket.remotePort}`));
      });
    });
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    this.url = `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  createTransport(...[secret, given]: Parameters<TransportHost['createTransport']>) {
    const platform = createNodePlatform({ keepAlive: false });
    const { dialer } = this;
    const limits = { ...TRANSPORT_LIMITS, ...given };
    return createLinkTransport({ dialer, platform, secret, limits, logger: silentLogger });
  }

  listen(accept: Accept): void {
    this.#accept = accept;
  }

  breakOff(): void {
    this.#broken = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  comeBack(): void {
    this.#broken = false;
  }

  dispose(): void {
    this.breakOff();
    this.#server.close();
  }
}

const BLOCKING_CHILD = `
  import { createWebSocketDialer } from './links.ts';
  const link = createWebSocketDialer().dial(process.argv[2], {
    opened() {},
    message() {
      link.send(new Uint8Array(100_000));
      link.send(new Uint8Array(1));
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
    },
    closed() {},
  });
`;

/** Bundles TypeScript source into a program. Its imports are relative to this file. */
function bundle(source: string, folder: string): string {
  const outfile = join(folder, 'program.cjs');
  buildSync({
    stdin: { contents: source, resolveDir: import.meta.dirname, loader: 'ts' },
    bundle: true,
    platform: 'node',
    format: 'cjs',
    outfile,
    logLevel: 'silent',
  });
  return outfile;
}

/** Records a link's events. */
class Recorder implements LinkEvents {
  readonly events: string[] = [];
  readonly messages: Uint8Array[] = [];
  opened(): void {
    this.events.push('opened');
  }
  message(bytes: Uint8Array): void {
    this.messages.push(bytes);
  }
  closed(reason: string): void {
    this.events.push(`closed: ${reason}`);
  }
}

describe('WebSocket links', () => {
  let endpoint: Endpoint | null = null;
  afterEach(() => endpoint?.dispose());

  /** A dialed link and its accepted counterpart. */
  async function pair(): Promise<{ near: Link; nearLog: Recorder; far: Link; farLog: Recorder }> {
    endpoint = new Endpoint();
    await endpoint.open();
    const [nearLog, farLog] = [new Recorder(), new Recorder()];
    let far: Link | null = null;
    endpoint.listen((link) => {
      far = link;
      return farLog;
    });
    const near = endpoint.dialer.dial(endpoint.url, nearLog);
    expect(nearLog.events).toEqual([]);
    await until(() => nearLog.events.length > 0 && far !== null, 'a link');
    return { near, nearLog, far: far!, farLog };
  }

  test('messages arrive whole and in order, as plain Uint8Arrays', async () => {
    const { near, far, nearLog, farLog } = await pair();
    for (const size of [0, 1, 125, 126, 65_535, 65_536, 3_000_000]) {
      near.send(new Uint8Array(size).fill(size % 251));
      far.send(new Uint8Array(size).fill(size % 249));
    }
    await until(() => nearLog.messages.length === 7 && farLog.messages.length === 7, 'messages');
    for (const [i, bytes] of farLog.messages.entries()) {
      expect(bytes.constructor).toBe(Uint8Array);
      expect(bytes.every((byte) => byte === bytes.length % 251)).toBe(true);
      expect(nearLog.messages[i]!.length).toBe(bytes.length);
    }
    expect(near.bufferedBytes).toBe(0);
  });

  test('a close and its reason follow earlier messages, and only the other side is notified', async () => {
    const { near, nearLog, farLog } = await pair();
    near.send(new Uint8Array([1]));
    near.close(`because of ${'ü'.repeat(200)}`);
    near.send(new Uint8Array([2]));
    await until(() => farLog.events.length > 0, 'the close');
    expect(farLog.messages.map((bytes) => [...bytes])).toEqual([[1]]);
    expect(farLog.events[0]).toMatch(/^closed: because of ü+$/);
    expect(nearLog.events).toEqual(['opened']);
  });

  test('a closed port and an invalid URL are reported as failed dials', async () => {
    for (const url of ['http://127.0.0.1:1', 'no url at all']) {
      const recorder = new Recorder();
      const link = createWebSocketDialer().dial(url, recorder);
      expect(recorder.events).toEqual([]);
      await until(() => recorder.events.length > 0, 'the failure');
      expect(recorder.events.length).toBe(1);
      link.send(new Uint8Array(1));
      link.close();
    }
  });

  test('closing a link during the dial emits no event', async () => {
    endpoint = new Endpoint();
    await endpoint.open();
    const recorder = new Recorder();
    endpoint.dialer.dial(endpoint.url, recorder).close('changed my mind');
    const other = new Recorder();
    endpoint.dialer.dial(endpoint.url, other);
    await until(() => other.events.length > 0, 'a later dial to end');
    expect(recorder.events).toEqual([]);
  });

  test('an unauthenticated sender is disconnected in the middle of an oversized message', async () => {
    const { near, far, nearLog, farLog } = await pair();
    far.limitIncoming?.(4_096);
    near.send(new Uint8Array(20_000_000));
    await until(() => nearLog.events.length > 1 && farLog.events.length > 0, 'both ends to close');
    expect(farLog.messages).toEqual([]);
    expect(farLog.events[0]).toContain('more than 4096 bytes');
  });

  test('sent messages leave the process even if it blocks in the same tick', async () => {
    endpoint = new Endpoint();
    await endpoint.open();
    const recorder = new Recorder();
    endpoint.listen((link) => {
      link.send(new Uint8Array([1]));
      return recorder;
    });
    // The child sends two messages and then blocks forever, so only synchronous writes can arrive.
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-links-'));
    const child = spawn(process.execPath, [bundle(BLOCKING_CHILD, folder), endpoint.url]);
    try {
      await until(
        () => recorder.messages.length === 2,
        'the messages of a process that is blocked',
      );
      expect(recorder.messages.map((bytes) => bytes.length)).toEqual([100_000, 1]);
    } finally {
      child.kill('SIGKILL');
      rmSync(folder, { recursive: true });
    }
  });

  test('the Raft endpoint is derived from the node URL', () => {
    expect(raftEndpoint('http://10.0.0.1:4001')).toBe('ws://10.0.0.1:4001/raft');
    expect(raftEndpoint('https://db.example/quorlite/?x=1#y')).toBe(
      'wss://db.example/quorlite/raft',
    );
  });
});
