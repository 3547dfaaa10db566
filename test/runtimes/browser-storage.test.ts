/** The storage suites inside a real browser: its private files and its IndexedDB. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { launchChromium, launchProfile, NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { proves } from '../support/proves.ts';
import { passStorageSuites } from '../support/storage-suites.ts';

const SEGMENT_BYTES = 8 * 1024 * 1024;

describe.skipIf(NO_CHROMIUM !== null)(`storage in Chromium ${NO_CHROMIUM ?? ''}`, () => {
  test('log, checkpoints, identity and pages pass their suites', {
    timeout: 300_000,
    ...proves('Databases larger than memory', 'Chromium'),
  }, async () => {
    const browser = await launchChromium();
    try {
      const names = await passStorageSuites(
        async (url) => {
          const page = await (await browser.newContext()).newPage();
          await page.goto(url);
          return page;
        },
        ciOrCampaign(0.05, 0.2),
      );
      expect(names.length).toBeGreaterThan(50);
      expect(names.join('\n')).toMatch(/private files.*a database ten times the cache/);
    } finally {
      await browser.close();
    }
  });

  test('a first start on IndexedDB can be interrupted after any transaction', {
    timeout: 120_000,
  }, async () => {
    ensureBuilt();
    const files = await serveFiles(BROWSER_FOLDER);
    const browser = await launchChromium();
    onTestFinished(async () => {
      await browser.close();
      files.close();
    });
    const page = await (await browser.newContext()).newPage();
    await page.goto(files.url);
    await page.evaluate(`(async () => {
      const { indexedDb, startNode } = await import('/quorlite.js');
      const { transaction } = IDBDatabase.prototype;
      IDBDatabase.prototype.transaction = function (stores, mode, options) {
        const isWrite = mode === 'readwrite' && this.name !== 'quorlite';
        if (isWrite && writesLeft-- <= 0) throw new Error('interrupted');
        return transaction.call(this, stores, mode, options);
      };
      globalThis.run = async (name, writes) => {
        globalThis.writesLeft = writes;
        const node = await startNode({ storage: indexedDb(name), inWorker: false, log: 'silent' });
        try {
          const failure = node.stopped.then((error) => Promise.reject(error));
          await Promise.race([node.client.execute('CREATE TABLE IF NOT EXISTS t (n)'), failure]);
        } finally {
          await node.shutdown();
        }
      };
    })()`);
    const isInterrupted = (writes: number) =>
      page.evaluate(`run('s${writes}', ${writes}).catch(() => {}).then(() => writesLeft < 0)`);
    let writes = 0;
    while (await isInterrupted(writes)) {
      await page.evaluate(`run('s${writes}', Infinity)`);
      writes++;
    }
    expect(writes).toBeGreaterThan(2);
  });

  test('a small database takes little of the quota after a reload', {
    timeout: 120_000,
  }, async () => {
    ensureBuilt();
    const files = await serveFiles(BROWSER_FOLDER);
    // Chromium reserves quota for open files only in a profile on disk.
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-quota-'));
    const profile = await launchProfile(folder);
    onTestFinished(async () => {
      await profile.close();
      files.close();
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    });
    const page = await profile.newPage();
    let tables = 0;
    /** Loads the page, and returns the usage while a node runs, and after it has run for a further `waitMs`. */
    async function load(waitMs = 0): Promise<{ running: number; stopped: number }> {
      await page.goto(files.url);
      return page.evaluate(`(async () => {
        const { opfs, startNode } = await import('/quorlite.js');
        const node = await startNode({ storage: opfs('small') });
        await node.client.execute('CREATE TABLE t${tables++} (n)');
        const { usage: running } = await navigator.storage.estimate();
        await new Promise((resolve) => setTimeout(resolve, ${waitMs}));
        await node.shutdown();
        return { running, stopped: (await navigator.storage.estimate()).usage };
      })()`);
    }
    expect((await load()).running).toBeLessThan(16_000_000);
    // A start discards a spare segment that the shutdown left incomplete, but Chromium counts it while that node runs.
    await expect.poll(async () => (await load(300)).stopped).toBeGreaterThan(SEGMENT_BYTES);
    expect((await load()).running).toBeLessThan(16_000_000);
  });
});
