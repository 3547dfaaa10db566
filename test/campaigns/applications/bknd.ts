/** bknd, a backend that keeps its configuration in the database, on Bun and `bun:sqlite`. A record is a row of an entity. */
import { join } from 'node:path';
import { type Application, dataOf, request } from './application.ts';

/** Its command line has no setting for the address. Its adapter has one, and has no telemetry. */
const SERVER = `
import { serve } from 'bknd/adapter/bun';

serve({ hostname: '127.0.0.1', port: Number(process.env.PORT), connection: { url: 'data.db' } });
`;

export const bknd: Application = {
  name: 'bknd',
  databases: 'data.db',
  files: { 'server.mjs': SERVER },
  start: [join(import.meta.dirname, 'launch.mjs'), 'bun', 'server.mjs'],
  readyPath: '/api/system/ping',
  sharing: {},
  environment: (_directory, [port]) => ({ PORT: String(port) }),
  async setUp(url) {
    const fields = { id: { type: 'primary' }, title: { type: 'text' } };
    await request(`${url}/api/system/config/add/data/entities.notes`, {}, { fields });
  },
  async logIn(url) {
    const notes = `${url}/api/data/entity/notes`;
    return {
      create: async (title) => void (await request(notes, {}, { title })),
      async titles() {
        const rows = await dataOf<{ title: string }[]>(request(`${notes}?limit=1000`));
        return rows.map(({ title }) => title);
      },
    };
  },
};
