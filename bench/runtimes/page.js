/** Web worker for `pages.mjs`. Runs a node from the browser bundle, or the engine alone. */
import { fetchSqliteEngine } from '../../dist/wasm/load/browser.js';
import { openRows, openWrites } from './loops.mjs';

const NODES = { 1: 'http://1.tab', 2: 'http://2.tab', 3: 'http://3.tab' };
const loops = {};

const target = {
  async rows(count) {
    const urls = {
      hot: '/sqlite3-hot.wasm',
      trampolines: '/trampolines.wasm',
    };
    loops.rows ??= openRows(await fetchSqliteEngine(urls));
    loops.rows(count);
  },
  /** Starts node `id` of three, or a single node if `id` is null. */
  async start(id) {
    const { opfs, startNode } = await import(new URL('/quorlite.js', location.href).href);
    const storage = opfs(id === null ? 'alone' : `node-${id}`);
    const cluster = id === null ? {} : { id, nodes: NODES };
    const node = await startNode({ ...cluster, storage, inWorker: false, log: 'warn' });
    if (id === null || id === 1) loops.write = await openWrites(node.client);
  },
  write: (concurrency, calls) => loops.write(concurrency, calls),
};

addEventListener('message', async ({ data: { name, args } }) => {
  try {
    postMessage({ value: await target[name](...args) });
  } catch (error) {
    postMessage({ error: String(error) });
  }
});
