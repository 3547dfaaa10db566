/** Nodes in a real browser whose server does not give the cold half of SQLite, and gives it later. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  type FileServer,
  ISOLATED,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from './chromium.ts';

const COLD = 'sqlite3-cold.wasm';
/** In the code that runs operations of modules, and nowhere else. */
const OF_MODULES = 'the name of a counter';
/** Goes on for longer than a look at it: a thread ends it. */
const LONG = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000000)
  SELECT pow(count(*), 0) AS p FROM n`;
/** Clients do not repeat such reads while a node is not ready. */
const ONCE = 'consistency: { maxLagMs: 60_000 }';

describe.skipIf(NO_CHROMIUM !== null)(`without a file, in Chromium ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let files: FileServer;
  let profile: BrowserProfile;
  let page: BrowserPage;

  beforeAll(async () => {
    ensureBuilt();
    files = await serveFiles(BROWSER_FOLDER, ISOLATED);
    browser = await launchChromium();
  }, 120_000);

  afterEach(() => profile.close());

  afterAll(async () => {
    await browser?.close();
    files?.close();
  });

  async function open(): Promise<void> {
    profile = await browser.newContext();
    page = await profile.newPage();
    await page.goto(`${files.url}/index.html`);
  }

  async function start(config: string): Promise<void> {
    await page.evaluate(`import('/quorlite.js')
      .then((Q) => Q.startNode({ log: 'error', ...${config} }))
      .then((node) => { globalThis.node = node; })`);
  }

  /** Rows or what was done, or else code, outcome and message. */
  function call(
    method: 'query' | 'execute',
    sql: string,
    timeoutMs = 30_000,
    options = '',
  ): Promise<unknown> {
    return page.evaluate(`node.client.${method}(${JSON.stringify(sql)}, [], { timeoutMs: ${timeoutMs}, ${options} })
      .then((answer) => answer, ({ code, outcome, message }) => ({ code, outcome, message }))`);
  }

  /** What the counter is after another one, or the code of the error. */
  const add = (timeoutMs = 30_000): Promise<unknown> =>
    page.evaluate(`node.client.counter('visits').add(1, { timeoutMs: ${timeoutMs} })
      .then(({ value }) => value, ({ code, outcome }) => ({ code, outcome }))`);

  /** Also those of earlier builds. */
  function partsOfModules(): string[] {
    const parts = readdirSync(BROWSER_FOLDER).filter((name) => name.startsWith('part-'));
    return parts.filter((name) =>
      readFileSync(join(BROWSER_FOLDER, name), 'utf8').includes(OF_MODULES),
    );
  }

  const refused = (): object => ({
    code: 'NOT_READY',
    outcome: 'not-applied',
    message: expect.stringContaining(`${files.url}/${COLD}`),
  });

  for (const inWorker of [true, false]) {
    const where = inWorker ? 'a worker' : 'the page itself';
    test(`what needs it is refused with its name, and works when it comes: ${where}`, async () => {
      files.withheld.add(COLD);
      await open();
      await start(`{ storage: { kind: 'memory', name: 'a' }, inWorker: ${inWorker} }`);
      await call('execute', 'CREATE TABLE notes (text)');
      expect(await call('execute', "INSERT INTO notes VALUES ('one')")).toMatchObject({
        rowsAffected: 1,
      });
      expect(await call('query', 'SELECT pow(2, 3) AS p', 2_000)).toEqual(refused());
      expect(await call('query', LONG, 30_000, ONCE)).toEqual(refused());
      const words = 'CREATE VIRTUAL TABLE words USING fts5(text)';
      expect(await call('execute', words, 6_000)).toEqual(refused());
      expect(await call('query', 'SELECT text FROM notes')).toEqual([{ text: 'one' }]);
      files.withheld.clear();
      expect(await call('query', 'SELECT pow(2, 3) AS p')).toEqual([{ p: 8 }]);
      expect(await call('query', LONG)).toEqual([{ p: 1 }]);
      expect(await call('execute', words)).toMatchObject({ rowsAffected: 0 });
    }, 90_000);
  }

  test('no write overtakes a listener whose code is still on its way', async () => {
    files.withheld.clear();
    await open();
    const config = "{ storage: { kind: 'opfs', name: 'feed' } }";
    await start(config);
    await call('execute', 'CREATE TABLE t (n)');
    await page.evaluate('node.client.settings.set({ changeMs: 600_000 })');
    await page.reload();
    await start(config);
    await call('execute', 'INSERT INTO t VALUES (0)');
    const heard = await page.evaluate(`(async () => {
      const feed = node.client.changes({ signal: AbortSignal.timeout(20_000) });
      await node.client.execute('INSERT INTO t VALUES (1)');
      return (await feed.next()).value.changes[0].after;
    })()`);
    expect(heard).toEqual({ n: 1 });
  }, 90_000);

  test('a node whose log needs it waits for it', async () => {
    files.withheld.clear();
    await open();
    const config = "{ storage: { kind: 'opfs', name: 'b' } }";
    await start(config);
    await call('execute', 'CREATE VIRTUAL TABLE words USING fts5(text)');
    await call('execute', "INSERT INTO words VALUES ('one'), ('two')");
    files.withheld.add(COLD);
    await page.reload();
    await start(config);
    const find = "SELECT text FROM words WHERE words MATCH 'two'";
    expect(await call('query', find, 3_000)).toEqual(refused());
    const waiting = 'node.client.status().then((status) => status.waiting)';
    expect(await page.evaluate(waiting)).toContain(COLD);
    files.withheld.clear();
    expect(await call('query', find)).toEqual([{ text: 'two' }]);
    expect(await page.evaluate(waiting)).toBe('');
  }, 90_000);

  test('counters come when they are asked for, and are there after a start', async () => {
    const parts = partsOfModules().map((name) => join(BROWSER_FOLDER, name));
    files.withheld.clear();
    files.asked.clear();
    await open();
    const config = "{ storage: { kind: 'opfs', name: 'c' } }";
    await start(config);
    expect(await call('query', 'SELECT 1 AS one')).toEqual([{ one: 1 }]);
    expect([await add(), await add()]).toEqual([1, 2]);
    expect(parts.some((path) => files.asked.has(path))).toBe(true);
    await page.reload();
    await start(config);
    expect(await add()).toBe(3);
  }, 90_000);

  test('without their file counters are refused, and SQL is not, until the page is loaded again', async () => {
    for (const name of partsOfModules()) files.withheld.add(name);
    await open();
    const config = "{ storage: { kind: 'opfs', name: 'd' } }";
    await start(config);
    expect(await add(2_000)).toEqual({ code: 'NOT_READY', outcome: 'not-applied' });
    await call('execute', 'CREATE TABLE notes (text)');
    expect(await call('query', 'SELECT text FROM notes')).toEqual([]);
    files.withheld.clear();
    await page.reload();
    await start(config);
    expect(await add()).toBe(1);
  }, 90_000);
});
