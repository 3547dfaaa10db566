/**
 * Checks for memory growth under writes that do not grow the database. Prints the RSS of three
 * nodes every 30 s. Requires Linux (`/proc`).
 *
 *     npm run build && node bench/memory.mjs [--minutes 10]
 */
import { readFileSync } from 'node:fs';
import { connect } from '../dist/node/client.js';
import { startThree } from './support/cluster.mjs';

const at = process.argv.indexOf('--minutes');
const minutes = at < 0 ? 10 : Number(process.argv[at + 1]);
const ROWS = 2000;
const WRITERS = 32;
const EVERY_MS = 30_000;

const cluster = await startThree();
const db = connect(cluster.urls, { timeoutMs: 30_000 });
await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER, text TEXT)');
const many = Array.from({ length: ROWS }, (_, id) => [id, 'x'.repeat(100)]);
await db.txn([{ sql: 'INSERT INTO t VALUES (?, 0, ?)', many }]);

let writes = 0;
function report() {
  const resident = [1, 2, 3].map((id) => {
    const status = readFileSync(`/proc/${cluster.pid(id)}/status`, 'utf8');
    return Math.round(Number(/VmRSS:\s+(\d+)/.exec(status)[1]) / 1024);
  });
  process.stdout.write(`${writes} writes: ${resident.join(', ')} MB\n`);
}

const until = performance.now() + minutes * 60_000;
const timer = setInterval(report, EVERY_MS);
async function write() {
  while (performance.now() < until) {
    const n = writes++;
    const text = `y${n}`.repeat(12);
    await db.execute('UPDATE t SET n = n + 1, text = ? WHERE id = ?', [text, n % ROWS]);
  }
}
await Promise.all(Array.from({ length: WRITERS }, write));
clearInterval(timer);
report();
await db.close();
await cluster.end();
