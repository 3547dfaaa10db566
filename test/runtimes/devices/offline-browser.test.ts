/** Tests offline mode in Chromium. A device goes offline when its only server stops. */

import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  type TestContext,
  test,
} from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  clearSiteData,
  type FileServer,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../../support/chromium.ts';
import { TOKEN } from '../../support/guarded-cluster.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { SlowLink } from '../../support/slow-link.mjs';

/** `tally` has no key, so a write that is applied twice shows as a second row. */
const SCHEMA = 'CREATE TABLE todos (id TEXT PRIMARY KEY); CREATE TABLE tally (tab TEXT, n INTEGER)';
const IDS = 'SELECT id FROM todos ORDER BY rowid';
const POLL = { timeout: 30_000 };
const PLACES = ["storage: Q.opfs('a')", "storage: Q.indexedDb('a')"];

const INLINE = "storage: Q.indexedDb('a'), inWorker: false";
/** In CI, each storage and each thread occurs once. */
const PLACES_AND_THREADS = ciOrCampaign([PLACES[0]!, INLINE], [...PLACES, INLINE]);

let browser: RunningBrowser;

beforeAll(async () => {
  if (NO_CHROMIUM !== null) return;
  ensureBuilt();
  browser = await launchChromium();
});

afterAll(() => browser?.close());

// It mostly waits for its link, so the suite below runs meanwhile.
test
  .skipIf(NO_CHROMIUM !== null)
  .concurrent(
    'a first sync outlasts the default timeout and a cut, and both directions report progress',
    { timeout: 120_000 },
    async ({ expect, onTestFinished }) => {
      const link = new SlowLink({ bitsPerSecond: 400e3, rttMs: 400 });
      onTestFinished(() => link.close());
      const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
      const advertise = await link.relay(`http://${listen}`);
      const files = await serveFiles(BROWSER_FOLDER);
      onTestFinished(() => files.close());
      const access = { secretApi: TOKEN, origins: [files.url] };
      const server = await startNode({
        ...access,
        advertise,
        listen,
        storage: 'memory',
        log: 'silent',
      });
      onTestFinished(() => server.shutdown());
      await server.client.batch(SCHEMA);
      await server.client.execute('INSERT INTO tally VALUES (?, 0)', [randomBytes(500_000)]);
      const profile = await browser.newContext();
      onTestFinished(() => profile.close());
      const page = await profile.newPage();
      await page.goto(`${files.url}/index.html`);
      await page.evaluate(`(async () => {
        const Q = await import('/quorlite.js');
        globalThis.node = await Q.startNode({ observe: ['${advertise}'], token: '${TOKEN}', offline: true });
        globalThis.seen = [];
        node.sync.onStatus((status) => seen.push(status));
        const add = () => node.client.execute('INSERT INTO todos VALUES (?)', [crypto.getRandomValues(new Uint8Array(40000))]);
        globalThis.calls = Promise.all([
          node.client.live('SELECT length(tab) AS n FROM tally').next().then(({ value }) => value[0].n),
          node.online.ready().then(() => 'ready'),
          ...[add(), add()].map(async (write) => (await (await write).confirmed).rowsAffected),
        ]);
      })()`);
      const polled = (script: string) =>
        expect.poll(() => page.evaluate<unknown>(script), { timeout: 60_000, interval: 200 });
      await polled('seen.some((s) => s.slowLink && s.downloadProgress > 0.6)').toBe(true);
      link.cut();
      expect(await page.evaluate('calls')).toEqual([500_000, 'ready', 1, 1]);
      expect(link.bytesDown).toBeLessThan(750_000);
      expect(await page.evaluate('seen.some((s) => s.uploadProgress === 0.5)')).toBe(true);
      await polled('node.sync.status()').toMatchObject({
        downloadProgress: null,
        uploadProgress: null,
      });
    },
  );

describe
  .skipIf(NO_CHROMIUM !== null)
  .concurrent(`offline mode in Chromium ${NO_CHROMIUM ?? ''}`, () => {
    describe('on a fast link', { timeout: 90_000, concurrent: false }, () => {
      // The global `expect` loses track of the current test when a concurrent one ends.
      let expect: TestContext['expect'];
      let files: FileServer;
      let profile: BrowserProfile;
      let folder: string;
      let listen: string;
      let server: RunningNode;

      beforeAll(async () => {
        files = await serveFiles(BROWSER_FOLDER);
      });

      beforeEach(async (context) => {
        ({ expect } = context);
        profile = await browser.newContext();
        folder = mkdtempSync(join(tmpdir(), 'quorlite-offline-'));
        listen = `127.0.0.1:${(await freePorts(1))[0]}`;
        await startServer();
        await server.client.batch(SCHEMA);
      });

      afterEach(async () => {
        await profile.close();
        await server.shutdown();
        rmSync(folder, { recursive: true, force: true });
      });

      afterAll(() => files?.close());

      async function startServer(name = 'server'): Promise<void> {
        const access = { secretApi: TOKEN, origins: [files.url] };
        server = await startNode({ ...access, dataDir: join(folder, name), listen, log: 'silent' });
      }

      /** Starts `node` in the page. `shown` has the ids in each result of a live query, and `rejected` what was reported. */
      async function start(page: BrowserPage, config: string): Promise<void> {
        await page.evaluate(`(async () => {
        const Q = await import('/quorlite.js');
        globalThis.node = await Q.startNode({ observe: ['http://${listen}'], token: '${TOKEN}', offline: true, ${config} });
        globalThis.shown = [];
        globalThis.rejected = [];
        node.sync.onRejected(({ statements, error }) => rejected.push([statements[0].params[0], error.code]));
        globalThis.outcomes = {};
        globalThis.add = async (id, options) => {
          const { confirmed } = await node.client.execute('INSERT INTO todos VALUES (?)', [id], options);
          confirmed.then(({ rowsAffected }) => rowsAffected, ({ code, outcome }) => code + ' ' + outcome)
            .then((outcome) => (outcomes[id] = outcome));
        };
        await node.client.ready({ timeoutMs: 30000 });
        (async () => {
          for await (const rows of node.client.live('${IDS}')) shown.push(rows.map(({ id }) => id).join());
        })().catch(({ code }) => shown.push(code));
      })()`);
      }

      async function openTab(config = ''): Promise<BrowserPage> {
        const page = await profile.newPage();
        page.on('console', (message) => {
          if (process.env['QUORLITE_TEST_LOG']) process.stderr.write(`${message.text()}\n`);
        });
        await page.goto(`${files.url}/index.html`);
        await start(page, config);
        return page;
      }

      const valueIn = (page: BrowserPage, script: string) =>
        expect.poll(() => page.evaluate<unknown>(script), POLL);
      const statusOf = (page: BrowserPage) => valueIn(page, 'node.sync.status()');
      const shownIn = (page: BrowserPage) => valueIn(page, 'shown.at(-1)');

      test.each(ciOrCampaign([PLACES[0]!], PLACES_AND_THREADS))(
        'pending writes survive a reload without a server, and are sent when it is back: %s',
        async (config) => {
          const page = await openTab(config);
          await page.evaluate("add('a')");
          await valueIn(page, 'outcomes').toEqual({ a: 1 });
          await server.shutdown();
          await page.evaluate("add('b').then(() => add('c'))");
          await shownIn(page).toBe('a,b,c');

          await page.reload();
          await start(page, config);
          expect(await page.evaluate('node.sync.status()')).toMatchObject({
            online: false,
            pending: 2,
          });
          await shownIn(page).toBe('a,b,c');
          await page.evaluate("add('d')");
          await startServer();
          await valueIn(page, 'outcomes').toEqual({ d: 1 });
          await server.client.execute("INSERT INTO todos VALUES ('e')");
          await valueIn(page, 'shown').toEqual(['a,b,c', 'a,b,c,d', 'a,b,c,d,e']);
          await statusOf(page).toEqual({
            downloadProgress: null,
            uploadProgress: null,
            // A loaded machine can make any link slow.
            slowLink: expect.any(Boolean),
            online: true,
            pending: 0,
            rejected: 0,
            held: null,
            persistent: false,
            lastError: null,
          });
          expect(await server.client.queryColumn(IDS)).toEqual([...'abcde']);
        },
      );

      test.each(ciOrCampaign([PLACES[1]!], PLACES))(
        'each write is applied once and in order when the hosting tab closes during writes: %s',
        async (config) => {
          const [host, guest] = [await openTab(config), await openTab(config)];
          expect(await guest.evaluate('node.runsHere')).toBe(false);
          for (const [name, tab] of Object.entries({ host, guest })) {
            await tab.evaluate(`
            globalThis.confirmations = [];
            globalThis.last = Infinity;
            globalThis.writing = (async () => {
              for (let n = 0; n < last; n++) {
                const { confirmed } = await node.client.execute('INSERT INTO tally VALUES (?, ?)', ['${name}', n], { timeoutMs: 25000 });
                confirmations.push(confirmed);
              }
              return (await Promise.all(confirmations)).map(({ rowsAffected }) => rowsAffected);
            })();
            null`);
          }
          await guest.waitForFunction('confirmations.length > 20');
          const queuedByHost = await host.evaluate<number>('confirmations.length');
          await host.close();
          const results = await guest.evaluate<number[]>(
            'last = confirmations.length + 20; writing',
          );
          expect(new Set(results)).toEqual(new Set([1]));
          expect(await guest.evaluate('node.runsHere')).toBe(true);

          const numbersOf = (tab: string) =>
            server.client.queryColumn('SELECT n FROM tally WHERE tab = ? ORDER BY rowid', [tab]);
          expect(await numbersOf('guest')).toEqual([...results.keys()]);
          const ofHost = await numbersOf('host');
          expect(ofHost).toEqual([...ofHost.keys()]);
          expect(ofHost.length).toBeGreaterThanOrEqual(Math.max(1, queuedByHost));
          const count = "node.client.queryValue('SELECT count(*) FROM tally')";
          expect(await guest.evaluate(count)).toBe(results.length + ofHost.length);
        },
      );

      test('`confirmed`, `onRejected` and live queries continue after a takeover', async () => {
        const [host, guest] = [await openTab(), await openTab()];
        await server.shutdown();
        await host.evaluate("add('taken')");
        await guest.evaluate("add('also taken').then(() => add('free'))");
        await statusOf(host).toMatchObject({ pending: 3 });
        await shownIn(host).toBe('taken,also taken,free');
        await host.close();
        await guest.waitForFunction('node.runsHere');

        // On another port, so that these rows arrive before the device's.
        const hidden = { dataDir: join(folder, 'server'), listen: false, log: 'silent' } as const;
        server = await startNode(hidden);
        await server.client.execute("INSERT INTO todos VALUES ('also taken'), ('taken')");
        await server.shutdown();
        await startServer();
        await valueIn(guest, 'outcomes').toEqual({
          'also taken': 'SQL_CONSTRAINT not-applied',
          free: 1,
        });
        const reported = [
          ['taken', 'SQL_CONSTRAINT'],
          ['also taken', 'SQL_CONSTRAINT'],
        ];
        await valueIn(guest, 'rejected').toEqual(reported);
        await shownIn(guest).toBe('also taken,taken,free');

        const later = await openTab();
        await valueIn(later, 'rejected').toEqual(reported);
        await later.evaluate('node.sync.rejected().then(([{ id }]) => node.sync.dismiss(id))');
        await statusOf(guest).toMatchObject({ pending: 0, rejected: 1 });
        expect(await guest.evaluate('rejected')).toEqual(reported);
      });

      test('another cluster at the URL holds the outbox until `resume`', async () => {
        const [host, guest] = [await openTab(), await openTab()];
        await host.evaluate("add('old')");
        await valueIn(host, 'outcomes').toEqual({ old: 1 });
        await server.shutdown();
        await guest.evaluate("add('pending')");
        await startServer('another');
        await server.client.batch(`${SCHEMA}; INSERT INTO todos VALUES ('new')`);
        for (const tab of [host, guest]) {
          await statusOf(tab).toMatchObject({ online: true, held: 'other-cluster', pending: 1 });
          await valueIn(tab, `node.client.queryColumn('${IDS}').catch(String)`).toEqual(['new']);
        }
        expect(await host.evaluate("add('refused').catch(({ code }) => code)")).toBe('NOT_READY');
        expect(await server.client.queryColumn(IDS)).toEqual(['new']);

        await host.evaluate("node.sync.resume().then(() => add('later'))");
        await valueIn(guest, 'outcomes').toEqual({ pending: 1 });
        await valueIn(host, 'outcomes').toEqual({ old: 1, later: 1 });
        const all = ['new', 'pending', 'later'];
        expect(await server.client.queryColumn(IDS)).toEqual(all);
        for (const tab of [host, guest]) {
          expect(await tab.evaluate(`node.online.queryColumn('${IDS}')`)).toEqual(all);
          await shownIn(tab).toBe(all.join());
        }
      });

      test.each(ciOrCampaign([PLACES[0]!], PLACES))(
        'clearing the site data fails `confirmed` of the lost writes, and the device starts over: %s',
        async (config) => {
          await server.client.execute("INSERT INTO todos VALUES ('kept')");
          const tabs = [await openTab(config), await openTab(config)];
          await server.shutdown();
          for (const [at, tab] of tabs.entries()) await tab.evaluate(`add('lost ${at}')`);
          await clearSiteData(profile, tabs[0]!, files.url);
          for (const [at, tab] of tabs.entries())
            await valueIn(tab, 'outcomes').toEqual({ [`lost ${at}`]: 'RESULT_NOT_KEPT unknown' });

          await startServer();
          for (const [at, tab] of tabs.entries()) {
            await statusOf(tab).toMatchObject({ online: true, pending: 0 });
            await tab.evaluate(`add('new ${at}')`);
            await valueIn(tab, `outcomes['new ${at}']`).toBe(1);
          }
          for (const tab of tabs) await shownIn(tab).toBe('kept,new 0,new 1');
          expect(await server.client.queryColumn(IDS)).toEqual(['kept', 'new 0', 'new 1']);
        },
      );

      test('writes stay pending while the token function fails', async () => {
        const { token } = await server.client.tokens.create('device', {
          rights: ['observe', 'edit'],
        });
        const page = await openTab(`user: 'ann', token: () => '${token}'`);
        await page.evaluate("add('a')");
        await valueIn(page, 'outcomes').toEqual({ a: 1 });
        await page.reload();
        await start(
          page,
          "user: 'ann', token: async () => globalThis.token ?? Promise.reject(new Error('logged out'))",
        );
        await page.evaluate("add('b')");
        await valueIn(page, 'node.sync.status().lastError?.message').toContain('logged out');
        await statusOf(page).toMatchObject({ online: false, pending: 1, held: null });
        await page.evaluate(`globalThis.token = '${token}'`);
        await valueIn(page, 'outcomes').toEqual({ b: 1 });
        expect(await server.client.queryColumn(IDS)).toEqual(['a', 'b']);
      });

      test('the start fails while another tab runs the node without `offline`', async () => {
        const [plain, page] = [await profile.newPage(), await profile.newPage()];
        const tryStart = async (tab: BrowserPage, offline: boolean) => {
          await tab.goto(`${files.url}/index.html`);
          return tab.evaluate(`import('/quorlite.js')
          .then((Q) => Q.startNode({ observe: ['http://${listen}'], token: '${TOKEN}', offline: ${offline} }))
          .then(({ client }) => client.queryColumn('${IDS}'), ({ code }) => code)`);
        };
        expect(await tryStart(plain, false)).toEqual([]);
        expect(await tryStart(page, true)).toBe('NOT_READY');
        await plain.close();
        expect(await tryStart(page, true)).toEqual([]);
      });

      describe('with a storage fault', () => {
        /** The node's worker runs `script` first. */
        const workerWith = (script: string): string => {
          const source = `import 'data:text/javascript;base64,${btoa(script)}'; import '${files.url}/worker.js'`;
          return `worker: URL.createObjectURL(new Blob([${JSON.stringify(source)}], { type: 'text/javascript' }))`;
        };
        /** Runs `script` at each `inject`. The standby worker has the same code, but opens no storage, and must not respond. */
        const onInject = (script: string): string => `const openDatabase = indexedDB.open;
        indexedDB.open = (...args) => {
          globalThis.faults ??= new BroadcastChannel('fault');
          faults.onmessage = () => { ${script}; faults.postMessage('done'); };
          return openDatabase.apply(indexedDB, args);
        };`;
        const inject = (page: BrowserPage) =>
          page.evaluate(`new Promise((resolve) => {
          const channel = new BroadcastChannel('fault');
          channel.onmessage = () => resolve(channel.close());
          channel.postMessage('now');
        })`);

        test.each([4294967288, 0])(
          'a full disk whose writes return %i loses no write that has returned',
          async (count) => {
            const full = onInject(`FileSystemSyncAccessHandle.prototype.write = () => ${count}`);
            const page = await openTab(workerWith(full));
            await server.shutdown();
            await page.evaluate("add('a')");
            await inject(page);
            // A call to a node that has stopped fails only with its timeout.
            for (const id of 'bc')
              expect(
                await page.evaluate(
                  `add('${id}', { timeoutMs: 1500 }).then(() => 'saved', () => 'failed')`,
                ),
              ).toBe('failed');
            expect(await page.evaluate('node.stopped.then(({ message }) => message)')).toContain(
              'the disk is full',
            );
            await page.reload();
            await start(page, '');
            await shownIn(page).toBe('a');
            await statusOf(page).toMatchObject({ pending: 1 });
          },
        );

        test('the start waits for a file that is locked as in Safari', async () => {
          const page = await openTab(
            workerWith(`const { prototype } = FileSystemFileHandle;
            const open = prototype.createSyncAccessHandle;
            prototype.createSyncAccessHandle = async () => {
              prototype.createSyncAccessHandle = open;
              throw new DOMException('invalid state', 'InvalidStateError');
            };`),
          );
          await page.evaluate("add('a')");
          await valueIn(page, 'outcomes').toEqual({ a: 1 });
        });

        test.each(PLACES_AND_THREADS)(
          'lost IndexedDB connections are not taken for cleared data: %s',
          async (config) => {
            const fault = `const open = new Set();
            const { transaction } = IDBDatabase.prototype;
            IDBDatabase.prototype.transaction = function (...args) {
              open.add(this);
              return transaction.apply(this, args);
            };
            ${onInject("for (const db of open) { db.close(); db.dispatchEvent(new Event('close')); } open.clear()")}`;
            const isInline = config.includes('inWorker');
            const page = await profile.newPage();
            await page.goto(`${files.url}/index.html`);
            if (isInline) await page.evaluate(`{ ${fault} }; null`);
            await start(page, isInline ? config : `${config}, ${workerWith(fault)}`);
            await page.evaluate('Worker.prototype.terminate = () => shown.push("restart"); null');
            await server.shutdown();
            for (const id of 'ab') {
              await inject(page);
              await page.evaluate(`add('${id}')`);
            }
            await shownIn(page).toBe('a,b');
            expect(await page.evaluate('shown')).not.toContain('restart');
            await page.reload();
            await start(page, config);
            await shownIn(page).toBe('a,b');
          },
        );

        test.each([
          ['', true, true],
          ['', false, false],
          ['storage: Q.memory()', true, false],
        ])(
          'the status shows whether storage is persistent: %s, granted: %s',
          async (config, isGranted, persistent) => {
            const page = await openTab(config);
            await page.evaluate(
              `globalThis.asked = 0; navigator.storage.persist = async () => (asked++, ${isGranted}); null`,
            );
            expect(await page.evaluate('node.sync.status().persistent')).toBe(false);
            await page.evaluate("add('a').then(() => add('b'))");
            await statusOf(page).toMatchObject({ pending: 0, persistent });
            expect(await page.evaluate('asked')).toBe(config === '' ? 1 : 0);
          },
        );
      });

      test('only a page with `offline` loads the offline client', async () => {
        const loadsClient = (): boolean =>
          [...files.asked].some((path) => readFileSync(path, 'utf8').includes('onRejected'));
        files.asked.clear();
        const page = await profile.newPage();
        await page.goto(`${files.url}/index.html`);
        await page.evaluate(`import('/quorlite.js').then(async ({ startNode, memory }) => {
        const node = await startNode({ observe: ['http://${listen}'], token: '${TOKEN}', storage: memory() });
        await node.client.query('${IDS}');
      })`);
        expect(loadsClient()).toBe(false);
        await openTab("storage: Q.opfs('a')");
        expect(loadsClient()).toBe(true);
      });
    });
  });
