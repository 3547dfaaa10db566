/** The `wasm` option and the engine's files, in a real browser. */
import { createHash } from 'node:crypto';
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { WEB_HASH } from '../../wasm/load/sqlite-hash.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  type FileServer,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../support/chromium.ts';

const RELEASED_NAMES = ['sqlite3-hot.wasm', 'sqlite3-cold.wasm', 'trampolines.wasm'];
const URLS = {
  hot: '/engine/sqlite3-hot.wasm',
  cold: '/engine/sqlite3-cold.wasm',
  trampolines: '/engine/trampolines.wasm',
};

describe.skipIf(NO_CHROMIUM !== null)(`engine files in Chromium ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let profile: BrowserProfile;
  let page: BrowserPage;
  let files: FileServer;
  let folder: string;

  beforeAll(async () => {
    ensureBuilt();
    browser = await launchChromium();
  });

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-engine-files-'));
    cpSync(BROWSER_FOLDER, folder, { recursive: true });
    mkdirSync(join(folder, 'engine'));
    for (const name of RELEASED_NAMES) renameSync(join(folder, name), join(folder, 'engine', name));
    files = await serveFiles(folder);
    profile = await browser.newContext();
    page = await profile.newPage();
    await page.goto(`${files.url}/index.html`);
  });

  afterEach(async () => {
    await profile.close();
    files.close();
    rmSync(folder, { recursive: true, force: true });
  });

  afterAll(() => browser?.close());

  /** Resolves to null, or to the error with which the start failed. */
  function start(config: object): Promise<unknown> {
    return page.evaluate(`import('/quorlite.js')
      .then((Q) => Q.startNode({ log: 'error', ...${JSON.stringify(config)} }))
      .then((node) => { globalThis.node = node; return null; }, ({ code, message }) => ({ code, message }))`);
  }

  test.each([
    ['a directory', { wasm: '/engine' }],
    ['three URLs', { wasm: URLS }],
    ['three URLs, without a worker', { wasm: URLS, inWorker: false }],
    ['two URLs', { wasm: { ...URLS, cold: undefined } }],
  ])(
    'all of SQLite loads from %s',
    async (_, config) => {
      expect(await start(config)).toBeNull();
      await page.evaluate("node.client.execute('CREATE VIRTUAL TABLE words USING fts5(text)')");
      expect(await page.evaluate("node.client.query('SELECT pow(2, 3) AS p')")).toEqual([{ p: 8 }]);
      expect(files.asked).not.toContain(join(folder, URLS.cold));
    },
    60_000,
  );

  test('the published file has the engine hash of the other runtimes', () => {
    const hash = createHash('sha256').update(readFileSync(join(folder, URLS.hot)));
    expect(hash.digest('hex')).toBe(WEB_HASH);
  });

  test('a missing file fails the start with its URL', async () => {
    expect(await start({})).toEqual({
      code: 'NOT_READY',
      message: expect.stringMatching(/(sqlite3-hot|trampolines)\.wasm/),
    });
  }, 60_000);

  test('another SQLite file is downloaded once more, and then rejected', async () => {
    cpSync(join(folder, URLS.cold), join(folder, URLS.hot));
    await page.evaluate(`{
      const { fetch } = globalThis;
      globalThis.modes = [];
      globalThis.fetch = (url, init) => {
        if (String(url).endsWith('hot.wasm')) modes.push(init?.cache ?? 'default');
        return fetch(url, init);
      };
    }`);
    expect(await start({ wasm: '/engine', inWorker: false })).toEqual({
      code: 'NOT_READY',
      message: expect.stringContaining('copy it from the package again'),
    });
    expect(await page.evaluate('modes')).toEqual(['default', 'reload']);
  }, 60_000);

  test("an earlier release's trampolines are rejected", async () => {
    const current = readFileSync(join(folder, URLS.trampolines), 'latin1');
    writeFileSync(
      join(folder, URLS.trampolines),
      current.replace('newRowid', 'newRowiX'),
      'latin1',
    );
    expect(await start({ wasm: '/engine' })).toMatchObject({
      message: expect.stringContaining('trampolines.wasm does not belong to this release'),
    });
  }, 60_000);

  test('a change feed that is opened before a write sees it', async () => {
    await start({ wasm: '/engine' });
    await page.evaluate("node.client.execute('CREATE TABLE t (n)')");
    await page.evaluate('node.client.settings.set({ changeMs: 600_000 })');
    const row = await page.evaluate(`(async () => {
      const feed = node.client.changes({ signal: AbortSignal.timeout(20_000) });
      await node.client.execute('INSERT INTO t VALUES (1)');
      return (await feed.next()).value.changes[0].after;
    })()`);
    expect(row).toEqual({ n: 1 });
  }, 60_000);
});
