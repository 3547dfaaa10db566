import { setTimeout as sleep } from 'node:timers/promises';
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { startNode } from 'quorlite';

const id = Number(process.argv[2]);
if (![1, 2, 3].includes(id)) {
  console.error('Usage: node app.js 1|2|3');
  process.exit(2);
}

// Every instance has the same list of nodes, and its own id and data directory.
const nodes = { 1: 'http://127.0.0.1:4001', 2: 'http://127.0.0.1:4002', 3: 'http://127.0.0.1:4003' };
const listen = new URL(nodes[id]).host;
const node = await startNode({ id, nodes, listen, dataDir: `./data/${id}`, log: 'error' });
const db = node.client;

// A new cluster bootstraps when all three instances run. After that, any two are enough.
await db.ready({ timeoutMs: 600_000 });
// Every instance migrates at startup, and the cluster applies each migration once.
await db.migrate([
  {
    id: 1,
    name: 'visits',
    sql: 'CREATE TABLE visits (instance INTEGER NOT NULL, at TEXT DEFAULT CURRENT_TIMESTAMP)',
  },
]);

const app = new Hono();
app.post('/visits', async (c) => {
  await db.execute('INSERT INTO visits (instance) VALUES (?)', [id]);
  return c.json({ instance: id, visits: await db.queryValue('SELECT count(*) FROM visits') });
});
const port = { 1: 3001, 2: 3002, 3: 3003 }[id];
const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port }, () => {
  console.log(`Listening on http://127.0.0.1:${port}/`);
});

// Leader election: exactly one instance runs this job, and another takes over when it dies.
const stopping = new AbortController();
const job = db
  .lead(
    'cleanup',
    async (lock) => {
      console.log(`Instance ${id} runs the cleanup job`);
      while (!lock.signal.aborted) {
        const sql = "DELETE FROM visits WHERE at < datetime('now', '-1 day')";
        await db.txn([{ sql }], { lock }).catch((error) => console.error(error.message));
        await sleep(60_000, null, { signal: lock.signal }).catch(() => {});
      }
    },
    { signal: stopping.signal, ttlMs: 5000 },
  )
  .catch((error) => {
    if (!stopping.signal.aborted) throw error;
  });

for (const signal of ['SIGINT', 'SIGTERM']) {
  process.once(signal, async () => {
    server.close();
    stopping.abort();
    await job;
    await node.shutdown();
    server.closeAllConnections();
  });
}
