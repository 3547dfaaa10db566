/**
 * Measures offline mode against three node processes: the upload of a full outbox beside the same writes pipelined by
 * an ordinary client, and a durable local write. Each figure is the median of five runs.
 *
 *     npm run build && node bench/offline.mjs [--large]
 */
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, startNode } from '../dist/node/index.js';
import { startNodes } from './support/cluster.mjs';

const RUNS = 5;
const SIZES = process.argv.includes('--large') ? [1000, 10_000, 100_000] : [1000, 10_000];
const INSERT = 'INSERT INTO todos (id, title) VALUES (?, ?)';
/** The writes that the ordinary client keeps in flight. */
const PIPELINE = 1000;

const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];
const report = (what, figures) => process.stdout.write(`${what.padEnd(44)} ${figures}\n`);

async function timed(work) {
  const start = performance.now();
  await work();
  return performance.now() - start;
}

async function insert(db, count) {
  let left = count;
  async function worker() {
    while (left-- > 0) await db.execute(INSERT, [randomUUID(), 'Buy milk']);
  }
  await Promise.all(Array.from({ length: Math.min(count, PIPELINE) }, worker));
}

function until({ sync }, condition) {
  return new Promise((resolve) => {
    const stop = sync.onStatus((status) => condition(status) && resolve(stop()));
    if (condition(sync.status())) resolve(stop());
  });
}

const secret = randomUUID();
const folder = mkdtempSync(join(tmpdir(), 'quorlite-offline-'));
const cluster = await startNodes([1, 2, 3], {
  more: ['--secret-api', secret, '--secret-raft', randomUUID()],
});
const server = connect(cluster.urls, { token: secret });

/** A device without a token cannot connect, which takes it offline without disturbing the cluster. */
async function startDevice(isOnline) {
  let hasToken = isOnline;
  const token = () => (hasToken ? secret : Promise.reject(new Error('offline')));
  const node = await startNode({
    observe: cluster.urls,
    offline: true,
    token,
    user: 'bench',
    dataDir: folder,
    log: 'silent',
  });
  await node.client.ready();
  async function reconnect() {
    hasToken = true;
    node.observing.wake();
    await until(node, ({ online }) => online);
  }
  return { ...node, reconnect };
}

/** Empties the table, and lets the device store that state. */
async function reset() {
  const device = await startDevice(true);
  await device.online.execute('DELETE FROM todos');
  await device.shutdown();
}

async function measureUpload(count) {
  const [ordinary, queued, uploaded] = [[], [], []];
  for (let run = 0; run < RUNS; run++) {
    await reset();
    ordinary.push(await timed(() => insert(server, count)));
    await reset();
    const device = await startDevice(false);
    queued.push(await timed(() => insert(device.client, count)));
    await device.reconnect();
    uploaded.push(await timed(() => until(device, ({ pending }) => pending === 0)));
    const rows = await server.queryValue('SELECT count(*) FROM todos');
    if (rows !== count) throw new Error(`${rows} of ${count} writes arrived`);
    await device.shutdown();
  }
  const [plain, upload] = [median(ordinary), median(uploaded)];
  report(
    `${count} writes`,
    `pipelined ${plain.toFixed(0)} ms, queued ${median(queued).toFixed(0)} ms, uploaded ${upload.toFixed(0)} ms (${(plain / upload).toFixed(2)} of the rate)`,
  );
  return upload;
}

async function measureLocalWrite(isOnline) {
  await reset();
  const device = await startDevice(isOnline);
  const live = device.client.live('SELECT count(*) FROM todos');
  await live.next();
  const times = [];
  for (let i = 0; i < 300; i++)
    times.push(await timed(() => Promise.all([insert(device.client, 1), live.next()])));
  report(
    `durable and in a live query, ${isOnline ? 'online' : 'offline'}`,
    `${median(times).toFixed(2)} ms`,
  );
  await device.sync.discard();
  for (const { id } of await device.sync.rejected()) await device.sync.dismiss(id);
  await device.shutdown();
}

try {
  await server.execute(
    'CREATE TABLE todos (id TEXT PRIMARY KEY, title TEXT, done INTEGER DEFAULT 0)',
  );
  await measureLocalWrite(false);
  await measureLocalWrite(true);
  let previous;
  for (const count of SIZES) {
    const upload = await measureUpload(count);
    if (previous)
      report('  beside a tenth as many', `${(upload / previous).toFixed(1)} times as long`);
    previous = upload;
  }
} finally {
  await server.close();
  await cluster.end();
  rmSync(folder, { recursive: true, force: true });
}
