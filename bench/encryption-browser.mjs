/**
 * Measures a node in Chromium with and without an encryption key, in alternating pairs on a profile on disk. Prints a
 * Markdown table of medians. A ratio is the speed with the key, relative to that without.
 *
 *     npm ci --prefix test/runtimes && npm run build && node bench/encryption-browser.mjs [PAIRS] [opfs|indexedDb]
 *
 * The restart follows a load of 10 MB, and ends with the first result. The scan then reads every row once.
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { serve } from '@hono/node-server';
import { serveStatic } from '@hono/node-server/serve-static';
import { Hono } from 'hono';
import { loadChromium } from './support/chromium.mjs';
import { record } from './support/record.mjs';

const PAIRS = Number(process.argv[2] ?? 3);
const KINDS = process.argv[3] ? [process.argv[3]] : ['opfs', 'indexedDb'];
const TITLES = ['Write, 1 caller', 'Write, 64 callers', 'Cached read', 'Restart', 'First scan'];

/** Runs in the page. Returns milliseconds per operation, in the order of `TITLES`. */
async function measure({ kind, encryptionKey = 'none' }) {
  const Q = await import('/quorlite.js');
  const storage = Q[kind]('bench');
  const start = (options) => Q.startNode({ storage, encryptionKey, ...options });
  async function perCall(callers, call) {
    const begin = performance.now();
    let calls = 0;
    const caller = async () => {
      for (; performance.now() - begin < 700; calls++) await call();
    };
    await Promise.all(Array.from({ length: callers }, caller));
    return (performance.now() - begin) / calls;
  }
  async function once(call) {
    const begin = performance.now();
    await call();
    return performance.now() - begin;
  }
  let node = await start();
  await node.client.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, body)');
  const write = () => node.client.execute('INSERT INTO t (body) VALUES (?)', ['x'.repeat(100)]);
  await write();
  // The reads come first, so that no checkpoint of the writes runs meanwhile.
  const readMs = await perCall(1, () => node.client.query('SELECT body FROM t WHERE id = 1'));
  await perCall(8, write);
  const times = [await perCall(1, write), await perCall(64, write), readMs];
  await node.shutdown();
  await Q.removeBrowserStorage(storage);

  // Most of the rows are then in checkpoints.
  node = await start({ checkpoint: { bytes: 65_536, ms: 100 } });
  await node.client.execute('CREATE TABLE t (body)');
  for (let batch = 0; batch < 10; batch++) {
    await node.client.execute(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000)
      INSERT INTO t SELECT randomblob(1000) FROM n`);
  }
  await new Promise((resolve) => setTimeout(resolve, 1000));
  await node.shutdown();
  times.push(await once(async () => (node = await start()).client.query('SELECT 1')));
  times.push(await once(() => node.client.query('SELECT sum(length(hex(body))) FROM t')));
  await node.shutdown();
  await Q.removeBrowserStorage(storage);
  return times;
}

function serveBundle() {
  const app = new Hono();
  app.get('/', (context) => context.html('<!doctype html><title>Benchmark</title>'));
  const root = relative(process.cwd(), join(import.meta.dirname, '../dist/browser'));
  app.use(serveStatic({ root }));
  return new Promise((resolve) => {
    const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }, ({ port }) =>
      resolve({ server, origin: `http://127.0.0.1:${port}` }),
    );
  });
}

const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];
const print = (cells) => process.stdout.write(`| ${cells.join(' | ')} |\n`);
const folder = mkdtempSync(join(tmpdir(), 'quorlite-encryption-browser-'));
const { server, origin } = await serveBundle();
const browser = await (await loadChromium())(folder);
try {
  const page = await browser.newPage();
  await page.goto(origin);
  print(['Storage', 'Milliseconds per', 'Without a key', 'With a key', 'Ratio']);
  print(Array(5).fill('---'));
  for (const kind of KINDS) {
    const [plain, encrypted] = [[], []];
    for (let pair = 0; pair < PAIRS; pair++) {
      const runs = [[plain], [encrypted, randomBytes(32).toString('hex')]];
      for (const [results, encryptionKey] of pair % 2 ? runs.toReversed() : runs)
        results.push(await page.evaluate(measure, { kind, encryptionKey }));
    }
    for (const [at, title] of TITLES.entries()) {
      const times = [plain, encrypted].map((runs) => median(runs.map((run) => run[at])));
      const ratio = median(plain.map((run, pair) => run[at] / encrypted[pair][at]));
      record(`${kind}: ${title}`, { ratio });
      print([kind, title, ...times.map((ms) => ms.toPrecision(3)), ratio.toFixed(2)]);
    }
  }
} finally {
  await browser.close();
  server.close();
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
}
