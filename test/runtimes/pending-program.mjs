// Opens and closes nodes and clients. Deno's sanitizers, or Node's list of active resources, find what is left.
import { deepStrictEqual, rejects } from 'node:assert';
import { once } from 'node:events';
import { createConnection, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, startNode } from 'quorlite';

const LONG = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 200000)';
const [closedPort, ...ports] = process.env.PORTS.split(',');
const LAST = 'a client without a node';
const log = 'silent';

async function use(db) {
  await db.execute('CREATE TABLE IF NOT EXISTS t (a)');
  await db.transaction((tx) => tx.execute('INSERT INTO t VALUES (1)'));
  await db.query('SELECT * FROM t');
}

async function withServer(options, work) {
  const node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log, ...options });
  await use(node.client);
  await work(node.url);
  await node.shutdown();
}

async function useRemotely(url, options) {
  const db = connect(url, options);
  await use(db);
  await db.close();
}

const CASES = {
  async 'memory storage'() {
    const node = await startNode({ storage: 'memory', log });
    await use(node.client);
    await node.shutdown();
  },
  async 'disk storage, backups, a long read and a long write'() {
    const node = await startNode({ dataDir: 'data/long', backup: { to: 'data/backups' }, log });
    await use(node.client);
    await node.client.query(`${LONG} SELECT count(*) FROM c`, [], { timeoutMs: 60_000 });
    await node.client.execute(`${LONG} INSERT INTO t SELECT count(*) FROM c`, [], {
      timeoutMs: 60_000,
    });
    await node.client.snapshot();
    await node.shutdown();
  },
  async 'a shutdown during a long read, with a lock and subscriptions'() {
    const node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log });
    const remote = connect(node.url);
    const running = [];
    for (const [i, db] of [node.client, remote].entries()) {
      await use(db);
      await db.lock(`lock ${i}`);
      await db.live('SELECT * FROM t')[Symbol.asyncIterator]().next();
      const endless = `${LONG.replace(/LIMIT \d+/, '')} SELECT count(*) FROM c`;
      running.push(rejects(db.query(endless)));
    }
    await use(remote);
    await node.shutdown();
    await remote.close();
    await Promise.all(running);
  },
  'a client over a WebSocket': () => withServer({}, (url) => useRemotely(url)),
  'a client over HTTP': () => withServer({}, (url) => useRemotely(url, { webSocket: false })),
  async 'a client over TLS'() {
    const secret = '0hW3kq8ZrT5vB1nYc7LxD2mPs9GfJ4aE6uQi';
    const tls = { auto: true, secret };
    await withServer({ tls: 'auto', secretRaft: secret }, (url) => useRemotely(url, { tls }));
  },
  async 'a client that outlives its node'() {
    let db;
    await withServer({}, (url) => use((db = connect(url))));
    await db.close();
  },
  'a client that waits for a lock on a frozen server': () =>
    withServer({}, async (url) => {
      const pairs = [];
      const relay = createServer((near) => {
        const far = createConnection(new URL(url).port, '127.0.0.1');
        near.pipe(far).pipe(near);
        pairs.push([near, far].map((socket) => socket.on('error', () => {})));
      });
      await once(relay.listen(0, '127.0.0.1'), 'listening');
      const db = connect(`http://127.0.0.1:${relay.address().port}`, { followLeader: false });
      await use(db);
      relay.close();
      // The relay keeps its sockets open and no longer reads them. They do not count as pending.
      for (const [near, far] of pairs) {
        near.unpipe(far).pause().unref();
        far.unpipe(near).destroy();
      }
      const leading = rejects(db.lead('job', () => {}));
      await sleep(1100);
      await db.close();
      await leading;
      if ('Deno' in globalThis)
        await Promise.all(pairs.map(([near]) => once(near.destroy(), 'close')));
    }),
  'an observer': () =>
    withServer({}, async (url) => {
      const node = await startNode({ observe: [url], dataDir: 'data/observer', log });
      await use(node.client);
      await node.shutdown();
    }),
  'an offline replica': () =>
    withServer({}, async (url) => {
      const node = await startNode({ observe: [url], offline: true, dataDir: 'data/device', log });
      await node.online.query('SELECT * FROM t');
      await (await node.client.execute('INSERT INTO t VALUES (2)')).confirmed;
      await node.shutdown();
    }),
  async 'a cluster'() {
    const nodes = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
    const all = await Promise.all(
      [1, 2, 3].map((id) => startNode({ id, nodes, dataDir: `data/${id}`, log })),
    );
    for (const node of all) await use(node.client);
    for (const node of all) await node.shutdown();
  },
  async 'a node that waits for its peers'() {
    const nodes = { 1: `http://127.0.0.1:${ports[0]}`, 2: `http://127.0.0.1:${closedPort}` };
    await (await startNode({ id: 1, nodes, storage: 'memory', log })).shutdown();
  },
  async [LAST]() {
    const db = connect(`http://127.0.0.1:${closedPort}`);
    await rejects(db.execute('SELECT 1', [], { timeoutMs: 200 }));
    await db.close();
  },
};

for (const [name, run] of Object.entries(CASES)) {
  if ('Deno' in globalThis) {
    Deno.test(name, { sanitizeOps: true, sanitizeResources: true }, run);
    continue;
  }
  await run();
  // Pipes are the standard streams. The module loader closes its files in the background.
  let left = process.getActiveResourcesInfo().filter((kind) => !/Pipe|TTY|CloseReq/.test(kind));
  // Node's `fetch` finishes a connection attempt even after an abort.
  if (name === LAST) left = left.filter((kind) => !/TCPSocket|Connect/.test(kind));
  deepStrictEqual({ name, left }, { name, left: [] });
}
