// An application that embeds its node, and runs as three instances. See docs/guides/embedded-cluster.md.
import { once } from 'node:events';
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { startNode } from 'quorlite';

const { env } = process;
const stopping = new AbortController();
const stopRequested = once(stopping.signal, 'abort');
process.on('SIGTERM', () => stopping.abort());

// An instance is named after its pod on Kubernetes, and after its region on Fly.io. Its position in INSTANCES is its node ID.
const names = env.INSTANCES.split(',');
const name = env.FLY_REGION ?? hostname();
const domain = env.INSTANCE_DOMAIN ?? `${env.FLY_APP_NAME}.internal`;
if (!names.includes(name)) throw new Error(`${name} is not in INSTANCES (${names})`);

// The node reads QUORLITE_SECRET_RAFT, QUORLITE_SECRET_API, QUORLITE_ENCRYPTION_KEY and QUORLITE_TLS itself.
await using node = await startNode({
  id: names.indexOf(name) + 1,
  nodes: Object.fromEntries(names.map((one, i) => [i + 1, `https://${one}.${domain}:4001`])),
  listen: env.NODE_LISTEN,
  dataDir: '/data/node',
  // After the first start, an empty disk joins the cluster or waits. It never becomes a new, empty database.
  expectExisting: env.BOOTSTRAP !== 'true',
});
// A node whose disk has failed stays stopped, so let the platform restart the process.
node.stopped.then((error) => error && process.exit(1));

const db = node.client;
await waitUntilReady();
await db.migrate([{ id: 1, name: 'notes', sql: 'CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT NOT NULL)' }]);

const app = new Hono();
app.use(async (c, next) => {
  await next();
  // Moves keep-alive connections to the other instances before this one closes them.
  if (stopping.signal.aborted) c.header('Connection', 'close');
});
app.get('/readyz', async (c) => {
  const { ok } = await node.fetch(new Request(`${node.url}/readyz`));
  return c.body(null, ok && !stopping.signal.aborted ? 200 : 503);
});

// Replace these routes with yours.
app.post('/notes', async (c) => {
  const text = await c.req.text();
  const insert = (tx) => tx.execute('INSERT INTO notes (text) VALUES (?)', [text]);
  await db.transaction(insert, { mode: 'immediate' });
  return c.body(null, 201);
});
app.get('/notes/count', async (c) => c.json(await db.queryValue('SELECT count(*) FROM notes')));

const server = serve({ fetch: app.fetch, hostname: env.HOST, port: Number(env.PORT) });

// Keep serving until the load balancer has dropped this instance, and then finish the open requests.
await stopRequested;
await sleep(Number(env.DRAIN_MS));
setTimeout(() => server.closeAllConnections(), 10_000).unref();
await once(server.close(), 'close');
// `await using` shuts the node down last, which transfers its leadership.

/** It has no deadline, because the first start waits for all instances, and a new disk for all the data. */
async function waitUntilReady() {
  for (;;) {
    try {
      return await db.ready({ timeoutMs: 2000, signal: stopping.signal });
    } catch (error) {
      if (error.code !== 'NO_QUORUM') throw error;
      console.warn(`Waiting for the cluster: ${error.message}`);
    }
  }
}
