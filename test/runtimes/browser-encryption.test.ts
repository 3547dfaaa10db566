/** Encryption at rest in Chromium, on OPFS and IndexedDB. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import {
  type BrowserPage,
  type FileServer,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../support/chromium.ts';
import { TOKEN } from '../support/guarded-cluster.ts';
import { freePorts } from '../support/process-cluster.ts';

const [A, B] = ['ab'.repeat(32), 'cd'.repeat(32)] as const;
const STORAGES = ['opfs', 'indexedDb'];

/**
 * `start` returns the code of its error, or null. `stored` is every byte of OPFS and IndexedDB as a string, and `found`
 * the words after `canary-` in it.
 */
const PAGE = `(async () => {
  const Q = await import('/quorlite.js');
  globalThis.start = ({ storage, ...config }) =>
    Q.startNode({ log: 'silent', ...config, storage: Q[storage]('a') }).then(
      (node) => ((globalThis.node = node), null), ({ code }) => code);
  const latin1 = new TextDecoder('latin1');
  async function files(directory) {
    let text = '';
    for await (const entry of directory.values())
      text += entry.kind === 'file' ? latin1.decode(await (await entry.getFile()).arrayBuffer()) : await files(entry);
    return text;
  }
  const done = (request) => new Promise((resolve) => (request.onsuccess = () => resolve(request.result)));
  const flat = (value) => value instanceof Uint8Array ? latin1.decode(value)
    : typeof value === 'object' && value ? Object.entries(value).map(([key, one]) => key + flat(one)).join() : value;
  globalThis.stored = async () => {
    let text = await files(await navigator.storage.getDirectory());
    for (const { name } of await indexedDB.databases()) {
      const db = await done(indexedDB.open(name));
      for (const store of db.objectStoreNames) {
        // Every start stores a new fencing token, which is the last row of the state.
        const keys = store === 'state' ? IDBKeyRange.upperBound('owner', true) : null;
        text += flat(await done(db.transaction(store).objectStore(store).getAll(keys)));
      }
      db.close();
    }
    return text;
  };
  globalThis.found = async () => [...new Set((await stored()).match(/(?<=canary-)(?:row|pending|rejected)/g))].sort();
})()`;

describe.skipIf(NO_CHROMIUM !== null)(
  `encryption in Chromium ${NO_CHROMIUM ?? ''}`,
  { timeout: 120_000 },
  () => {
    let browser: RunningBrowser;
    let files: FileServer;

    beforeAll(async () => {
      ensureBuilt();
      [browser, files] = await Promise.all([launchChromium(), serveFiles(BROWSER_FOLDER)]);
    });
    afterAll(() => Promise.all([browser?.close(), files?.close()]));

    /** Returns a function that opens a tab of a new profile. */
    async function newProfile(): Promise<() => Promise<BrowserPage>> {
      const profile = await browser.newContext();
      onTestFinished(() => profile.close());
      return async () => {
        const page = await profile.newPage();
        await page.goto(`${files.url}/index.html`);
        await page.evaluate(PAGE);
        return page;
      };
    }

    function start(page: BrowserPage, config: object): Promise<string | null> {
      return page.evaluate(`start(${JSON.stringify(config)})`);
    }

    test.each(ciOrCampaign(['indexedDb'], STORAGES))(
      'a device keeps its writes through every change of its key: %s',
      async (storage) => {
        const [port, unusedPort] = await freePorts(2);
        const listen = `127.0.0.1:${port}`;
        const access = { listen, secretApi: TOKEN, origins: [files.url] };
        const server = await startNode({ ...access, storage: 'memory', log: 'silent' });
        onTestFinished(() => server.shutdown());
        await server.client.batch(
          "CREATE TABLE t (v TEXT PRIMARY KEY); INSERT INTO t VALUES ('canary-row')",
        );
        const unreachable = `http://127.0.0.1:${unusedPort}`;
        const online = { storage, observe: [server.url, unreachable], token: TOKEN, offline: true };
        const offline = { ...online, observe: [unreachable] };
        const page = await (await newProfile())();
        const insert = (value: string): string =>
          `node.client.execute("INSERT INTO t VALUES ('${value}')")`;
        const stop = (): Promise<string[]> => page.evaluate('node.shutdown().then(found)');

        files.asked.clear();
        await start(page, online);
        await page.evaluate('node.client.ready().then(node.shutdown)');
        await start(page, offline);
        await page.evaluate(
          `node.client.ready().then(() => ${insert('canary-rejected')}).then(() => {})`,
        );
        await stop();
        await server.client.execute("INSERT INTO t VALUES ('canary-rejected')");
        await start(page, online);
        await expect
          .poll(() => page.evaluate('node.sync.status()'), { timeout: 30_000 })
          .toMatchObject({ rejected: 1 });
        await stop();
        await start(page, offline);
        await page.evaluate(`${insert('canary-pending')}.then(() => {})`);
        expect(await stop()).toEqual(['pending', 'rejected', 'row']);
        expect([...files.asked].join()).not.toContain('encryption.js');

        async function expectState(keys: object, plain: string[]): Promise<void> {
          expect(await start(page, { ...offline, ...keys })).toBe(null);
          expect(await page.evaluate('node.sync.status()')).toMatchObject({
            pending: 1,
            rejected: 1,
          });
          expect(await page.evaluate("node.client.queryColumn('SELECT v FROM t')")).toHaveLength(3);
          expect(await stop()).toEqual(plain);
        }
        await expectState({ encryptionKey: A }, []);
        await page.evaluate('stored().then((text) => void (globalThis.before = text))');
        for (const keys of [{}, { encryptionKey: B }, { encryptionKey: 'none' }])
          expect(await start(page, { ...offline, ...keys })).toBe('ENCRYPTION_KEY');
        expect(await page.evaluate('stored().then((text) => text === before)')).toBe(true);

        await expectState({ encryptionKey: B, previousEncryptionKeys: [A] }, []);
        expect(await start(page, { ...offline, encryptionKey: A })).toBe('ENCRYPTION_KEY');
        await expectState({ encryptionKey: 'none', previousEncryptionKeys: [B] }, [
          'pending',
          'rejected',
          'row',
        ]);
        await start(page, online);
        await expect
          .poll(() => server.client.queryColumn('SELECT v FROM t'), { timeout: 30_000 })
          .toContain('canary-pending');
      },
    );

    test.each(ciOrCampaign(['opfs'], STORAGES))(
      'the tabs of a node must have the same key: %s',
      async (storage) => {
        const openTab = await newProfile();
        const [first, second, third] = await Promise.all([openTab(), openTab(), openTab()]);
        const config = { storage, encryptionKey: A };
        await start(first, config);
        await first.evaluate(
          `node.client.batch("CREATE TABLE t (v); INSERT INTO t VALUES ('canary-row')")`,
        );
        const others = [start(second, { storage }), start(third, { storage, encryptionKey: B })];
        expect(await Promise.all(others)).toEqual(['ENCRYPTION_KEY', 'ENCRYPTION_KEY']);
        expect(await start(second, config)).toBe(null);
        await first.close();
        expect(await second.evaluate("node.client.queryColumn('SELECT v FROM t')")).toEqual([
          'canary-row',
        ]);
        expect(await second.evaluate('node.shutdown().then(found)')).toEqual([]);
      },
    );

    test('a member on OPFS reports its plain log until it has rewritten it', async () => {
      const page = await (await newProfile())();
      const status = 'node.client.status().then(({ encryption }) => encryption)';
      await start(page, { storage: 'opfs' });
      await page.evaluate(
        `node.client.batch("CREATE TABLE t (v); INSERT INTO t VALUES ('canary-row')").then(node.shutdown)`,
      );
      await start(page, { storage: 'opfs', encryptionKey: A });
      expect(await page.evaluate(status)).toMatchObject({ enabled: true, changing: true });
      await page.evaluate('node.shutdown()');
      await start(page, { storage: 'opfs', encryptionKey: A, limits: { eraseMs: 1000 } });
      await expect
        .poll(() => page.evaluate(status), { timeout: 30_000 })
        .toMatchObject({ changing: false, plainBytes: 0 });
      expect(await page.evaluate('node.shutdown().then(found)')).toEqual([]);
    });

    test('a change of the key in IndexedDB can stop after any transaction', async () => {
      const page = await (await newProfile())();
      const base = { storage: 'indexedDb', inWorker: false };
      await page.evaluate(`const { put } = IDBObjectStore.prototype, seen = new WeakSet();
      globalThis.left = Infinity;
      IDBObjectStore.prototype.put = function (...args) {
        if (args[1] === 'owner') return put.apply(this, args);
        if (!seen.has(this.transaction)) left--;
        seen.add(this.transaction);
        if (left < 0) this.transaction.abort();
        return put.apply(this, args);
      }; 0`);
      await start(page, base);
      await page.evaluate(
        `node.client.batch("CREATE TABLE t (v); INSERT INTO t VALUES ('canary-row')").then(node.shutdown)`,
      );
      for (const [keys, plain] of [
        [{ encryptionKey: A }, []],
        [{ encryptionKey: B, previousEncryptionKeys: [A] }, []],
        [{ encryptionKey: 'none', previousEncryptionKeys: [B] }, ['row']],
      ] as const) {
        for (const transactions of [0, 1]) {
          await page.evaluate(`left = ${transactions}`);
          expect(await start(page, { ...base, ...keys })).toBe('STORAGE_FAILED');
        }
        await page.evaluate('left = Infinity');
        expect(await start(page, { ...base, ...keys })).toBe(null);
        expect(await page.evaluate("node.client.queryColumn('SELECT v FROM t')")).toEqual([
          'canary-row',
        ]);
        expect(await page.evaluate('node.shutdown().then(found)')).toEqual(plain);
      }
      expect(await start(page, base)).toBe(null);
    });
  },
);
