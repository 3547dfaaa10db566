/** The Chromium benchmark: nodes in web workers, stored in OPFS. */
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, dirname, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { loadChromium } from '../support/chromium.mjs';
import { figuresOf } from './loops.mjs';

const HERE = dirname(fileURLToPath(import.meta.url));
const BUNDLE = join(HERE, '..', '..', 'dist', 'browser');
const TYPES = { '.js': 'text/javascript', '.wasm': 'application/wasm' };
const PAGE = `<!doctype html><title>bench</title><script>
  const workers = {};
  function call(worker, name, ...args) {
    workers[worker] ??= new Worker('/page.js', { type: 'module' });
    workers[worker].postMessage({ name, args });
    return new Promise((resolve, reject) => {
      workers[worker].onmessage = ({ data: { value, error } }) => (error ? reject(new Error(error)) : resolve(value));
    });
  }
</script>`;

/** Starts a browser with a fresh profile and measures from outside. */
export async function measurePages(smoke) {
  const server = await serve();
  const profile = mkdtempSync(join(process.env.BENCH_DIR ?? tmpdir(), 'quorlite-page-'));
  const launch = await loadChromium();
  const browser = await launch(profile);
  try {
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${server.address().port}/`);
    const call = (worker, name, ...args) =>
      page.evaluate(`call(${[worker, name, ...args].map((arg) => JSON.stringify(arg)).join()})`);
    const target = {
      rows: (count) => call('rows', 'rows', count),
      cluster: async (size) => {
        const ids = size === 1 ? [null] : [1, 2, 3];
        await Promise.all(ids.map((id) => call(`node ${id}`, 'start', id)));
        return (concurrency, calls) => call(`node ${ids[0]}`, 'write', concurrency, calls);
      },
    };
    return await figuresOf(target, smoke);
  } finally {
    await browser.close();
    server.close();
    rmSync(profile, { recursive: true, force: true, maxRetries: 5 });
  }
}

/** Serves the browser bundle and the worker script. */
async function serve() {
  const { outputFiles } = await build({
    entryPoints: [join(HERE, 'page.js')],
    bundle: true,
    write: false,
    format: 'esm',
    target: 'es2023',
  });
  const server = createServer((request, response) => {
    const name = basename(request.url);
    const send = (type, body) => response.writeHead(200, { 'content-type': type }).end(body);
    if (name === '') return send('text/html', PAGE);
    if (name === 'page.js') return send(TYPES['.js'], outputFiles[0].contents);
    const path = join(BUNDLE, name);
    if (existsSync(path)) return send(TYPES[extname(name)], readFileSync(path));
    response.writeHead(404).end();
  });
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  return server;
}
