/**
 * Starts a durable, authenticated three-node cluster from the checkout at `root`, with node 1 as
 * leader, and clients for it.
 */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { connect } from '../../dist/node/client.js';
import { startClient } from './client-protocol.mjs';
import { application } from './competitors.mjs';
import { freePorts, launch, newFolder, untilOk } from './processes.mjs';
import { CREATE, HTTP_INSERT, HTTP_SELECT } from './workload.mjs';
import { post, requireWrk, wrk } from './wrk.mjs';

export const token = randomUUID();

/** A client embedded in the leader. */
export async function embedded(root) {
  const { nodes, configOf } = await serve(root, [2, 3]);
  const measure = await client({ root, config: configOf(1) });
  await letFirstLead(nodes);
  return measure;
}

/** A client embedded in a single node with 400,000 rows. */
export async function alone(root, limits) {
  const measure = await client({ root, config: { dataDir: newFolder(), limits, log: 'error' } });
  for (let i = 0; i < 4; i++) await measure('transaction', 4, 0);
  return measure;
}

/** A client in its own process, pinned to node `id`. */
export async function overWebSocket(root, id) {
  const { nodes } = await serve(root, [1, 2, 3]);
  await letFirstLead(nodes);
  return client({ root, url: nodes[id], token });
}

/** An application in its own process, whose transactions use `mode`. */
export async function forApplication(root, mode, tuning) {
  const { nodes } = await serve(root, [1, 2, 3]);
  await letFirstLead(nodes);
  return application({ root, port: Number(new URL(nodes[1]).port), token, mode, ...tuning });
}

/** The same application with node `id` embedded. */
export async function inApplication(root, id, tuning) {
  const { nodes, configOf } = await serve(
    root,
    [1, 2, 3].filter((other) => other !== id),
  );
  const port = Number(new URL(nodes[id]).port);
  const measure = await application({ root, port, token, config: configOf(id), ...tuning });
  await letFirstLead(nodes);
  return measure;
}

/** HTTP to node `id`. The returned function exposes its `requests`. */
export async function overHttp(root, id) {
  requireWrk();
  const { nodes } = await serve(root, [1, 2, 3]);
  await letFirstLead(nodes);
  const to = (route, body) => ({ url: `${nodes[id]}/v1/${route}`, body, token });
  const requests = {
    insert: to('execute', HTTP_INSERT),
    stale: to('query', { ...HTTP_SELECT, consistency: 'stale' }),
    linearizable: to('query', HTTP_SELECT),
  };
  await post(to('execute', { sql: CREATE }));
  await post(requests.insert);
  return Object.assign(wrk(requests), { requests });
}

/**
 * The rqlite API on the leader, with Basic auth. `own` measures the native API on the same nodes.
 */
export async function overRqliteApi(root) {
  const own = await overHttp(root, 1);
  const { origin } = new URL(own.requests.insert.url);
  const to = (route, { sql, params }) => ({
    url: `${origin}/db/${route}`,
    body: [[sql, ...params]],
    password: token,
  });
  const requests = {
    insert: to('execute', HTTP_INSERT),
    stale: to('query?level=none', HTTP_SELECT),
    linearizable: to('query?level=linearizable', HTTP_SELECT),
  };
  return Object.assign(wrk(requests), { own });
}

/** Starts the nodes in `ids`. `restart(id, signal)` resolves when that node is ready again. */
export async function serve(root, ids) {
  const folder = newFolder();
  const ports = await freePorts(3);
  const nodes = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
  const shared = { nodes, secretApi: token, secretRaft: randomUUID(), log: 'error' };
  const configOf = (id) => ({ ...shared, id, dataDir: join(folder, `node-${id}`) });
  const env = {
    ...process.env,
    QUORLITE_SECRET_API: token,
    QUORLITE_SECRET_RAFT: shared.secretRaft,
  };
  const list = Object.entries(nodes).map(([id, url]) => `${id}=${url}`);
  const running = new Map();
  function start(id) {
    const flags = [
      '--id',
      id,
      '--nodes',
      list,
      '--data-dir',
      configOf(id).dataDir,
      '--log',
      'error',
    ];
    const args = [join(root, 'dist/node/quorlite.js'), 'serve', ...flags];
    running.set(id, launch(process.execPath, args, { env }));
  }
  async function restart(id, signal) {
    running.get(id).kill(signal);
    await once(running.get(id), 'exit');
    start(id);
    await untilOk(`${nodes[id]}/readyz`);
  }
  for (const id of ids) start(id);
  return { nodes, configOf, restart };
}

async function letFirstLead(nodes) {
  for (const url of Object.values(nodes)) await untilOk(`${url}/readyz`);
  const db = connect(nodes[1], { token });
  if ((await db.cluster.status()).leader !== 1) await db.cluster.transfer(1);
  await db.close();
}

function client(options) {
  const program = join(import.meta.dirname, 'quorlite-client.mjs');
  return startClient(process.execPath, [program, JSON.stringify(options)]);
}
