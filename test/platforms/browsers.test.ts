/** Nodes in Firefox and in WebKit, where they are installed: what is most likely to differ from Chromium. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../src/exports/index.ts';
import { type DrivenPage, type TracedBrowser, traced } from '../support/browser-driver.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { type FileServer, ISOLATED, serveFiles } from '../support/chromium.ts';
import { FIREFOX, launchFirefox } from '../support/firefox.ts';
import { eventually, freePorts } from '../support/process-cluster.ts';
import { passStorageSuites } from '../support/storage-suites.ts';
import { launchWebKit, WEBKIT } from '../support/webkit.ts';

const BROWSERS = [
  { name: 'Firefox', program: FIREFOX, launch: () => launchFirefox({ isPrivate: false }) },
  { name: 'private Firefox', program: FIREFOX, launch: () => launchFirefox({ isPrivate: true }) },
  { name: 'WebKit', program: WEBKIT, launch: launchWebKit },
];

/** Ordinary SQL, and some that needs FTS5. */
const COMMANDS = [
  'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT, at DEFAULT CURRENT_TIMESTAMP, dice DEFAULT (random()))',
  "INSERT INTO notes (text) VALUES ('one'), ('zwölf')",
  'CREATE VIRTUAL TABLE words USING fts5(text)',
  'INSERT INTO words SELECT text FROM notes',
];

/** Sorts half a million numbers, which is one long step: only a thread has the time. */
const LONG = `SELECT count(*) AS n FROM (WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 500000) SELECT x FROM c ORDER BY -x)`;

for (const { name, program, launch } of BROWSERS) {
  const missing = program === null ? ' (not installed)' : '';
  describe.skipIf(program === null)(`nodes in ${name}${missing}`, () => {
    /** They stay open until the end, so that no port is used twice. */
    const origins: FileServer[] = [];
    let files: FileServer;
    let browser: TracedBrowser;

    beforeAll(async () => {
      ensureBuilt();
      browser = traced(await launch());
      return async () => {
        await browser.close();
        for (const origin of origins) origin.close();
      };
    });

    // A new origin has empty storage. A write on an earlier test's replica would be held as `other-cluster`.
    beforeEach(async () => {
      files = await serveFiles(BROWSER_FOLDER, ISOLATED);
      origins.push(files);
    });

    afterEach(() => browser.assertIdle());

    async function openTab(): Promise<DrivenPage> {
      const page = await browser.open(`${files.url}/index.html`);
      await load(page);
      return page;
    }

    async function load(page: DrivenPage): Promise<void> {
      await page.evaluate("import('/quorlite.js').then((module) => { globalThis.Q = module; })");
    }

    function start(page: DrivenPage, config: string): Promise<boolean> {
      return page.evaluate(
        `Q.startNode({ log: 'warn', ...${config} }).then((started) => (globalThis.node = started).runsHere)`,
      );
    }

    async function write(page: DrivenPage, sql: string): Promise<void> {
      await page.evaluate(`node.client.execute(${JSON.stringify(sql)})`);
    }

    test('data survives a reload', async () => {
      const page = await openTab();
      await start(page, '{}');
      for (const sql of COMMANDS) await write(page, sql);
      await page.evaluate('node.client.snapshot()');
      await write(page, "INSERT INTO notes (text) VALUES ('behind')");
      const before = await page.evaluate('node.databaseHash()');
      await page.reload();
      await load(page);
      await start(page, '{}');
      const texts = "node.client.query('SELECT text FROM notes ORDER BY id')";
      expect(await page.evaluate(texts)).toEqual([
        { text: 'one' },
        { text: 'zwölf' },
        { text: 'behind' },
      ]);
      expect(await page.evaluate('node.databaseHash()')).toMatchObject({
        hash: (before as { hash: string }).hash,
      });
      await page.evaluate('node.shutdown()');
      await page.close();
    }, 60_000);

    test('tabs share one node; another takes over when its tab goes', async () => {
      const [first, second] = [await openTab(), await openTab()];
      expect(await start(first, '{ id: 2 }')).toBe(true);
      expect(await start(second, '{ id: 2 }')).toBe(false);
      await write(first, 'CREATE TABLE t (x INTEGER)');
      await write(second, 'INSERT INTO t VALUES (1)');
      await first.close();
      await write(second, 'INSERT INTO t VALUES (2)');
      expect(await second.evaluate("node.client.query('SELECT x FROM t')")).toEqual([
        { x: 1 },
        { x: 2 },
      ]);
      expect(await second.evaluate('node.runsHere')).toBe(true);
      await second.evaluate('node.shutdown()');
      await second.close();
    }, 60_000);

    test('a page replicates a server and runs a long read', async () => {
      const token = 'the API secret of this suite';
      const server = await startNode({
        listen: '127.0.0.1:0',
        storage: 'memory',
        secretApi: token,
        origins: [files.url],
        log: 'silent',
      });
      await server.client.batch('CREATE TABLE t (x); INSERT INTO t VALUES (1)');
      const page = await openTab();
      await start(page, JSON.stringify({ observe: [server.url], token }));
      await write(page, 'INSERT INTO t VALUES (2)');
      await eventually(async () => {
        const { hash } = await page.evaluate<{ hash: string }>('node.databaseHash()');
        return hash === server.service.databaseHash().hash;
      });
      const rows = `node.client.query(\`${LONG}\`, [], { consistency: 'stale', timeoutMs: 60000 })`;
      // WebKit for GTK calls the page isolated and has no memory that can be shared, so a step ends early there.
      const shares = await page.evaluate("typeof SharedArrayBuffer === 'function'");
      if (shares) expect(await page.evaluate(rows)).toEqual([{ n: 500_000 }]);
      else
        await expect(page.evaluate(rows.replace('500000', '30000000'))).rejects.toThrow(
          'SQL_TIMEOUT',
        );
      await page.evaluate('node.shutdown()');
      await page.close();
      await server.shutdown();
    }, 180_000);

    test('offline writes survive a reload and a takeover, and are applied once or rejected', async () => {
      const token = 'the API secret of this suite';
      const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-offline-'));
      const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
      const serve = () =>
        startNode({ dataDir, listen, secretApi: token, origins: [files.url], log: 'silent' });
      let server = await serve();
      onTestFinished(() => server.shutdown().finally(() => rmSync(dataDir, { recursive: true })));
      await server.client.batch('CREATE TABLE t (x); CREATE TABLE names (name TEXT PRIMARY KEY)');
      const config = JSON.stringify({ observe: [server.url], token, offline: true });
      const first = await openTab();
      await start(first, config);
      await first.evaluate('node.client.ready({ timeoutMs: 50000 })');
      await first.evaluate(
        "node.client.execute('INSERT INTO t VALUES (1)').then((result) => result.confirmed)",
      );
      await server.shutdown();
      await write(first, 'INSERT INTO t VALUES (2)');
      await write(first, "INSERT INTO names VALUES ('ada')");

      await first.reload();
      await load(first);
      await start(first, config);
      const second = await openTab();
      expect(await start(second, config)).toBe(false);
      await write(second, 'INSERT INTO t VALUES (3)');
      await first.close();
      await write(second, 'INSERT INTO t VALUES (4)');
      const rows = [1, 2, 3, 4].map((x) => ({ x }));
      expect(await second.evaluate("node.client.query('SELECT x FROM t')")).toEqual(rows);
      const status = () =>
        expect.poll(() => second.evaluate('node.sync.status()'), { timeout: 60_000 });
      await status().toMatchObject({ online: false, pending: 4 });

      // Without a listener, so that this write comes before the device's.
      server = await startNode({ dataDir, log: 'silent' });
      await server.client.execute("INSERT INTO names VALUES ('ada')");
      await server.shutdown();
      server = await serve();
      await status().toMatchObject({ online: true, pending: 0, rejected: 1 });
      expect(await server.client.query('SELECT x FROM t')).toEqual(rows);
      await second.evaluate('node.shutdown()');
      await second.close();
    }, 240_000);

    test('the log, checkpoint, identity and page stores pass their suites', async () => {
      expect(await passStorageSuites((url) => browser.open(url))).not.toEqual([]);
    }, 480_000);

    test('three tabs are a cluster, which survives the loss of its leader', async () => {
      const tabs = [await openTab(), await openTab(), await openTab()];
      const nodes = "{ 3: 'http://3.tab', 4: 'http://4.tab', 5: 'http://5.tab' }";
      await Promise.all(tabs.map((tab, i) => start(tab, `{ id: ${3 + i}, nodes: ${nodes} }`)));
      for (const sql of COMMANDS) await write(tabs[0]!, sql);
      const leader = await tabs[0]!.evaluate<number>('node.client.status().then((s) => s.leader)');
      await tabs[leader - 3]!.close();
      const rest = tabs.filter((_, i) => i !== leader - 3);
      await write(rest[0]!, "INSERT INTO notes (text) VALUES ('after')");
      const count = "node.client.queryOne('SELECT count(*) AS n FROM notes')";
      for (const tab of rest) expect(await tab.evaluate(count)).toEqual({ n: 3 });
      const hashes = await Promise.all(rest.map((tab) => tab.evaluate('node.databaseHash()')));
      expect(hashes[0]).toEqual(hashes[1]);
      for (const tab of rest) await tab.close();
    }, 60_000);
  });
}
