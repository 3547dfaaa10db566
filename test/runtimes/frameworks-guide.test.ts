/**
 * `reuse` across copies of the package on every server runtime, and the samples of the frameworks guide without the
 * frameworks. `test/campaigns/frameworks` runs them in the real ones.
 */

import { execFile } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { VERSION } from '../../src/runtime/version.ts';
import { ensureBuilt } from '../support/build.ts';
import { DATABASE_MODULES, samples, writeFiles } from '../support/doc-samples.ts';
import { App } from '../support/framework-app.ts';
import { freePorts } from '../support/process-cluster.ts';
import { NODE, SERVER_RUNTIMES, type ServerRuntime, serverRuntime } from '../support/runtimes.ts';
import { ROOT } from '../support/source.ts';

const timeout = 120_000;
let scratch = '';

/** Installs the package under `name`, as a copy that shares no module with the others. */
function install(name: string, version: string): void {
  const folder = join(scratch, 'node_modules', name);
  const code = join(folder, 'dist', 'node');
  cpSync(join(ROOT, 'package.json'), join(folder, 'package.json'));
  for (const part of ['node', 'wasm'])
    cpSync(join(ROOT, 'dist', part), join(folder, 'dist', part), { recursive: true });
  symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'));
  if (version === VERSION) return;
  for (const file of readdirSync(code, { recursive: true, encoding: 'utf8' })) {
    if (!file.endsWith('.js')) continue;
    const text = readFileSync(join(code, file), 'utf8');
    writeFileSync(join(code, file), text.replaceAll(`"${VERSION}"`, `"${version}"`));
  }
}

beforeAll(() => {
  ensureBuilt();
  scratch = mkdtempSync(join(tmpdir(), 'quorlite-copies-'));
  mkdirSync(join(scratch, 'node_modules'));
  writeFiles(scratch, { 'package.json': '{ "type": "module" }' });
  install('quorlite', VERSION);
  install('copy', VERSION);
  install('newer', '99.0.0');
});
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

/** Runs `main.js` until its event loop is empty, and returns the JSON that it prints. */
async function run(
  { command }: ServerRuntime,
  files: Record<string, string>,
  variables: Record<string, string> = {},
): Promise<unknown> {
  const cwd = mkdtempSync(join(scratch, 'app-'));
  writeFiles(cwd, files);
  const options = { cwd, env: { ...process.env, ...variables }, timeout: timeout / 2 };
  const { stdout } = await promisify(execFile)(
    command[0]!,
    [...command.slice(1), 'main.js'],
    options,
  );
  return JSON.parse(stdout);
}

const COPIES = `
  import * as first from 'quorlite';
  import * as copy from 'copy';
  import * as newer from 'newer';
  const options = { dataDir: './data', log: 'silent', reuse: true };
  const failure = (promise) => promise.catch((error) => error);
  const [a, b] = await Promise.all([first.startNode(options), copy.startNode(options)]);
  await a.client.execute('CREATE TABLE t (a)');
  await a.shutdown();
  await b.client.execute(copy.sql\`INSERT INTO t VALUES (\${7})\`);
  const error = await failure(b.client.query('SELECT * FROM missing'));
  const version = await failure(newer.startNode(options));
  const unshared = await failure(newer.startNode({ ...options, reuse: false }));
  await b.shutdown();
  const next = await newer.startNode(options);
  console.log(JSON.stringify({
    areCopies: first.QuorliteError !== copy.QuorliteError,
    isShared: a.service === b.service,
    isInstance: [first, copy].map(({ QuorliteError }) => error instanceof QuorliteError),
    version,
    unshared,
    value: await next.client.queryValue('SELECT a FROM t'),
  }));
  await next.shutdown();`;

for (const runtime of SERVER_RUNTIMES) {
  const { name, missing } = runtime;
  test.skipIf(missing)(
    `${name}: copies of the package share a node ${missing}`,
    { timeout },
    async () => {
      expect(await run(runtime, { 'main.js': COPIES })).toMatchObject({
        areCopies: true,
        isShared: true,
        isInstance: [true, true],
        version: { code: 'CONFIG_INVALID', message: expect.stringContaining('99.0.0') },
        unshared: { code: 'CONFIG_INVALID', message: expect.stringMatching(/this process.*reuse/) },
        value: 7,
      });
    },
  );
}

const bun = serverRuntime('bun');
test.skipIf(bun.missing)(
  `the node survives reloads of bun --hot ${bun.missing}`,
  { timeout },
  async () => {
    const cwd = mkdtempSync(join(scratch, 'app-'));
    writeFiles(cwd, samples(['server.js']));
    const [port] = await freePorts(1);
    const app = new App([...bun.command, '--hot', 'server.js'], cwd, port!, process.env);
    try {
      expect(await app.visit()).toBe(1);
      for (const visits of [2, 3]) {
        appendFileSync(join(cwd, 'server.js'), `console.log('edit', '${visits}');\n`);
        await app.printed(`edit ${visits}`);
        expect(await app.visit()).toBe(visits);
      }
    } finally {
      await app.stop('SIGKILL');
    }
  },
);

/** Calls the routes of all frameworks. Each has its own instance of the database module. */
function routesWith(database: string, more: readonly string[]): Record<string, string> {
  const routes = ['app/visits/route.js', 'src/routes/visits/+server.js', ...more];
  const nuxt = ['server/routes/visits.post.js', 'server/plugins/database.js'];
  return {
    ...samples([...routes, ...nuxt, 'src/hooks.server.js']),
    'lib/db.js': database,
    'src/lib/server/db.js': database,
    'server/utils/db.js': database,
    'main.js': `
      import './src/hooks.server.js';
      const identity = (handler) => handler;
      Object.assign(globalThis, await import('./server/utils/db.js'), {
        defineEventHandler: identity,
        defineNitroPlugin: identity,
      });
      const results = [];
      for (const path of ${JSON.stringify(routes)})
        results.push(await (await (await import('./' + path)).POST()).json());
      results.push(await (await import('./${nuxt[0]}')).default());
      console.log(JSON.stringify(results.map(({ visits }) => visits)));
      await (await import('./lib/db.js')).closeDatabase();
      process.emit('sveltekit:shutdown');
      (await import('./${nuxt[1]}')).default({ hooks: { hook: (_, close) => close() } });`,
  };
}

test('the routes share an embedded database, and the hooks close it', { timeout }, async () => {
  expect(await run(NODE, routesWith(DATABASE_MODULES.embedded, []))).toEqual([1, 2, 3]);
});

test('the routes and the serverless function reach a remote database', { timeout }, async () => {
  const secretApi = 'a secret of sixteen characters';
  const server = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    secretApi,
    log: 'silent',
  });
  try {
    await server.client.execute('CREATE TABLE visits (id INTEGER PRIMARY KEY)');
    const files = routesWith(DATABASE_MODULES.remote, ['app/edge/route.js', 'api/visits.js']);
    const variables = { QUORLITE_URL: server.url, QUORLITE_TOKEN: secretApi };
    expect(await run(NODE, files, variables)).toEqual([1, 2, 3, 4, 5]);
  } finally {
    await server.shutdown();
  }
});
