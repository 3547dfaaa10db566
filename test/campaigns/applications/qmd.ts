/**
 * qmd, a search engine for Markdown files, on `better-sqlite3` and sqlite-vec. A record is a document with an embedding,
 * and is found by a vector search.
 */
import { expect } from 'vitest';
import { type Application, request } from './application.ts';

/**
 * Its command line downloads an embedding model of 300 MB. This script calls its store instead, with vectors that are
 * derived from the hash of the title.
 */
const SERVER = `
import { createHash } from 'node:crypto';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { createStore } from '@tobilu/qmd';

const MODEL = 'fixed';
const DIMENSIONS = 768;
const config = { collections: { notes: { path: 'notes', pattern: '*.md' } } };
const { internal: store } = await createStore({ dbPath: 'index.sqlite', config });
store.ensureVecTable(DIMENSIONS);

function vectorOf(title) {
  const bytes = createHash('shake256', { outputLength: DIMENSIONS }).update(title).digest();
  return Float32Array.from(bytes, (byte) => byte - 128);
}

const ROUTES = {
  '/health': () => true,
  '/create'({ title }) {
    const text = '# ' + title;
    const hash = createHash('sha256').update(text).digest('hex');
    const now = new Date().toISOString();
    store.insertContent(hash, text, now);
    store.insertDocument('notes', hash + '.md', title, hash, now, now);
    store.insertEmbedding(hash, 0, 0, vectorOf(title), MODEL, now);
    return true;
  },
  async '/nearest'({ title, limit }) {
    const vector = Array.from(vectorOf(title));
    const results = await store.searchVec(title, MODEL, limit, undefined, undefined, vector);
    return results.map((result) => result.title);
  },
};

createServer(async (request, response) => {
  try {
    const body = request.method === 'POST' ? await json(request) : null;
    response.end(JSON.stringify(await ROUTES[request.url](body)));
  } catch (error) {
    response.writeHead(500).end(error.stack);
  }
}).listen(Number(process.env.PORT), '127.0.0.1');
`;

export const qmd: Application = {
  name: 'qmd',
  databases: 'index.sqlite',
  files: { 'server.mjs': SERVER },
  start: ['server.mjs'],
  readyPath: '/health',
  sharing: {},
  environment: (_directory, [port]) => ({ PORT: String(port) }),
  async setUp() {},
  async logIn(url) {
    async function nearest(title: string, limit: number): Promise<string[]> {
      return (await request(`${url}/nearest`, {}, { title, limit })).json() as Promise<string[]>;
    }
    return {
      create: async (title) => void (await request(`${url}/create`, {}, { title })),
      async titles() {
        const titles = await nearest('', 1000);
        for (const title of titles) expect(await nearest(title, 1)).toEqual([title]);
        return titles;
      },
    };
  },
};
