/**
 * Mastra's HTTP API on its libSQL storage and vector store. A record is a memory thread with a message, and a vector in
 * an index. No model is called.
 */
import { createHash } from 'node:crypto';
import { type Application, request } from './application.ts';

const SERVER = `
import { serve } from '@hono/node-server';
import { Mastra } from '@mastra/core';
import { Agent } from '@mastra/core/agent';
import { MastraServer } from '@mastra/hono';
import { LibSQLStore, LibSQLVector } from '@mastra/libsql';
import { Memory } from '@mastra/memory';
import { Hono } from 'hono';

const agent = new Agent({ id: 'notes', name: 'Notes', instructions: 'Take notes.', model: 'openai/unused', memory: new Memory() });
const mastra = new Mastra({
  agents: { notes: agent },
  storage: new LibSQLStore({ id: 'storage', url: 'file:./mastra.db' }),
  vectors: { vectors: new LibSQLVector({ id: 'vectors', url: 'file:./vectors.db' }) },
});
const app = new Hono();
await new MastraServer({ app, mastra }).init();
serve({ fetch: app.fetch, hostname: '127.0.0.1', port: Number(process.env.PORT) });
`;

const REBUILD_INDEXES = `
import Database from 'libsql';
const db = new Database('vectors.db');
const indexes = db.prepare("SELECT name, sql FROM sqlite_schema WHERE sql LIKE '%libsql_vector_idx%'").all();
if (indexes.length === 0) throw new Error('no vector index');
for (const { name, sql } of indexes) db.exec('DROP INDEX "' + name + '"; ' + sql.replace(/, *'column=[^']*'/, ''));
`;

const DIMENSION = 8;
const THREADS = '/api/memory/threads?agentId=notes&resourceId=user';

function vectorOf(title: string): number[] {
  return [...createHash('sha256').update(title).digest().subarray(0, DIMENSION)];
}

export const mastra: Application = {
  name: 'mastra',
  databases: 'mastra.db,vectors.db',
  files: { 'server.mjs': SERVER },
  start: ['server.mjs'],
  leave: REBUILD_INDEXES,
  readyPath: THREADS,
  sharing: {},
  environment: (_directory, [port]) => ({ PORT: String(port), MASTRA_TELEMETRY_DISABLED: '1' }),
  async setUp(url) {
    const index = { indexName: 'notes', dimension: DIMENSION };
    await request(`${url}/api/vector/vectors/create-index`, {}, index);
  },
  async logIn(url) {
    async function call<T>(path: string, body?: object): Promise<T> {
      return (await request(url + path, {}, body)).json() as Promise<T>;
    }
    return {
      async create(title) {
        const { id } = await call<{ id: string }>(THREADS, { title, resourceId: 'user' });
        const messages = [{ role: 'user', content: title, threadId: id, resourceId: 'user' }];
        await call('/api/memory/save-messages?agentId=notes', { messages });
        const record = { vectors: [vectorOf(title)], metadata: [{ title }] };
        await call('/api/vector/vectors/upsert', { indexName: 'notes', ...record });
      },
      /** For each thread, the title of the vector that is nearest to its own. */
      async titles() {
        const { threads } = await call<{ threads: { title: string }[] }>(`${THREADS}&perPage=1000`);
        const titles: string[] = [];
        for (const { title } of threads) {
          const query = { indexName: 'notes', queryVector: vectorOf(title), topK: 1 };
          const found = await call<{ metadata: { title: string } }[]>(
            '/api/vector/vectors/query',
            query,
          );
          titles.push(...found.map(({ metadata }) => metadata.title));
        }
        return titles;
      },
    };
  },
};
