/** Directus, on knex and `sqlite3`. A record is an item of a collection that the test creates. */
import { type Application, dataOf, EMAIL, PASSWORD, request } from './application.ts';

/** The `directus` command runs this after it has asked the npm registry for updates. */
const CLI = 'node_modules/@directus/api/dist/cli/run.js';

async function authorization(url: string): Promise<{ authorization: string }> {
  const login = request(`${url}/auth/login`, {}, { email: EMAIL, password: PASSWORD });
  const { access_token } = await dataOf<{ access_token: string }>(login);
  return { authorization: `Bearer ${access_token}` };
}

export const directus: Application = {
  name: 'directus',
  databases: 'data.db',
  files: { 'uploads/.keep': '', 'extensions/.keep': '', 'package.json': '{}' },
  install: [CLI, 'bootstrap'],
  start: [CLI, 'start'],
  readyPath: '/server/ping',
  sharing: {},
  environment: (_, [port]) => ({
    HOST: '127.0.0.1',
    PORT: String(port),
    DB_CLIENT: 'sqlite3',
    DB_FILENAME: './data.db',
    SECRET: 'a secret that all instances of the test share',
    ADMIN_EMAIL: EMAIL,
    ADMIN_PASSWORD: PASSWORD,
    TELEMETRY: 'false',
    // It returns 503 when the machine is busy.
    PRESSURE_LIMITER_ENABLED: 'false',
  }),
  async setUp(url) {
    const headers = await authorization(url);
    const id = {
      field: 'id',
      type: 'integer',
      schema: { is_primary_key: true, has_auto_increment: true },
    };
    const fields = [id, { field: 'title', type: 'string' }];
    await request(`${url}/collections`, headers, { collection: 'notes', schema: {}, fields });
    // Changing a column rebuilds the table.
    const changed = await fetch(`${url}/fields/notes/title`, {
      method: 'PATCH',
      headers: { ...headers, 'content-type': 'application/json' },
      body: JSON.stringify({ type: 'text', schema: { is_nullable: false } }),
    });
    if (!changed.ok) throw new Error(await changed.text());
  },
  async logIn(url) {
    const headers = await authorization(url);
    return {
      create: (title) => dataOf(request(`${url}/items/notes`, headers, { title })),
      async titles() {
        const items = await dataOf<{ title: string }[]>(
          request(`${url}/items/notes?limit=-1`, headers),
        );
        return items.map(({ title }) => title);
      },
    };
  },
};
