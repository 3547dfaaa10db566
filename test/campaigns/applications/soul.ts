/** Soul, a REST server for a SQLite file, on Node.js and `better-sqlite3`. A record is a row. */
import { type Application, dataOf, request } from './application.ts';

export const soul: Application = {
  name: 'soul',
  databases: 'soul.db',
  start: [
    '--import',
    new URL('./loopback-listen.mjs', import.meta.url).href,
    'node_modules/soul-cli/src/server.js',
    '--database=soul.db',
  ],
  readyPath: '/api/health',
  sharing: {},
  environment: (_directory, [port]) => ({
    CORE_PORT: String(port),
    DB: 'soul.db',
  }),
  async setUp(url) {
    const schema = [{ name: 'title', type: 'TEXT', notNull: true, index: true }];
    await request(`${url}/api/tables`, {}, { name: 'notes', schema });
  },
  async logIn(url) {
    const rows = `${url}/api/tables/notes/rows`;
    return {
      create: async (title) => void (await request(rows, {}, { fields: { title } })),
      async titles() {
        const notes = await dataOf<{ title: string }[]>(request(`${rows}?_limit=1000`, {}));
        return notes.map(({ title }) => title);
      },
    };
  },
};
