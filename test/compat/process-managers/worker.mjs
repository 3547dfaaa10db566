// An application with one database per tenant, which it opens on first use. `POST /TENANT` runs the SQL in the body.
import cluster from 'node:cluster';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { startNode } from 'quorlite';

const nodes = new Map();

function open(tenant) {
  const options = { dataDir: `data/${tenant}`, multiProcess: true, sync: 'os', log: 'error' };
  if (!nodes.has(tenant)) nodes.set(tenant, startNode(options));
  return nodes.get(tenant);
}

async function run(tenant, sql) {
  try {
    const { client } = await open(tenant);
    const { rows } = await client.execute(sql, [], { timeoutMs: 60_000 });
    return { pid: process.pid, rows };
  } catch (error) {
    return { pid: process.pid, error: `${error.code}: ${error.message}` };
  }
}

async function closeDatabases() {
  for (const node of nodes.values()) await (await node).shutdown();
}

if (process.env.PORT === undefined) {
  process.on('message', async ({ tenant, sql }) => process.send(await run(tenant, sql)));
  cluster.worker.on('disconnect', closeDatabases);
  process.send('ready');
} else {
  const server = createServer(async (request, response) => {
    const sql = await text(request);
    const result = sql === '' ? { pid: process.pid } : await run(request.url.slice(1), sql);
    response.setHeader('connection', 'close');
    response.end(JSON.stringify(result));
  });
  server.listen(Number(process.env.PORT), '127.0.0.1');
  process.on('SIGINT', () => server.close(() => closeDatabases().then(() => process.exit())));
}
