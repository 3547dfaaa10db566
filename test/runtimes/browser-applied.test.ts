/** Tests that tabs which share a database are notified of each other's writes. */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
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
import { fencedBlocks } from '../support/doc-blocks.ts';

const SECONDS = 1000;
const INSERT = 'node.client.execute("INSERT INTO notes (text) VALUES (\'hello\')")';

describe.skipIf(NO_CHROMIUM !== null)(`onApplied in pages ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let files: FileServer;
  let profile: BrowserProfile;

  beforeAll(async () => {
    ensureBuilt();
    files = await serveFiles(BROWSER_FOLDER);
    browser = await launchChromium();
  });
  beforeEach(async () => {
    profile = await browser.newContext();
    return () => profile.close();
  });
  afterAll(async () => {
    await browser?.close();
    files?.close();
  });

  /** A tab with a `node` and its table. */
  async function openTab(config: string): Promise<BrowserPage> {
    const page = await profile.newPage();
    await page.goto(`${files.url}/index.html`);
    await page.evaluate(`import('/quorlite.js')
      .then((Q) => Q.startNode({ log: 'warn', storage: Q.${config} }))
      .then((node) => {
        globalThis.node = node;
        return node.client.execute('CREATE TABLE IF NOT EXISTS notes (id INTEGER PRIMARY KEY, text TEXT)');
      })`);
    return page;
  }

  test.each(["opfs('a')", "indexedDb('a'), inWorker: false"])(
    'every tab is notified of a write: %s',
    async (config) => {
      const tabs = [await openTab(config), await openTab(config)];
      const guide = fencedBlocks('docs/guides/browser.md').find(({ code }) =>
        code.includes('const stop = node.onApplied(show'),
      );
      for (const tab of tabs) {
        await tab.evaluate(`globalThis.shown = [];
        const console = { log: (rows) => shown.push(rows.length) };
        ${guide!.code}
        globalThis.stop = stop;`);
        await tab.waitForFunction('shown.at(-1) === 0');
      }
      await tabs[1]!.evaluate(INSERT);
      for (const tab of tabs) await tab.waitForFunction('shown.at(-1) === 1');
      // An unsubscribed tab gets nothing. The tab that takes over the node is still notified.
      await tabs[0]!.evaluate('stop()');
      await tabs[0]!.evaluate(INSERT);
      await tabs[1]!.waitForFunction('shown.at(-1) === 2');
      expect(await tabs[0]!.evaluate('shown.at(-1)')).toBe(1);
      await tabs[0]!.close();
      await tabs[1]!.evaluate(INSERT);
      await tabs[1]!.waitForFunction('shown.at(-1) === 3');
    },
    60 * SECONDS,
  );

  test(
    'a burst of writes is coalesced, and a listener that throws does not affect others',
    async () => {
      const page = await openTab("opfs('a')");
      await page.evaluate(`globalThis.heard = [];
      node.onApplied(() => { throw new Error('on purpose'); });
      node.onApplied((change) => heard.push(change), ['NOTES']);`);
      await page.waitForFunction('heard.length > 0');
      const index = await page.evaluate(`(async () => {
      heard.length = 0;
      const written = await Promise.all(Array.from({ length: 2000 }, () => ${INSERT}));
      return Math.max(...written.map(({ index }) => index));
    })()`);
      await page.waitForFunction(`heard.at(-1)?.index >= ${index}`);
      expect(await page.evaluate('heard.every(({ tables }) => tables[0] === "notes")')).toBe(true);
      expect(await page.evaluate('heard.length')).toBeLessThan(1000);
    },
    60 * SECONDS,
  );

  test(
    'onApplied rejects invalid arguments, and stops with the node',
    async () => {
      const page = await openTab("opfs('a')");
      const refusal =
        "(() => { try { node.onApplied(() => {}, 'notes'); } catch ({ code }) { return code; } })()";
      expect(await page.evaluate(refusal)).toBe('BAD_REQUEST');
      const other = await openTab("opfs('a')");
      await page.evaluate('globalThis.calls = 0; node.onApplied(() => calls++); undefined');
      await page.waitForFunction('calls > 0');
      await page.evaluate('node.shutdown().then(() => { calls = 0; })');
      await other.evaluate(
        `globalThis.heard = false; node.onApplied(({ tables }) => { heard ||= tables !== null; }); ${INSERT}`,
      );
      await other.waitForFunction('heard');
      expect(await page.evaluate('calls')).toBe(0);
    },
    60 * SECONDS,
  );
});
