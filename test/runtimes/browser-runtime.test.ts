/** The suite that every runtime passes, in Chromium: with a profile on disk, and a browser that is killed. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startNode } from '../../src/exports/index.ts';
import { type BrowserPlace, type BrowserRuntimeNode, browserNode } from '../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { forgetLog, metricOf } from '../support/compact-log.ts';
import { exportHash, readAll, runWorkload, testRuntime } from '../support/conformance/runtime.ts';
import { freePorts } from '../support/process-cluster.ts';
import { proves } from '../support/proves.ts';
import { reference } from './reference.ts';

/** Time for a test that starts a browser several times, on a machine that is busy with others. */
const TIMEOUT_MS = 120_000;
const PLACES: readonly (BrowserPlace & { readonly name: string })[] = [
  { name: 'worker, private files', storage: "opfs('a')", inWorker: true },
  { name: 'worker, IndexedDB', storage: "indexedDb('a')", inWorker: true },
  { name: 'page, IndexedDB', storage: "indexedDb('a')", inWorker: false },
];

describe.skipIf(NO_CHROMIUM !== null)(`Chromium ${NO_CHROMIUM ?? ''}`, () => {
  let files: { url: string; close(): void };

  beforeAll(async () => {
    ensureBuilt();
    files = await serveFiles(BROWSER_FOLDER);
  });
  afterAll(() => {
    files?.close();
  });

  // The first and the last place cover both threads and both kinds of storage.
  for (const { name, ...place } of ciOrCampaign([PLACES[0]!, PLACES[2]!], [...PLACES])) {
    const create = async (): Promise<BrowserRuntimeNode> => browserNode(files.url, place);
    const runtime = { create, column: 'Chromium', serves: false, timeoutMs: TIMEOUT_MS };
    testRuntime(`Chromium, ${name}`, runtime, reference);
  }

  // The suite above kills the whole browser, on either storage.
  for (const { name, ...place } of ciOrCampaign([PLACES[0]!], [...PLACES])) {
    test(`a tab that crashes loses nothing that was acknowledged: ${name}`, {
      timeout: TIMEOUT_MS,
      ...proves('Acknowledged writes survive a crash', 'Chromium'),
    }, async () => {
      const expected = await reference();
      const node = browserNode(files.url, place);
      try {
        await node.start();
        const client = node.connect();
        await runWorkload(client);
        await node.crash();
        await node.start();
        expect(await exportHash(client)).toBe(expected.hash);
        await client.execute("INSERT INTO item (name, weight) VALUES ('after the crash', 1.5)");
        const before = await readAll(client);
        await node.crash();
        await node.start();
        expect(await readAll(client)).toEqual(before);
      } finally {
        await node.dispose();
      }
    });
  }

  test.each(ciOrCampaign([PLACES[1]!], PLACES.slice(0, 2)))(
    'catches up from a snapshot of servers: $name',
    {
      timeout: TIMEOUT_MS,
      ...proves('Catch-up from a snapshot', 'Chromium'),
    },
    async ({ name: _, ...place }) => {
      const ports = await freePorts(2);
      const secretRaft = 'the Raft secret of this suite';
      const nodes = { 1: `http://127.0.0.1:${ports[0]}`, 2: `http://127.0.0.1:${ports[1]}` };
      const origins = [files.url];
      const common = { secretRaft, origins, nodes: { ...nodes, 3: 'http://3.tab' }, log: 'silent' };
      const config = JSON.stringify({ id: 3, nodes: common.nodes, secretRaft });
      const late = browserNode(files.url, { ...place, config });
      const servers = await Promise.all(
        [1, 2].map((id) => startNode({ ...common, id, storage: 'memory', log: 'silent' })),
      );
      try {
        await late.start();
        const { client } = servers[0]!;
        await client.execute('CREATE TABLE filled (n INTEGER PRIMARY KEY, bytes BLOB)');
        await late.kill();
        for (let n = 1; n <= 30; n++) {
          await client.execute('INSERT INTO filled VALUES (?, randomblob(50000))', [n]);
        }
        await forgetLog(servers.map((server) => server.client));
        const { index } = await client.queryRaw('SELECT count(*) FROM filled');
        await late.start();
        const own = late.connect();
        await own.queryRaw('SELECT 1', [], { consistency: 'session', minIndex: index });
        expect(await exportHash(own)).toBe(await exportHash(client));
        expect(await metricOf(own, 'snapshot_received_bytes_total')).toBeGreaterThan(0);
      } finally {
        await late.dispose();
        await Promise.all(servers.map((server) => server.shutdown()));
      }
    },
  );
});
