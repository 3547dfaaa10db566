/** Ghost, on knex and `better-sqlite3`. Its first start inserts 349 rows with one compound SELECT. A record is a post. */
import { existsSync, mkdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Application, EMAIL, request, run } from './application.ts';

const VERSION = '6.65.0';
const MODULES = join(import.meta.dirname, 'ghost', 'node_modules');
const GHOST = join(MODULES, 'ghost');
/** Ghost refuses one that contains the word "password". */
const PASSWORD = 'f3Zq8LwN1vXc7TbR';

const CONFIG = {
  database: { client: 'better-sqlite3' },
  logging: { level: 'warn', transports: ['stdout'] },
  security: { staffDeviceVerification: false },
  // Ghost's own name for the transport that sends no mail.
  mail: { transport: 'stub' },
  sendWelcomeEmail: false,
  privacy: { useTinfoil: true },
  updateCheck: { url: '' },
  explore: { update_url: '', testimonials_url: '' },
  optimization: { allowLimitAll: true },
};

export const ghost: Application = {
  name: 'ghost',
  databases: 'ghost.db',
  /** npm cannot install Ghost, which depends on archives in its own. Like Ghost-CLI, this unpacks it and runs pnpm. */
  download() {
    if (existsSync(join(GHOST, 'node_modules', '.modules.yaml'))) return;
    const archive = join(MODULES, `ghost-${VERSION}.tgz`);
    run(MODULES, 'npm', ['pack', '--silent', `ghost@${VERSION}`]);
    mkdirSync(GHOST, { recursive: true });
    run(GHOST, 'tar', ['xzf', archive, '--strip-components=1']);
    rmSync(archive);
    const pnpm = join(MODULES, 'pnpm', 'bin', 'pnpm.mjs');
    run(GHOST, 'node', [pnpm, 'install', '--prod', '--frozen-lockfile', '--ignore-scripts']);
  },
  files: { 'config.production.json': JSON.stringify(CONFIG), 'content/themes/.keep': '' },
  // The layout of Ghost-CLI.
  links: { current: GHOST, 'content/themes/source': join(GHOST, 'content', 'themes', 'source') },
  start: ['current/index.js'],
  readyPath: '/ghost/api/admin/site/',
  environment: (directory, [port]) => ({
    url: `http://127.0.0.1:${port}`,
    server__port: String(port),
    paths__contentPath: join(directory, 'content'),
    database__connection__filename: join(directory, 'ghost.db'),
  }),
  async setUp(url) {
    const setup = [{ name: 'Ada', email: EMAIL, password: PASSWORD, blogTitle: 'Notes' }];
    await request(`${url}/ghost/api/admin/authentication/setup/`, { origin: url }, { setup });
  },
  async logIn(url) {
    const api = `${url}/ghost/api/admin`;
    const user = { username: EMAIL, password: PASSWORD };
    const session = await request(`${api}/session/`, { origin: url }, user);
    // The session is stored after the headers are sent, and before the body ends.
    await session.text();
    const headers = { origin: url, cookie: session.headers.getSetCookie()[0]!.split(';')[0]! };
    return {
      async create(title) {
        await request(`${api}/posts/`, headers, { posts: [{ title }] });
      },
      async titles() {
        const response = await request(`${api}/posts/?filter=status:draft&limit=all`, headers);
        const { posts } = (await response.json()) as { posts: { title: string }[] };
        return posts.map(({ title }) => title);
      },
    };
  },
};
