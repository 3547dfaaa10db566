/** Tabs that take over, and pages that are opened, while the server or its files are gone. */
import { cpSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { BROWSER_FOLDER, ensureBuilt } from '../../support/build.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  type FileServer,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../../support/chromium.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { eventually } from '../../support/process-cluster.ts';

/** The block of the guide that has `part` in it. */
function blockWith(part: string): string {
  const found = fencedBlocks('docs/guides/browser-production.md').filter(({ code }) =>
    code.includes(part),
  );
  expect(found).toHaveLength(1);
  return found[0]!.code;
}

/** A script that makes each timer of a page take at least `ms`. */
function throttle(ms: number): string {
  return `{
    const after = setTimeout;
    globalThis.setTimeout = (run, ms) => after(run, Math.max(ms, ${ms}));
    undefined;
  }`;
}

describe.skipIf(NO_CHROMIUM !== null)(`without a network in Chromium ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let profile: BrowserProfile;
  let files: FileServer;
  let folder: string;

  beforeAll(async () => {
    ensureBuilt();
    browser = await launchChromium();
  });

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-offline-'));
    files = await serveFiles(folder);
    profile = await browser.newContext();
  });

  afterEach(async () => {
    await profile.close();
    files.close();
    rmSync(folder, { recursive: true, force: true });
  });

  afterAll(() => browser?.close());

  /** Opens a tab, runs `setUp` in it, and starts a node. */
  async function openTab(setUp = '0'): Promise<BrowserPage> {
    const page = await profile.newPage();
    await page.goto(`${files.url}/index.html`);
    await page.evaluate(setUp);
    await page.evaluate(`import('/quorlite.js').then(async ({ startNode, opfs }) => {
      globalThis.node = await startNode({ storage: opfs('a'), log: 'warn' });
    })`);
    return page;
  }

  async function expectTakeover(first: BrowserPage, second: BrowserPage): Promise<void> {
    expect(await second.evaluate('node.runsHere')).toBe(false);
    await first.evaluate("node.client.execute('CREATE VIRTUAL TABLE words USING fts5(text)')");
    await first.close();
    const insert =
      "node.client.execute(`INSERT INTO words VALUES ('here')`, [], { timeoutMs: 40000 })";
    await second.evaluate(insert);
    const found = "node.client.query(`SELECT text FROM words WHERE words MATCH 'here'`)";
    expect(await second.evaluate(found)).toEqual([{ text: 'here' }]);
    expect(await second.evaluate('node.runsHere')).toBe(true);
  }

  test('a write survives a takeover by a tab whose timers are throttled', async () => {
    cpSync(BROWSER_FOLDER, folder, { recursive: true });
    const first = await openTab();
    // The takeover comes before the page learns that the other tab is gone.
    const second = await openTab(`{
      const request = navigator.locks.request.bind(navigator.locks);
      navigator.locks.request = (...args) =>
        args[1].mode === 'shared' ? new Promise(() => {}) : request(...args);
      undefined;
    }`);
    await second.evaluate("node.client.execute('CREATE TABLE t (x)')");
    // A background tab runs timers once per second. That and the default timeout are tripled, for slow machines.
    await second.evaluate(throttle(3000));
    await first.close();
    await second.evaluate(
      "node.client.execute('INSERT INTO t VALUES (1)', [], { timeoutMs: 29000 })",
    );
    expect(await second.evaluate("node.client.query('SELECT x FROM t')")).toEqual([{ x: 1 }]);
  }, 90_000);

  test('a throttled tab that was idle during its takeover reconnects at its next call', async () => {
    cpSync(BROWSER_FOLDER, folder, { recursive: true });
    const first = await openTab();
    const second = await openTab(throttle(60_000));
    await second.evaluate("node.client.execute('CREATE TABLE t (x)')");
    await first.close();
    await eventually(() => second.evaluate('node.runsHere'));
    // The backoff passes, while the timer for hedging the first connection is still pending.
    await sleep(100);
    expect(await second.evaluate("node.client.query('SELECT x FROM t')")).toEqual([]);
  }, 55_000);

  test('a standby tab takes over while the server is down', async () => {
    cpSync(BROWSER_FOLDER, folder, { recursive: true });
    const first = await openTab();
    const sqlite = join(folder, 'sqlite3-hot.wasm');
    files.asked.clear();
    const second = await openTab();
    await eventually(() => files.asked.has(sqlite));
    // The server records a request before it has sent the response.
    await sleep(1000);
    files.close();
    await expectTakeover(first, second);
  }, 60_000);

  test('a tab retries a missing file until it is available', async () => {
    cpSync(BROWSER_FOLDER, folder, { recursive: true });
    const first = await openTab();
    const hot = join(folder, 'sqlite3-hot.wasm');
    renameSync(hot, `${hot}.away`);
    const second = await openTab();
    files.asked.clear();
    await eventually(() => files.asked.has(join(folder, 'worker.js')));
    renameSync(`${hot}.away`, hot);
    await expectTakeover(first, second);
  }, 60_000);

  test("the guide's page opens without a network, and stores no response of an API", async () => {
    symlinkSync(BROWSER_FOLDER, join(folder, 'assets'));
    writeFileSync(join(folder, 'offline.js'), blockWith('clients.claim'));
    const script = blockWith('serviceWorker.register').replace(
      "'quorlite/browser'",
      "'./assets/quorlite.js'",
    );
    const page = `<script type="module">${script}\nglobalThis.node = node;</script>`;
    writeFileSync(join(folder, 'index.html'), page);
    const tab = await profile.newPage();
    await tab.goto(`${files.url}/index.html`);
    await tab.waitForFunction('globalThis.node');
    await tab.evaluate("node.client.execute('CREATE VIRTUAL TABLE words USING fts5(text)')");
    const kept = "caches.match('/assets/sqlite3-hot.wasm').then((file) => file !== undefined)";
    await eventually(() => tab.evaluate<boolean>(kept));
    await tab.evaluate("fetch('/api/auth/token').then((response) => response.text())");
    await (await profile.newPage()).goto(`${files.url}/account`);
    for (const path of ['/api/auth/token', '/account'])
      expect(await tab.evaluate(`caches.match('${path}').then(Boolean)`), path).toBe(false);
    // A hard reload bypasses the service worker.
    await tab.evaluate('delete globalThis.node');
    await (await profile.newCDPSession(tab)).send('Page.reload', { ignoreCache: true });
    await tab.waitForFunction('globalThis.node');
    files.close();
    await tab.goto(`${files.url}/index.html?list=2`);
    await tab.waitForFunction('globalThis.node');
    expect(await tab.evaluate("node.client.query('SELECT * FROM words')")).toEqual([]);
    expect(await tab.evaluate("node.client.counter('visits').add()")).toMatchObject({ value: 1 });
  }, 60_000);
});
