/**
 * Measures the load of a web page that runs a node in Chromium: compressed bytes transferred, and
 * the time to the result of `SELECT 1`. The first visit uses a fresh profile. The second has the
 * HTTP cache and the database. Prints medians.
 *
 *     npm run build && npm ci --prefix test/runtimes
 *     node bench/page-load.mjs [--rounds 5] [--storage memory()] [--latency 50] [--json]
 */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, dirname, extname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { brotliCompressSync, gzipSync } from 'node:zlib';
import { loadChromium } from './support/chromium.mjs';
import { record } from './support/record.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const folder = argument('--folder') ?? join(root, 'dist', 'browser');
const rounds = Number(argument('--rounds') ?? 5);
const storage = argument('--storage') ?? "opfs('bench')";
/** Simulated network latency per response, in ms. */
const latency = Number(argument('--latency') ?? 0);
const KB = 1000;
const TYPES = { '.js': 'text/javascript', '.wasm': 'application/wasm' };
const ENCODINGS = {
  gzip: (bytes) => gzipSync(bytes, { level: 9 }),
  br: (bytes) => brotliCompressSync(bytes),
};
const PAGE = `<!doctype html><title>page</title><script type="module">
  const began = performance.now();
  const { startNode, opfs, indexedDb, memory } = await import('./quorlite.js');
  const node = await startNode({ storage: ${storage}, log: 'error' });
  await node.client.query('SELECT 1');
  globalThis.firstResultMs = performance.now() - began;
</script>`;

function argument(flag) {
  const at = process.argv.indexOf(flag);
  return at < 0 ? undefined : process.argv[at + 1];
}

/** Serves the bundle in one encoding and records the files sent. */
async function serve(encoding) {
  const sent = [];
  const packed = new Map();
  const server = createServer(async (request, response) => {
    if (latency > 0) await sleep(latency);
    const name = basename(new URL(request.url, 'http://x').pathname);
    const path = join(folder, name);
    if (name === '') {
      response.writeHead(200, { 'content-type': 'text/html' }).end(PAGE);
      return;
    }
    if (!existsSync(path)) {
      response.writeHead(404).end();
      return;
    }
    if (!packed.has(name)) packed.set(name, ENCODINGS[encoding](readFileSync(path)));
    const body = packed.get(name);
    sent.push({ name, bytes: body.length });
    response
      .writeHead(200, {
        'content-type': TYPES[extname(name)],
        'content-encoding': encoding,
        'cache-control': 'max-age=3600',
      })
      .end(body);
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  return { url: `http://127.0.0.1:${server.address().port}/`, sent, close: () => server.close() };
}

/** Returns the time to the first query result, in ms. */
async function visit(browser, url) {
  const page = await browser.newPage();
  await page.goto(url);
  await page.waitForFunction('globalThis.firstResultMs !== undefined');
  const ms = await page.evaluate('firstResultMs');
  await page.close();
  return ms;
}

function median(values) {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

const launch = await loadChromium();
const results = [];
for (const encoding of Object.keys(ENCODINGS)) {
  const server = await serve(encoding);
  const first = [];
  const second = [];
  let sent = [];
  // Round 0 does not count, because the server compresses the files during it.
  for (let round = 0; round <= rounds; round++) {
    const profile = mkdtempSync(join(tmpdir(), 'quorlite-page-'));
    const browser = await launch(profile);
    server.sent.length = 0;
    first.push(await visit(browser, server.url));
    sent = [...server.sent];
    second.push(await visit(browser, server.url));
    await browser.close();
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
  }
  server.close();
  const sum = (files) => files.reduce((total, { bytes }) => total + bytes, 0);
  results.push({
    encoding,
    requests: sent.length,
    wasm: sum(sent.filter(({ name }) => name.endsWith('.wasm'))),
    scripts: sum(sent.filter(({ name }) => name.endsWith('.js'))),
    all: sum(sent),
    firstMs: median(first.slice(1)),
    secondMs: median(second.slice(1)),
  });
}
for (const { encoding, ...figures } of results) record(encoding, figures);
if (process.argv.includes('--json')) {
  process.stdout.write(`${JSON.stringify(results, null, 2)}\n`);
} else {
  const kb = (bytes) => `${(bytes / KB).toFixed(1)} KB`.padStart(9);
  const ms = (value) => `${value.toFixed(0)} ms`;
  for (const { encoding, requests, wasm, scripts, all, firstMs, secondMs } of results) {
    process.stdout.write(
      `${encoding.padEnd(5)} ${kb(all)} in ${requests} files: SQLite ${kb(wasm)}, scripts ${kb(scripts)}; first result after ${ms(firstMs)}, second visit ${ms(secondMs)}\n`,
    );
  }
}
