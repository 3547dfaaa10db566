/** Tests a WebRTC cluster of browsers that share only a signalling channel. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import {
  type BrowserPage,
  type BrowserProfile,
  launchChromium,
  NO_CHROMIUM,
  type RunningBrowser,
  serveFiles,
} from '../support/chromium.ts';
import { proves } from '../support/proves.ts';

const NODES = { 1: 'http://kitchen.rtc', 2: 'http://hall.rtc', 3: 'http://office.rtc' };
const SECRET = 'the Raft secret of this suite';

/** A mock signalling server: the test broadcasts each message to the pages. */
const SIGNAL = `globalThis.listeners = new Set();
  globalThis.signal = {
    send: (text) => void globalThis.say(text),
    receive: (listener) => { listeners.add(listener); return () => listeners.delete(listener); },
  };
  globalThis.hear = (text) => { for (const listener of listeners) listener(text); };`;

describe.skipIf(NO_CHROMIUM !== null)(`WebRTC ${NO_CHROMIUM ?? ''}`, () => {
  let browser: RunningBrowser;
  let files: { url: string; close(): void };
  const profiles: BrowserProfile[] = [];
  const room = new Set<BrowserPage>();
  /** Whether to drop a signalling message. */
  let loses: () => boolean = () => false;

  beforeAll(async () => {
    ensureBuilt();
    files = await serveFiles(BROWSER_FOLDER);
    browser = await launchChromium();
  });

  afterEach(async () => {
    room.clear();
    loses = () => false;
    for (const profile of profiles.splice(0)) await profile.close();
  });

  afterAll(async () => {
    await browser?.close();
    files?.close();
  });

  /** A page of a browser profile of its own, which shares no storage, lock or channel with others. */
  async function openDevice(): Promise<BrowserPage> {
    const profile = await browser.newContext();
    profiles.push(profile);
    const page = await profile.newPage();
    page.on('console', (message) => {
      if (process.env['QUORLITE_TEST_LOG']) process.stderr.write(`${message.text()}\n`);
    });
    await page.exposeFunction('say', (text) => repeat(page, text));
    await load(page);
    return page;
  }

  function repeat(from: BrowserPage, text: string): void {
    for (const page of room) {
      if (page === from || loses()) continue;
      // A page that has closed in the meantime misses the message.
      page.evaluate(`globalThis.hear?.(${JSON.stringify(text)})`).catch(() => {});
    }
  }

  async function load(page: BrowserPage): Promise<void> {
    await page.goto(`${files.url}/index.html`);
    await page.evaluate(SIGNAL);
    await page.evaluate("import('/quorlite.js').then((module) => { globalThis.Q = module; })");
    room.add(page);
  }

  function start(page: BrowserPage, id: number, more = ''): Promise<unknown> {
    const config = JSON.stringify({ id, nodes: NODES, secretRaft: SECRET, log: 'info' });
    return page.evaluate(
      `Q.startNode({ ...${config}, links: Q.rtcLinks({ signal }), ${more} })
        .then((node) => { globalThis.node = node; })`,
    );
  }

  function sql(page: BrowserPage, text: string): Promise<unknown> {
    return page.evaluate(`node.client.execute(${JSON.stringify(text)})`);
  }

  function one<T>(page: BrowserPage, text: string): Promise<T> {
    return page.evaluate<T>(`node.client.queryOne(${JSON.stringify(text)})`);
  }

  async function startThree(): Promise<BrowserPage[]> {
    const pages = [await openDevice(), await openDevice(), await openDevice()];
    const more = ['', 'storage: Q.indexedDb()', "storage: Q.memory('m'), inWorker: false"];
    await Promise.all(pages.map((page, i) => start(page, i + 1, more[i])));
    return pages;
  }

  test('three devices form a cluster, replicate large entries, and rejoin after a reload', {
    timeout: 90_000,
    ...proves('WebRTC between nodes', 'Chromium'),
  }, async () => {
    const pages = await startThree();
    await sql(pages[0]!, 'CREATE TABLE t (x INTEGER PRIMARY KEY, y BLOB)');
    await sql(pages[1]!, 'INSERT INTO t VALUES (1, randomblob(1500000))');
    for (const page of pages) {
      expect(await one(page, 'SELECT count(*) AS n, length(y) AS size FROM t')).toEqual({
        n: 1,
        size: 1_500_000,
      });
    }
    room.delete(pages[1]!);
    await pages[1]!.evaluate('0');
    await load(pages[1]!);
    await sql(pages[0]!, "INSERT INTO t VALUES (2, x'00')");
    await start(pages[1]!, 2, 'storage: Q.indexedDb()');
    expect(await one(pages[1]!, 'SELECT count(*) AS n FROM t')).toEqual({ n: 2 });
    const hashes = await Promise.all(
      pages.map((page) => page.evaluate<{ hash: string }>('node.databaseHash()')),
    );
    expect(new Set(hashes.map(({ hash }) => hash)).size).toBe(1);
  });

  test('the cluster survives losing its leader and two in five signalling messages', {
    timeout: 90_000,
    ...proves(['WebRTC between nodes', 'Leader failover'], 'Chromium'),
  }, async () => {
    let texts = 0;
    loses = () => texts++ % 5 < 2;
    const pages = await startThree();
    await pages[0]!.evaluate(
      "node.client.execute('CREATE TABLE t (x INTEGER)', [], { timeoutMs: 30000 })",
    );
    const { leader } = await pages[0]!.evaluate<{ leader: number }>('node.client.status()');
    const gone = pages[leader - 1]!;
    room.delete(gone);
    await gone.close();
    const rest = pages.filter((page) => page !== gone);
    await rest[0]!.evaluate(
      "node.client.execute('INSERT INTO t VALUES (1)', [], { timeoutMs: 30000 })",
    );
    expect(await one(rest[1]!, 'SELECT count(*) AS n FROM t')).toEqual({ n: 1 });
  });

  test('a browser without WebRTC fails with NOT_SUPPORTED', async () => {
    const page = await openDevice();
    await page.evaluate('delete globalThis.RTCPeerConnection');
    const code = await page.evaluate(
      `Q.startNode({ nodes: { 1: 'http://a.rtc' }, links: Q.rtcLinks({ signal }), log: 'warn' })
        .then(() => '', (error) => error.code)`,
    );
    expect(code).toBe('NOT_SUPPORTED');
  }, 30_000);
});
