/** Deno takes WebSocket messages of 64 MiB at most; frames between nodes, and limits for clients, may be larger. */

import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterEach, expect, test } from 'vitest';
import { silentLogger } from '../../src/platform/logger.ts';
import { createWebSocketDialer } from '../../src/runtime/node/links.ts';
import { createNodePlatform } from '../../src/runtime/servers/platform.ts';
import { FrameKind } from '../../src/transport/frames.ts';
import { createLinkTransport } from '../../src/transport/link-transport.ts';
import { TRANSPORT_LIMITS } from '../support/connection-limits.ts';
import { ProcessCluster, patientClient } from '../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../support/runtimes.ts';
import { ROOT } from '../support/source.ts';
import { peerHello } from './peer-hello.ts';

const MIB = 1024 * 1024;
const deno = serverRuntime('deno');

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

test.skipIf(deno.missing !== '')(
  'a frame of 70 MiB reaches a peer on Deno',
  async () => {
    const [command, ...flags] = deno.command;
    const child = spawn(command!, [...flags, join(ROOT, 'test/runtimes/deno-peer.ts')], {
      cwd: ROOT,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    undo.push(() => child.kill('SIGKILL'));
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    const ready = String((await lines.next()).value);
    expect(ready).toMatch(/^ready http/);

    const transport = createLinkTransport({
      dialer: createWebSocketDialer(),
      platform: createNodePlatform(),
      secret: null,
      logger: silentLogger,
      limits: TRANSPORT_LIMITS,
    });
    undo.push(() => transport.close());
    const up = new Promise<void>((resolve) => {
      transport.start({
        hello: () => peerHello(1),
        admit: () => null,
        up: () => resolve(),
        down() {},
        frame() {},
        refused() {},
      });
    });
    transport.setPeers([{ node: 2, url: ready.slice('ready '.length) }]);
    await up;
    const large = new Uint8Array(70 * MIB).fill(1);
    expect(transport.send(102, FrameKind.bulk, [new Uint8Array(1), large])).toBe(true);
    expect((await lines.next()).value).toBe(`frame ${large.length + 1} ${large.length % 65_536}`);
  },
  120_000,
);

test.skipIf(deno.missing !== '')(
  'a call too large for Deno is rejected instead of retried',
  async () => {
    const args = ['--limits', 'maxBodyBytes=128MiB'];
    const cluster = await ProcessCluster.create(1, args, [quorliteOn(deno)]);
    undo.push(() => cluster.dispose());
    await cluster.start();
    const db = patientClient(cluster.urls);
    undo.push(() => db.close());
    const value = new Uint8Array(MIB);
    const statement = { sql: 'SELECT length(?)', params: [value] };
    await expect(db.txn(Array.from({ length: 70 }, () => statement))).rejects.toMatchObject({
      code: 'ENTRY_TOO_LARGE',
      outcome: 'not-applied',
    });
    expect(await db.queryOne('SELECT 1 AS n')).toEqual({ n: 1 });
  },
  120_000,
);
