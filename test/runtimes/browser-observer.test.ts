/** Tests web pages as observers and as plain clients of a cluster of servers. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import type { ClusterStatus } from '../../src/node/contract.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  freezePages,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../support/chromium.ts';
import { type GuardedCluster, startGuardedCluster, TOKEN } from '../support/guarded-cluster.ts';
import { eventually, freePorts } from '../support/process-cluster.ts';
import { proves } from '../support/proves.ts';

const TIMEOUT_MS = 60_000;
interface Failure {
  readonly code?: string;
  readonly message?: string;
  readonly hint?: string;
}

const LAST = 'SELECT text FROM notes ORDER BY id DESC LIMIT 1';
const READY = 'node.client.ready({ timeoutMs: 300 })';

describe.skipIf(NO_CHROMIUM !== null)(
  `web pages with a cluster of servers ${NO_CHROMIUM ?? ''}`,
  { timeout: TIMEOUT_MS },
  () => {
    let browser: RunningBrowser;
    let files: { url: string; close(): void };
    let cluster: GuardedCluster;
    let profile: BrowserProfile;

    beforeAll(async () => {
      ensureBuilt();
      files = await serveFiles(BROWSER_FOLDER);
      browser = await launchChromium();
      cluster = await startGuardedCluster({ engine: 'sqlite', origins: [files.url] });
      await cluster.nodes[0]!.client.execute(
        'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)',
      );
    });

    beforeEach(async () => {
      profile = await browser.newContext();
    });
    afterEach(() => profile.close());

    afterAll(async () => {
      await browser?.close();
      await cluster?.close();
      files?.close();
    });

    async function openTab(url: string = files.url): Promise<BrowserPage> {
      const page = await profile.newPage();
      page.on('console', (message) => {
        if (process.env['QUORLITE_TEST_LOG']) process.stderr.write(`${message.text()}\n`);
      });
      await page.goto(`${url}/index.html`);
      await load(page);
      return page;
    }

    function load(page: BrowserPage): Promise<unknown> {
      return page.evaluate("import('/quorlite.js').then((module) => { globalThis.Q = module; })");
    }

    /** Starts an observer as the page's `node`, and returns whether it runs in that tab. */
    function observe(page: BrowserPage, config: string = ''): Promise<boolean> {
      const own = JSON.stringify({ observe: cluster.urls, token: TOKEN, log: 'info' });
      return page.evaluate(
        `Q.startNode({ ...${own}, ${config} })
        .then((node) => { globalThis.node = node; return node.runsHere; })`,
      );
    }

    /** Adds a note through a page, or a server. */
    function write(page: BrowserPage, text: string): Promise<unknown> {
      return page.evaluate(
        `node.client.execute('INSERT INTO notes (text) VALUES (?)', ['${text}'])`,
      );
    }

    /** Reads the page's local data, without contacting a server. */
    function stale<T>(page: BrowserPage, sql: string): Promise<T[]> {
      return page.evaluate(`node.client.query(\`${sql}\`, [], { consistency: 'stale' })`);
    }

    /** Waits until the page and a server have the same index and database. */
    function agree(page: BrowserPage): Promise<unknown> {
      return eventually(async () => {
        await cluster.nodes[0]!.client.query('SELECT 1');
        const here = await page.evaluate<{ index: number; hash: string }>('node.databaseHash()');
        const there = cluster.nodes[0]!.service.databaseHash();
        return here.index === there.index && here.hash === there.hash;
      });
    }

    /** Returns the error of a call in the page. */
    function failure(page: BrowserPage, call: string): Promise<Failure> {
      return page.evaluate(
        `${call}.then(() => ({}), ({ code, message, hint }) => ({ code, message, hint }))`,
      );
    }

    /**
     * Repeats `failure` until the message contains `why`, since the page needs time to diagnose it.
     */
    function explained(page: BrowserPage, call: string, why: string): Promise<Failure> {
      return eventually(async () => {
        const found = await failure(page, call);
        return found.message?.includes(why) ? found : null;
      });
    }

    /** The number of the server that feeds the page's observer. */
    async function feederOf(page: BrowserPage): Promise<number> {
      const { members } = await page.evaluate<ClusterStatus>('node.client.status()');
      return members.find(({ reachable }) => reachable)!.id;
    }

    describe('an observer', proves('Read replicas', 'Chromium'), () => {
      const storages = ["Q.opfs('copy')", "Q.indexedDb('copy')"];

      test.each(ciOrCampaign(storages.slice(1), storages))(
        'resumes from its stored data, even without the servers: %s',
        async (storage) => {
          const page = await openTab();
          const unreachable = `http://127.0.0.1:${(await freePorts(1))[0]}`;
          const urls = JSON.stringify([...cluster.urls, unreachable]);
          expect(await observe(page, `storage: ${storage}, observe: ${urls}`)).toBe(true);
          await write(page, 'from the page');
          expect(await stale(page, LAST)).toEqual([{ text: 'from the page' }]);
          await cluster.nodes[1]!.client.execute(
            "INSERT INTO notes (text) VALUES ('from a server')",
          );
          await agree(page);
          expect(await stale(page, LAST)).toEqual([{ text: 'from a server' }]);
          await page.evaluate('node.client.snapshot()');

          await page.reload();
          await load(page);
          await observe(page, `storage: ${storage}, observe: ['${unreachable}']`);
          expect(await stale(page, LAST)).toEqual([{ text: 'from a server' }]);
          const call = "node.client.execute('DELETE FROM notes', [], { timeoutMs: 500 })";
          expect(await failure(page, call)).toMatchObject({ code: 'NO_QUORUM' });
          await page.evaluate('node.shutdown()');

          await observe(page, `storage: ${storage}`);
          await write(page, 'after all');
          await agree(page);
        },
      );

      test("refuses a tab with another token or other URLs, which would get the first one's rows", async () => {
        const [first, second] = [await openTab(), await openTab()];
        await observe(first);
        for (const config of [
          "token: 'another token'",
          `observe: ['${cluster.urls[0]}/databases/other']`,
        ]) {
          const options = JSON.stringify({ observe: cluster.urls, token: TOKEN });
          const start = `Q.startNode({ ...${options}, ${config} })`;
          expect(await failure(second, start)).toMatchObject({ code: 'FORBIDDEN' });
        }
        expect(await observe(second, `observe: ['${cluster.urls[0]}']`)).toBe(false);
      });

      test('runs live queries in the page, and updates them for writes at servers', async () => {
        const { client } = cluster.nodes[0]!;
        await client.execute('CREATE TABLE followed (n)');
        const page = await openTab();
        await observe(page);
        await agree(page);
        await page.evaluate(`void (async () => {
        for await (globalThis.rows of node.client.live('SELECT n FROM followed', [], { consistency: 'session' }));
      })()`);
        await page.waitForFunction('globalThis.rows?.length === 0');
        await client.execute('INSERT INTO followed VALUES (7)');
        await page.waitForFunction('rows.added[0]?.n === 7');
        const runs = cluster.nodes
          .flatMap((node) => node.service.metrics())
          .filter(({ name }) => name.includes('live_query_runs'));
        expect(runs.map(({ value }) => value)).toEqual([0, 0, 0]);
      });

      test('survives the loss of its feeding server and of the leader', async () => {
        const page = await openTab();
        await observe(page, "storage: Q.memory('copy')");
        await page.evaluate('node.client.ready()');
        for (const lost of ['feeder', 'leader']) {
          const { leader } = await page.evaluate<ClusterStatus>('node.client.status()');
          const id = lost === 'leader' ? leader! : await feederOf(page);
          await cluster.nodes[id - 1]!.shutdown();
          await write(page, `without its ${lost}`);
          await cluster.restart(id);
          await agree(page);
          expect(await stale(page, LAST)).toEqual([{ text: `without its ${lost}` }]);
        }
      });

      test('is shared by tabs, and another tab takes over when its tab closes', async () => {
        const [first, second] = [await openTab(), await openTab()];
        expect(await observe(first)).toBe(true);
        expect(await observe(second)).toBe(false);
        await write(second, 'from the other tab');
        expect(await stale(first, LAST)).toEqual([{ text: 'from the other tab' }]);
        await first.close();
        const own = await second.evaluate(
          `node.client.query('${LAST}', [], { consistency: 'session' })`,
        );
        expect(own).toEqual([{ text: 'from the other tab' }]);
        expect(await second.evaluate('node.runsHere')).toBe(true);
        await agree(second);
      });

      test('calls the token function of the tab that runs it, also after a takeover', async () => {
        // The first call throws, and the second returns a wrong token.
        const config = `user: 'ann', token: async ({ refused }) => {
          (globalThis.calls ??= []).push(refused);
          if (calls.length === 1) throw new Error('offline');
          return refused ? ${JSON.stringify(TOKEN)} : 'a wrong token';
        }`;
        const [host, guest] = [await openTab(), await openTab()];
        expect([await observe(host, config), await observe(guest, config)]).toEqual([true, false]);
        await write(guest, 'with the token of the host');
        expect(await host.evaluate('calls')).toEqual([false, false, true]);
        expect(await guest.evaluate('globalThis.calls')).toBeUndefined();
        await host.close();
        await write(guest, 'with its own token');
        expect(await guest.evaluate('calls')).toEqual([false, false, true]);
        await agree(guest);
      });

      test('notifies every tab of changes to the tables that it subscribed to', async () => {
        const tabs = [await openTab(), await openTab()];
        for (const tab of tabs) await observe(tab);
        await agree(tabs[0]!);
        for (const tab of tabs) {
          await tab.evaluate(`
          globalThis.heard = { Notes: [], others: [] };
          for (const [table, changes] of Object.entries(heard)) {
            node.observing.onApplied(({ tables }) => changes.push(tables), [table]);
          }`);
          await tab.waitForFunction('heard.Notes.length > 0 && heard.others.length > 0');
        }
        await write(tabs[0]!, 'news');
        for (const tab of tabs) {
          await tab.waitForFunction("heard.Notes.some((tables) => tables?.includes('notes'))");
          expect(await tab.evaluate('heard.others.filter((tables) => tables !== null)')).toEqual(
            [],
          );
        }
      });

      test('catches up after a freeze during which its server stopped', async () => {
        const page = await openTab();
        await observe(page);
        await page.evaluate('node.client.ready()');
        const feeder = await feederOf(page);
        const wake = await freezePages(browser);
        try {
          await cluster.nodes[feeder - 1]!.shutdown();
          await cluster.restart(feeder);
          await cluster.nodes[0]!.client.execute("INSERT INTO notes (text) VALUES ('meanwhile')");
        } finally {
          wake();
        }
        await agree(page);
        expect(await stale(page, LAST)).toEqual([{ text: 'meanwhile' }]);
      });
    });

    test('an observer rejects an invalid configuration', async () => {
      const page = await openTab();
      const asMember = "Q.startNode({ observe: ['http://127.0.0.1:9'], id: 1 })";
      expect(await failure(page, asMember)).toMatchObject({
        code: 'CONFIG_INVALID',
        message: expect.stringContaining('this node is an observer'),
      });
      await observe(page, "token: 'a wrong one of some length'");
      await explained(page, READY, 'the token is invalid');
    });

    test('a page with a disallowed origin gets an error that explains it', async () => {
      const elsewhere = await serveFiles(BROWSER_FOLDER);
      try {
        const page = await openTab(elsewhere.url);
        const why = `does not allow the origin ${elsewhere.url}`;
        const hint = expect.stringContaining(`add ${elsewhere.url} to origins`);
        await observe(page);
        expect(await explained(page, READY, why)).toMatchObject({ code: 'NO_QUORUM', hint });
        await page.evaluate(`
        globalThis.db = Q.connect('${cluster.urls[0]}', { token: '${TOKEN}', timeoutMs: 60000 });
        globalThis.plain = Q.connect('${cluster.urls[0]}', { token: '${TOKEN}', webSocket: false });
        null`);
        for (const client of ['db', 'plain']) {
          const told = await failure(page, `${client}.query('SELECT 1')`);
          expect(told).toMatchObject({
            code: 'FORBIDDEN',
            message: expect.stringContaining(why),
            hint,
          });
        }
        const member = {
          id: 9,
          nodes: { 1: cluster.urls[0], 9: 'http://9.tab' },
          secretRaft: 'x'.repeat(16),
        };
        await page.evaluate(`
        Q.startNode(${JSON.stringify(member)}).then((node) => { globalThis.node = node; })`);
        await eventually(async () => {
          const { waiting } = await page.evaluate<ClusterStatus>('node.client.status()');
          return waiting.includes(why) && waiting.includes('to origins');
        });
      } finally {
        elsewhere.close();
      }
    });

    test('clients connect over WebSocket and over plain HTTP', {
      ...proves('WebSocket and HTTP clients', 'Chromium'),
    }, async () => {
      const page = await openTab();
      // To one node: moving to the leader would open another socket.
      const connect = `(webSocket) =>
      Q.connect('${cluster.urls[0]}', { token: '${TOKEN}', followLeader: false, webSocket })`;
      const seen = await page.evaluate(`(async () => {
      let opened = 0;
      class CountedWebSocket extends WebSocket {
        constructor(url) {
          super(url);
          this.addEventListener('open', () => opened++);
        }
      }
      const [live, plain] = [CountedWebSocket, false].map(${connect});
      await live.execute('CREATE TABLE met (a)');
      const connections = opened;
      await plain.execute('INSERT INTO met VALUES (?)', [2n ** 62n]);
      const rows = await Promise.all([live, plain].map((db) => db.query('SELECT a FROM met')));
      return { sockets: connections > 0, none: opened === connections, rows: rows.map(([{ a }]) => String(a)) };
    })()`);
      const value = String(2n ** 62n);
      expect(seen).toEqual({ sockets: true, none: true, rows: [value, value] });
    });
  },
);
