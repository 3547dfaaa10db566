/**
 * Better Auth with its migrations, on Deno and `node:sqlite`. A record is an organization, which the server stores
 * with its first member and team, and makes active in the session.
 */
import { join } from 'node:path';
import { type Application, EMAIL, PASSWORD, request } from './application.ts';

/** Without `joins`, each create reads every organization with a query of its own, and each query is a round trip. */
const SERVER = `
import { DatabaseSync } from 'node:sqlite';
import { betterAuth } from 'better-auth';
import { getMigrations } from 'better-auth/db/migration';
import { organization } from 'better-auth/plugins';

const port = Number(Deno.env.get('PORT'));
const options = {
  baseURL: 'http://127.0.0.1:' + port,
  secret: 'f3Zq8LwN1vXc7TbR5yKd0HsJ9mGa2PeU',
  database: new DatabaseSync('auth.sqlite'),
  emailAndPassword: { enabled: true },
  plugins: [organization({ teams: { enabled: true } })],
  advanced: { database: { defaultFindManyLimit: 1000, joins: true } },
  rateLimit: { enabled: false },
  telemetry: { enabled: false },
};
await (await getMigrations(options)).runMigrations();
Deno.serve({ hostname: '127.0.0.1', port }, betterAuth(options).handler);
`;

const USER = { name: 'Admin', email: EMAIL, password: PASSWORD };

export const betterAuth: Application = {
  name: 'better-auth',
  databases: 'auth.sqlite',
  files: { 'server.mjs': SERVER, 'package.json': '{ "dependencies": { "better-auth": "*" } }' },
  start: [join(import.meta.dirname, 'launch.mjs'), 'deno', 'server.mjs'],
  readyPath: '/api/auth/ok',
  sharing: { QUORLITE_BEGIN: 'immediate' },
  environment: (_directory, [port]) => ({ PORT: String(port), BETTER_AUTH_TELEMETRY: '0' }),
  async setUp(url) {
    await request(`${url}/api/auth/sign-up/email`, { origin: url }, USER);
  },
  async logIn(url) {
    const signedIn = await request(`${url}/api/auth/sign-in/email`, { origin: url }, USER);
    const headers = { origin: url, cookie: signedIn.headers.getSetCookie()[0]!.split(';')[0]! };
    const organizations = `${url}/api/auth/organization`;
    return {
      async create(name) {
        await request(`${organizations}/create`, headers, { name, slug: name.replace(' ', '-') });
      },
      async titles() {
        const response = await request(`${organizations}/list`, headers);
        return ((await response.json()) as { name: string }[]).map(({ name }) => name);
      },
    };
  },
};
