/**
 * The Worker for `durable-objects.mjs`: one node per Durable Object, driven by node 1's
 * embedded client.
 */
import { durableObject, startNode } from '../../dist/src/exports/worker.js';
import { loadModuleEngine } from '../../dist/wasm/load/worker.js';
import { openRows, openWrites } from './loops.mjs';

const SECRET = 'secret of the nodes';
let rows;

/** `/alone/…` is a single node, and `/nodes/ID/…` a cluster member. */
export class QuorliteNode {
  constructor(ctx, env) {
    this.ctx = ctx;
    this.env = env;
  }

  async fetch(request) {
    const url = new URL(request.url);
    const [, place, number] = url.pathname.split('/');
    this.node ??= this.start(url.origin, place === 'nodes' ? Number(number) : null);
    const node = await this.node;
    if (!url.searchParams.has('calls')) return await node.fetch(request);
    this.write ??= openWrites(node.client);
    const write = await this.write;
    await write(Number(url.searchParams.get('concurrency')), Number(url.searchParams.get('calls')));
    return new Response('written');
  }

  start(origin, id) {
    const storage = durableObject(this.ctx, this.env.QUORLITE);
    if (id === null) return startNode({ storage, log: 'warn' });
    const nodes = Object.fromEntries([1, 2, 3].map((each) => [each, `${origin}/nodes/${each}`]));
    return startNode({ id, nodes, storage, secretRaft: SECRET, secretApi: SECRET, log: 'warn' });
  }
}

export default {
  async fetch(request, env) {
    const url = new URL(request.url);
    if (url.pathname === '/rows') {
      rows ??= openRows(loadModuleEngine());
      rows(Number(url.searchParams.get('count')));
      return new Response('inserted');
    }
    const name = url.pathname.startsWith('/nodes/') ? `node-${url.pathname.split('/')[2]}` : 'alone';
    return env.QUORLITE.get(env.QUORLITE.idFromName(name)).fetch(request);
  },
};
