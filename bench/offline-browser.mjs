/**
 * Measures offline mode beside PGlite in one Chromium with a profile on disk. Prints a Markdown table of medians.
 *
 *     npm ci --prefix test/runtimes && npm run build && node bench/offline-browser.mjs [STORAGE…]
 *
 * Each system runs in a worker, with 1,000 rows and a live query of the newest 50. The first run installs PGlite.
 *
 * - Write: from the call until the write is durable and in the live query's result. Online, confirmations arrive meanwhile.
 * - Reload: from the navigation to the first rows, with the files in the HTTP cache and the database server stopped.
 *   Quorlite has 100 pending writes.
 * - Remote change: from another client's write until the device shows it. With pending writes, that includes one rebase,
 *   which is the difference. The writes stay pending because the device's token may not write.
 */
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNode } from '../dist/node/index.js';
import { loadChromium } from './support/chromium.mjs';
import { installPglite, serveRepository } from './support/pages.mjs';

const PLACES = [
  ['Quorlite', 'opfs'],
  ['Quorlite', 'indexedDb'],
  ['PGlite', 'opfs-ahp'],
  ['PGlite', 'memfs2opfs'],
  ['PGlite', 'idb'],
];
const WRITES = 50;
const RELOADS = 3;
const PENDING = 100;
const SEED = `CREATE TABLE todos (id TEXT PRIMARY KEY, title TEXT NOT NULL, position INTEGER NOT NULL);
  CREATE INDEX by_position ON todos (position);
  INSERT INTO todos VALUES ${Array.from({ length: 1000 }, (_, at) => `('${randomUUID()}', 'Buy milk', ${at + 1})`)}`;

const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

/** Calls a function of `page.mjs`. */
function call(page, name, argument) {
  return page.evaluate(
    async ([name, argument]) => (await import('/bench/offline-browser/page.mjs'))[name](argument),
    [name, argument],
  );
}

async function load(page, options) {
  await page.goto(origin);
  return call(page, 'open', options);
}

/** The first reload fills the browser's cache of compiled code. */
async function reloads(page, options) {
  const times = [];
  for (let run = 0; run <= RELOADS; run++) times.push(await load(page, options));
  return median(times.slice(1));
}

async function measureQuorlite(page, place) {
  const token = randomUUID();
  const server = await startNode({
    dataDir: join(folder, place.storage),
    listen: '127.0.0.1:0',
    secretApi: token,
    origins: [origin],
    sync: 'os',
    log: 'silent',
  });
  try {
    await server.client.batch(SEED);
    const options = { ...place, url: server.url, token };
    await load(page, options);
    await call(page, 'write', WRITES);
    const online = median(await call(page, 'write', WRITES));
    await call(page, 'settle');

    const reader = await server.client.tokens.create('reader', { rights: ['observe'] });
    await load(page, { ...options, token: reader.token });
    await call(page, 'settle');
    const receive = async (pending) =>
      median(await call(page, 'receive', { ...options, count: WRITES, pending }));
    await receive(0);
    const [plain, rebased] = [await receive(0), await receive(PENDING)];
    await server.shutdown();

    const reload = await reloads(page, options);
    await call(page, 'write', WRITES);
    const offline = median(await call(page, 'write', WRITES));
    return [offline, online, reload, plain, rebased, rebased - plain];
  } finally {
    await server.shutdown();
  }
}

async function measurePglite(page, place) {
  await load(page, { ...place, seed: SEED });
  const reload = await reloads(page, place);
  await call(page, 'write', WRITES);
  return [median(await call(page, 'write', WRITES)), null, reload, null, null, null];
}

const wanted = process.argv.slice(2);
const storages = PLACES.map(([, storage]) => storage);
if (wanted.some((name) => !storages.includes(name)))
  throw new Error(`the storages are ${storages.join(', ')}`);
installPglite();

const folder = mkdtempSync(join(tmpdir(), 'quorlite-offline-browser-'));
const { server: files, origin } = await serveRepository({ isIsolated: true });
const browser = await (await loadChromium())(join(folder, 'profile'));
const print = (cells) => process.stdout.write(`| ${cells.join(' | ')} |\n`);
try {
  const titles = ['Write, offline', 'Write, online', 'Reload', 'Remote change'];
  print(['Milliseconds', ...titles, `With ${PENDING} pending`, 'Rebase']);
  print(Array(7).fill('---'));
  for (const [system, storage] of PLACES) {
    if (wanted.length > 0 && !wanted.includes(storage)) continue;
    const page = await browser.newPage();
    const measure = system === 'Quorlite' ? measureQuorlite : measurePglite;
    const times = await measure(page, { system, storage });
    print([`${system}, ${storage}`, ...times.map((ms) => ms?.toFixed(1) ?? '')]);
    await page.close();
  }
} finally {
  await browser.close();
  files.close();
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
}
