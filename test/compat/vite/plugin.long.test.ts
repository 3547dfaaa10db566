/** A Worker with the D1 guide's files under Cloudflare's Vite plugin: hot reloads, a failing migration, bookmarks and `agents`. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { samples, writeFiles } from '../../support/doc-samples.ts';
import { App } from '../../support/framework-app.ts';
import { freePorts, patientClient } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';

const PACKAGES = join(import.meta.dirname, 'node_modules');
const VITE = join(PACKAGES, 'vite/bin/vite.js');
const TOKEN = 'the-secret-of-this-test';
const MODULE = 'quorlite.js, with migrations';
const NOTES = { name: '0001_notes.sql', sql: 'CREATE TABLE notes (text TEXT)' };
const UNIQUE = { name: '0002_unique.sql', sql: 'CREATE UNIQUE INDEX by_text ON notes (text)' };

const CONFIG = `import { bindings, defineConfig, exports } from '@cloudflare/config/public';
  const classes = { QUORLITE: 'Database', Helper: 'Helper', OWN: 'Own' };
  const each = (entry) => Object.fromEntries(Object.entries(classes).map(entry));
  export default defineConfig({ worker: {
    name: 'app',
    compatibilityDate: '2026-11-01',
    entrypoint: './entry.js',
    env: {
      QUORLITE_SECRET_API: bindings.text('${TOKEN}'),
      JOB: bindings.workflow({ name: 'job', worker: 'app', exportName: 'Job' }),
      ...each(([binding, exportName]) => [binding, bindings.durableObject({ worker: 'app', exportName })]),
    },
    exports: {
      Job: exports.workflow({ name: 'job' }),
      ...each(([, name]) => [name, exports.durableObject({ storage: 'sqlite' })]),
    },
  } });`;

const ENTRY = `import { Database, withQuorlite } from './quorlite.js';
  import app, { Helper, Job } from './src/index.js';
  export * from './src/index.js';
  const WrappedHelper = withQuorlite(Helper);
  const WrappedJob = withQuorlite(Job);
  export { Database, WrappedHelper as Helper, WrappedJob as Job };
  export default withQuorlite(app);`;

const APPLICATION = `import { DurableObject } from 'cloudflare:workers';
  import { Agent, getAgentByName } from 'agents';
  import { AgentWorkflow } from 'agents/workflows';
  import { durableObject, startNode } from 'quorlite/worker';
  import { version } from '../d1-migrations.js';

  export class Helper extends Agent {
    static greeting = 'hello';
    async start() {
      await this.runWorkflow('JOB', {});
      return this.constructor.greeting;
    }
    note(text) {
      return this.env.DB.prepare('INSERT INTO notes VALUES (?)').bind(text).run();
    }
  }
  export class Job extends AgentWorkflow {
    async run() {
      await this.agent.note('from the workflow');
    }
  }
  export class Own extends DurableObject {
    node = startNode({ storage: durableObject(this.ctx) });
    async hit() {
      const { client } = await this.node;
      await client.batch('CREATE TABLE IF NOT EXISTS hits (a); INSERT INTO hits VALUES (1)');
      return (await client.queryOne('SELECT count(*) AS n FROM hits')).n;
    }
  }

  const ROUTES = {
    version: () => version,
    add: ({ DB }, text) => DB.prepare('INSERT INTO notes VALUES (?)').bind(text).run().then(() => 'ok'),
    list: ({ DB }) => DB.prepare('SELECT text FROM notes ORDER BY rowid').raw().then((rows) => rows.flat()),
    own: ({ OWN }) => OWN.getByName('own').hit(),
    agent: async (env) => (await getAgentByName(env.Helper, 'one')).start(),
    async session({ DB }, bookmark) {
      const session = DB.withSession(bookmark);
      const notes = await session.prepare('SELECT count(*) AS n FROM notes').first('n');
      return { notes, bookmark: session.getBookmark() };
    },
  };
  export default {
    async fetch(request, env) {
      const [, route, value] = new URL(request.url).pathname.split('/');
      const result = Promise.resolve(ROUTES[route](env, value));
      return Response.json(await result.catch(({ message }) => ({ error: message })));
    },
  };`;

// Each test continues from the one before.
describe('under the Vite plugin', { timeout: 240_000 }, () => {
  const env = { ...process.env, CLOUDFLARE_CF_FETCH_ENABLED: 'false' };
  let folder = '';
  let port = 0;
  let app: App;
  let version = 0;

  async function get(path: string) {
    return JSON.parse(await app.text('GET', path));
  }

  function start(command: 'dev' | 'preview'): void {
    const address = ['--host', '127.0.0.1', '--port', String(port), '--strictPort'];
    app = new App([process.execPath, VITE, command, ...address], folder, port, env);
  }

  function writeMigrations(...files: object[]): void {
    const text = `export default ${JSON.stringify(files)}; export const version = ${++version};`;
    writeFiles(folder, { 'd1-migrations.js': text });
  }

  async function reload(...files: object[]): Promise<void> {
    writeMigrations(...files);
    await expect.poll(() => get('/version'), { timeout: 120_000 }).toBe(version);
  }

  function openShell() {
    const shell = patientClient([`http://127.0.0.1:${port}/quorlite`], { token: TOKEN });
    onTestFinished(() => shell.close());
    return shell;
  }

  beforeAll(async () => {
    ensureBuilt();
    folder = mkdtempSync(join(tmpdir(), 'quorlite-vite-plugin-'));
    Object.assign(env, { HOME: folder, XDG_CONFIG_HOME: folder });
    mkdirSync(join(folder, 'node_modules'));
    for (const name of readdirSync(PACKAGES).filter((one) => !one.startsWith('.')))
      symlinkSync(join(PACKAGES, name), join(folder, 'node_modules', name));
    // A copy, because Vite treats a linked package as source code.
    const installed = join(folder, 'node_modules/quorlite');
    for (const path of ['package.json', 'dist/browser', 'dist/src', 'dist/wasm'])
      cpSync(join(ROOT, path), join(installed, path), { recursive: true });
    symlinkSync(join(ROOT, 'node_modules'), join(installed, 'node_modules'));
    writeFiles(folder, {
      'package.json': '{ "type": "module" }',
      'vite.config.js': `import { cloudflare } from '@cloudflare/vite-plugin';
        export default { plugins: [cloudflare({ inspectorPort: false })], server: { fs: { strict: false } } };`,
      'cloudflare.config.ts': CONFIG,
      'quorlite.js': samples([MODULE], 'docs/migrating-from-d1.md')[MODULE]!,
      'entry.js': ENTRY,
      'src/index.js': APPLICATION,
    });
    writeMigrations(NOTES);
    [port] = (await freePorts(1)) as [number];
    start('dev');
  }, 240_000);

  afterAll(async () => {
    await app?.stop('SIGKILL');
    rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
  });

  test('no write is lost through hot reloads, while a SQL shell is connected', async () => {
    const written: string[] = [];
    expect(await get('/list')).toEqual([]);
    const shell = openShell();
    for (const round of [1, 2, 3]) {
      await shell.execute('INSERT INTO notes VALUES (?)', [`before${round}`]);
      await reload(NOTES);
      expect(await get(`/add/app${round}`)).toBe('ok');
      await shell.execute('INSERT INTO notes VALUES (?)', [`after${round}`]);
      written.push(`before${round}`, `app${round}`, `after${round}`);
      expect(await get('/list')).toEqual(written);
    }
    await shell.close();
    await app.stop('SIGKILL');
    start('dev');
    expect(await get('/list')).toEqual(written);
  });

  test("an application's own object starts its node again after a hot reload", async () => {
    expect(await get('/own')).toBe(1);
    await reload(NOTES);
    expect(await get('/own')).toBe(2);
  });

  test('a failed migration fails calls with its cause, until the data is repaired', async () => {
    expect(await get('/add/app1')).toBe('ok');
    await reload(NOTES, UNIQUE);
    const shell = openShell();
    // Each schema change repeats the attempt, which lengthens the backoff.
    for (let attempts = 0; attempts < 8; attempts++) {
      await shell.execute(`CREATE TABLE other${attempts} (a)`);
      const { error } = await get('/list');
      expect(error).toMatch(/0002_unique\.sql.*UNIQUE constraint failed: notes\.text/);
    }
    await shell.execute('DELETE FROM notes WHERE rowid = (SELECT max(rowid) FROM notes)');
    expect(await get('/list')).toHaveLength(9);
    expect((await get('/add/app1')).error).toContain('UNIQUE constraint failed');
  });

  test('a bookmark beyond the log reads the current state, and is replaced', async () => {
    const current = await get('/session/first-primary');
    const { notes, bookmark } = await get('/session/q-00000000ffffff');
    expect(notes).toBe(current.notes);
    expect(bookmark >= current.bookmark && bookmark < 'q-00000000001000').toBe(true);
  });

  test('a wrapped agent finds its binding by its name, in development and in a build', async () => {
    async function runWorkflow(): Promise<void> {
      const shell = openShell();
      expect(await get('/agent')).toBe('hello');
      await expect.poll(() => get('/list'), { timeout: 60_000 }).toContain('from the workflow');
      await shell.execute("DELETE FROM notes WHERE text = 'from the workflow'");
      await shell.close();
    }
    await runWorkflow();
    await app.stop('SIGKILL');
    await promisify(execFile)(process.execPath, [VITE, 'build'], { cwd: folder, env });
    start('preview');
    await get('/version');
    await runWorkflow();
  });
});
