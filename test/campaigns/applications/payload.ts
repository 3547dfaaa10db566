/** Payload's REST API in a production build of Next.js, on Drizzle and `@libsql/client`. A record is a versioned document. */
import { join } from 'node:path';
import { type Application, EMAIL, PASSWORD, request } from './application.ts';
import { NextProject, NO_TELEMETRY } from './next-project.ts';

const CLI = join(import.meta.dirname, 'payload/node_modules/payload/bin.js');
const USER = { email: EMAIL, password: PASSWORD };
const project = new NextProject('payload');
const CONFIG = { PAYLOAD_CONFIG_PATH: join(project.directory, 'payload.config.js') };

const FILES = {
  'payload.config.js': `
    import { sqliteAdapter } from '@payloadcms/db-sqlite';
    import { buildConfig } from 'payload';

    export default buildConfig({
      secret: 'a secret that all instances of the test share',
      telemetry: false,
      db: sqliteAdapter({
        client: { url: 'file:./payload.db' },
        migrationDir: ${JSON.stringify(join(project.directory, 'migrations'))},
      }),
      collections: [
        { slug: 'users', auth: true, fields: [] },
        { slug: 'notes', versions: true, fields: [{ name: 'title', type: 'text' }] },
      ],
    });`,
  'next.config.js': `
    import { withPayload } from '@payloadcms/next/withPayload';

    export default withPayload(${project.config});`,
  'app/api/[...slug]/route.js': `
    import { REST_GET, REST_POST } from '@payloadcms/next/routes';
    import config from '../../../payload.config.js';

    export const GET = REST_GET(config);
    export const POST = REST_POST(config);`,
};

export const payload: Application = {
  name: 'payload',
  databases: 'payload.db',
  download: () => project.build(FILES, CONFIG, [CLI, 'migrate:create', 'first']),
  install: [CLI, 'migrate'],
  start: project.start,
  readyPath: '/api/users/init',
  sharing: {},
  environment: (_directory, [port]) => ({
    ...NO_TELEMETRY,
    PORT: String(port),
    ...CONFIG,
  }),
  async setUp(url) {
    await request(`${url}/api/users/first-register`, {}, USER);
  },
  async logIn(url) {
    const login = await request(`${url}/api/users/login`, {}, USER);
    const headers = { authorization: `JWT ${((await login.json()) as { token: string }).token}` };
    return {
      create: async (title) => void (await request(`${url}/api/notes`, headers, { title })),
      async titles() {
        const response = await request(`${url}/api/notes?limit=1000`, headers);
        const { docs } = (await response.json()) as { docs: { title: string }[] };
        return docs.map(({ title }) => title);
      },
    };
  },
};
