/** Strapi, on knex and `better-sqlite3`. A record is a document of the project's one content type. */
import { type Application, dataOf, EMAIL, PASSWORD, request } from './application.ts';
import manifest from './strapi/package.json' with { type: 'json' };

const SECRET = 'a secret that all instances of the test share';
const NOTE = {
  kind: 'collectionType',
  collectionName: 'notes',
  info: { singularName: 'note', pluralName: 'notes', displayName: 'Note' },
  attributes: { title: { type: 'string' } },
};
const ADMIN = {
  serveAdminPanel: false,
  auth: { secret: SECRET },
  apiToken: { salt: SECRET },
  transfer: { token: { salt: SECRET } },
  secrets: { encryptionKey: SECRET },
  ai: { enabled: false },
};

export const strapi: Application = {
  name: 'strapi',
  databases: '.tmp/data.db',
  files: {
    'package.json': JSON.stringify({ ...manifest, strapi: { telemetryDisabled: true } }),
    'config/admin.json': JSON.stringify(ADMIN),
    'config/server.js': `module.exports = ({ env }) => ({
      host: '127.0.0.1',
      port: env.int('PORT'),
      app: { keys: ['${SECRET}'] },
      logger: { updates: { enabled: false } },
    });`,
    'config/database.js': `module.exports = {
      connection: {
        client: 'sqlite',
        connection: { filename: require('node:path').join(__dirname, '../.tmp/data.db') },
        useNullAsDefault: true,
      },
    };`,
    'src/api/note/content-types/note/schema.json': JSON.stringify(NOTE),
    'public/uploads/.keep': '',
  },
  start: ['node_modules/@strapi/strapi/bin/strapi.js', 'start'],
  readyPath: '/_health',
  sharing: {},
  environment: (_, [port]) => ({
    PORT: String(port),
    JWT_SECRET: SECRET,
    STRAPI_TELEMETRY_DISABLED: 'true',
  }),
  async setUp(url) {
    const admin = { email: EMAIL, password: PASSWORD, firstname: 'Ada' };
    await request(`${url}/admin/register-admin`, {}, admin);
  },
  async logIn(url) {
    const login = request(`${url}/admin/login`, {}, { email: EMAIL, password: PASSWORD });
    const headers = { authorization: `Bearer ${(await dataOf<{ token: string }>(login)).token}` };
    const notes = `${url}/content-manager/collection-types/api::note.note`;
    return {
      create: (title) => dataOf(request(notes, headers, { title })),
      async titles() {
        const response = await request(`${notes}?pageSize=1000`, headers);
        const { results } = (await response.json()) as { results: { title: string }[] };
        return results.map(({ title }) => title);
      },
    };
  },
};
