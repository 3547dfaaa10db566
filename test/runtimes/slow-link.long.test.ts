/** Large calls over a slow link, with each runtime as the server and as the client. */

import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { afterAll, beforeAll, describe, type TestContext, test } from 'vitest';
import { connect } from '../../src/runtime/servers/connect.ts';
import { ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { type BrowserPage, launchChromium, NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { freePorts, NodeProcess, OWN_RUNTIME } from '../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../support/runtimes.ts';
import { SlowLink } from '../support/slow-link.mjs';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';
import { transfer, VALUE_BYTES } from './slow-link-program.ts';

type Transfer = (url: string, isRandom: boolean) => Promise<unknown>;

const MISSING =
  MISSING_WORKERD || NO_CHROMIUM || serverRuntime('deno').missing || serverRuntime('bun').missing;

/** Clients and their servers. In a short run, each runtime is a client once, and each server runtime a server. */
const PAIRS: readonly (readonly [string, string])[] = ciOrCampaign(
  [
    ['node', 'workerd'],
    ['deno', 'bun'],
    ['bun', 'deno'],
    ['workerd', 'node'],
    ['chromium', 'node'],
  ],
  [
    ['node', 'deno'],
    ['node', 'bun'],
    ['node', 'workerd'],
    ['deno', 'node'],
    ['bun', 'node'],
    ['workerd', 'node'],
    ['chromium', 'node'],
  ],
);

describe.skipIf(MISSING !== '')(`a link of 1 Mbit/s ${MISSING}`, { timeout: 120_000 }, () => {
  const undo: (() => unknown)[] = [];
  const servers = new Map<string, string>();
  let folder: string;
  let page: BrowserPage;

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-slow-link-'));
    undo.push(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
    const entryPoints = [join(import.meta.dirname, 'slow-link-program.ts')];
    await build({ entryPoints, bundle: true, format: 'esm', outfile: join(folder, 'program.js') });
    writeFileSync(join(folder, 'index.html'), '<!doctype html>');
    writeFileSync(
      join(folder, 'main.mjs'),
      `import { transfer } from './program.js';
       console.log(JSON.stringify(await transfer(...JSON.parse(process.argv[2]))));`,
    );
    const files = await serveFiles(folder);
    undo.push(() => files.close());
    // A client must not fail over to an address that bypasses its link.
    const stalled = new SlowLink({ bitsPerSecond: 0 });
    undo.push(() => stalled.close());
    ensureBuilt();
    for (const name of ['node', 'deno', 'bun'] as const) {
      const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
      const [url, dataDir] = [`http://${listen}`, join(folder, name)];
      const flags = ['--listen', listen, '--data-dir', dataDir, '--origins', files.url];
      flags.push('--advertise', await stalled.relay(url));
      const command = name === 'node' ? OWN_RUNTIME : quorliteOn(serverRuntime(name));
      const node = new NodeProcess(1, url, dataDir, flags, command);
      undo.push(() => node.stop('SIGKILL'));
      await node.start();
      servers.set(name, url);
    }
    const worker = await WorkerdProcess.create({ entry: 'test/runtimes/slow-link-worker.ts' });
    undo.push(() => worker.destroy());
    await worker.start();
    servers.set('workerd', worker.url);
    const browser = await launchChromium();
    undo.push(() => browser.close());
    page = await (await browser.newContext()).newPage();
    await page.goto(`${files.url}/index.html`);
  });
  afterAll(async () => {
    for (const step of undo.reverse()) await step();
  });

  function inProcess(name: 'deno' | 'bun'): Transfer {
    const [command, ...flags] = serverRuntime(name).command;
    return async (...args) => {
      const words = [...flags, join(folder, 'main.mjs'), JSON.stringify(args)];
      return JSON.parse((await promisify(execFile)(command!, words)).stdout);
    };
  }

  const clients: { readonly [name: string]: Transfer } = {
    node: (url, isRandom) => transfer(url, isRandom, connect),
    deno: inProcess('deno'),
    bun: inProcess('bun'),
    async workerd(...args) {
      const init = { method: 'POST', body: JSON.stringify(args) };
      return (await fetch(`${servers.get('workerd')}/transfer`, init)).json();
    },
    chromium: (...args) =>
      page.evaluate(`import('/program.js').then((it) => it.transfer(...${JSON.stringify(args)}))`),
  };

  /** Returns the bytes in each direction, relative to the value's. */
  async function traffic(t: TestContext, client: string, server: string, isRandom: boolean) {
    const link = new SlowLink({ bitsPerSecond: 1e6, rttMs: 100 });
    t.onTestFinished(() => link.close());
    const url = await link.relay(servers.get(server)!);
    t.expect(await clients[client]!(url, isRandom)).toEqual([]);
    return [link.bytesUp / VALUE_BYTES, link.bytesDown / VALUE_BYTES];
  }

  test.concurrent.for(PAIRS)('a client on %s and a server on %s', async ([client, server], t) => {
    for (const ratio of await traffic(t, client, server, true)) {
      t.expect(ratio).toBeGreaterThan(1);
      t.expect(ratio).toBeLessThan(2);
    }
    for (const ratio of await traffic(t, client, server, false)) t.expect(ratio).toBeLessThan(0.9);
  });
});
