/** A Durable Object with only the SQL engine, for `worker-start.mjs`. */
import { loadModuleEngine } from '../../dist/wasm/load/worker.js';
import { createMemoryPageStore } from '../../dist/wasm/page-store/memory.js';
import { DEFAULT_ENGINE_LIMITS } from '../../dist/wasm/limits.js';

const HOST = { wallMs: () => 0, random: (out) => out.fill(7), monotonicMs: () => 0 };

export class QuorliteNode {
  fetch() {
    const store = createMemoryPageStore({ maxBytes: 2 ** 28 });
    const reader = loadModuleEngine().openReaders(store, HOST, DEFAULT_ENGINE_LIMITS).openReader();
    const statement = reader.prepare('SELECT 1');
    statement.step();
    return Response.json(statement.row());
  }
}

export default {
  fetch: (request, env) => env.QUORLITE.get(env.QUORLITE.idFromName('node-1')).fetch(request),
};
