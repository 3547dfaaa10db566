/** Runs the samples of the frameworks guide in the real frameworks, with the packed package. */
import { execFile } from 'node:child_process';
import { appendFileSync, cpSync, existsSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { ensureBuilt } from '../../support/build.ts';
import {
  DATABASE_MODULES,
  samples,
  UNBUNDLED_IMPORT,
  writeFiles,
} from '../../support/doc-samples.ts';
import { App } from '../../support/framework-app.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';

const exec = promisify(execFile);
const timeout = 900_000;
const TOKEN = 'a secret of sixteen characters';
const MODULES = join(import.meta.dirname, 'node_modules');
const missing = existsSync(MODULES) ? '' : '(needs npm ci in test/campaigns/frameworks)';

const env: NodeJS.ProcessEnv = {
  HOME: process.env['HOME'],
  PATH: process.env['PATH'],
  NEXT_TELEMETRY_DISABLED: '1',
  NUXT_TELEMETRY_DISABLED: '1',
  DO_NOT_TRACK: '1',
};

interface Framework {
  readonly name: string;
  /** The path of the database module. */
  readonly module: string;
  readonly files: Readonly<Record<string, string>>;
  readonly dev: string;
  readonly build: string;
  readonly start: string;
  /** The exit code after SIGTERM. */
  readonly exitCode: number;
  /** A build directory that must work without the project. */
  readonly portable?: string;
}

const SERVERLESS = samples(['api/visits.js'])['api/visits.js'];

/** The page `/titles` of each framework renders these rows on the server, through its binding. */
const ROWS = "[{ id: '1', title: 'Water the fern' }]";
const OPEN = '() => connect(location.origin)';

const FRAMEWORKS: readonly Framework[] = [
  {
    name: 'next',
    module: 'lib/db.js',
    files: {
      ...samples(['next.config.mjs', 'app/visits/route.js', 'app/page.js', 'app/edge/route.js']),
      'app/layout.js': 'export default ({ children }) => <html><body>{children}</body></html>;',
      'app/function/route.js': `${SERVERLESS}`,
      'app/edge-function/route.js': `${SERVERLESS}export const runtime = 'edge';`,
    },
    dev: 'next dev --hostname $HOST',
    build: 'next build',
    start: 'next start --hostname $HOST',
    exitCode: 143,
  },
  {
    name: 'sveltekit',
    module: 'src/lib/server/db.js',
    files: {
      ...samples(['src/routes/visits/+server.js', 'src/hooks.server.js']),
      'src/app.html': '<html><head>%sveltekit.head%</head><body>%sveltekit.body%</body></html>',
      'vite.config.js': `
        import adapter from '@sveltejs/adapter-node';
        import { sveltekit } from '@sveltejs/kit/vite';
        export default { plugins: [sveltekit({ adapter: adapter() })] };`,
    },
    dev: 'vite dev --host $HOST --port $PORT',
    build: 'vite build',
    start: 'node build',
    exitCode: 0,
  },
  {
    name: 'nuxt',
    module: 'server/utils/db.js',
    files: {
      ...samples(['server/routes/visits.post.js', 'server/plugins/database.js']),
      'app/plugins/quorlite.js': `import { connect } from 'quorlite/client';
        import { quorlitePlugin } from 'quorlite/vue';
        export default defineNuxtPlugin(({ vueApp }) => void vueApp.use(quorlitePlugin, ${OPEN}));`,
      'app/app.vue': `<script setup>
        import { useLiveQuery } from 'quorlite/vue';
        const { rows } = useLiveQuery('SELECT 1', { initialRows: ${ROWS} });
        </script><template><p>{{ rows[0].title }}</p></template>`,
      'nuxt.config.js': `export default { compatibilityDate: '2026-01-01', devtools: { enabled: false }, telemetry: false };`,
    },
    dev: 'nuxt dev --host $HOST --port $PORT',
    build: 'nuxt build',
    start: 'node .output/server/index.mjs',
    exitCode: 0,
    portable: '.output',
  },
];

describe.skipIf(missing)(`frameworks ${missing}`, () => {
  let scratch = '';
  let project = '';
  let server: RunningNode;
  const apps: App[] = [];

  beforeAll(async () => {
    ensureBuilt();
    scratch = mkdtempSync(join(tmpdir(), 'quorlite-frameworks-'));
    project = join(scratch, 'project');
    for (const file of ['package.json', 'package-lock.json'])
      cpSync(join(import.meta.dirname, file), join(project, file));
    // Turbopack does not follow symbolic links that leave the project.
    await exec('sh', ['-c', 'cp -al "$0" "$1" || cp -a "$0" "$1"', MODULES, project]);
    rmSync(join(project, 'node_modules', '.package-lock.json'));
    const pack = ['pack', '--ignore-scripts', '--silent', '--pack-destination', scratch];
    const tarball = join(
      scratch,
      (await exec('npm', pack, { cwd: ROOT })).stdout.trim().split('\n').at(-1)!,
    );
    const flags = ['--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
    await exec('npm', ['install', ...flags, tarball], { cwd: project });
    env['PATH'] += delimiter + join(project, 'node_modules', '.bin');
    server = await startNode({
      storage: 'memory',
      listen: '127.0.0.1:0',
      secretApi: TOKEN,
      log: 'silent',
    });
    await server.client.execute('CREATE TABLE visits (id INTEGER PRIMARY KEY)');
  }, timeout);
  afterEach(() => Promise.all(apps.splice(0).map((app) => app.stop('SIGKILL'))));
  afterAll(async () => {
    await server?.shutdown();
    rmSync(scratch, { recursive: true, force: true });
  }, timeout);

  async function run(command: string, cwd: string): Promise<App> {
    const [port] = await freePorts(1);
    const remote = { QUORLITE_URL: server.url, QUORLITE_TOKEN: TOKEN };
    apps.push(new App(['sh', '-c', `exec ${command}`], cwd, port!, { ...env, ...remote }));
    return apps.at(-1)!;
  }

  async function checkNext(app: App, visits: number): Promise<void> {
    expect(await app.text('GET', '/')).toContain(`${visits} visits`);
    const before = await server.client.queryValue<number>('SELECT count(*) FROM visits');
    const routes = ['/edge', '/function', '/edge-function'];
    for (const [at, path] of routes.entries()) expect(await app.visit(path)).toBe(before + at + 1);
  }

  async function checkBinding(app: App): Promise<void> {
    expect(await app.text('GET', '/titles')).toContain('<p>Water the fern</p>');
  }

  test('next renders the React binding beside an embedded database', { timeout }, async () => {
    const folder = join(project, 'next-binding');
    const next = FRAMEWORKS[0]!;
    writeFiles(folder, {
      ...samples(['app/visits/route.js']),
      'app/layout.js': next.files['app/layout.js']!,
      'app/titles/page.js': `'use client';
        import { connect } from 'quorlite/client';
        import { QuorliteProvider, useLiveQuery } from 'quorlite/react';
        const Titles = () => <p>{useLiveQuery('SELECT 1', { initialRows: ${ROWS} }).rows[0].title}</p>;
        export default () => <QuorliteProvider source={${OPEN}}><Titles /></QuorliteProvider>;`,
      [next.module]: DATABASE_MODULES.embedded.replace(/.*/, UNBUNDLED_IMPORT),
      'package.json': JSON.stringify({ type: 'module', dependencies: { quorlite: '*' } }),
    });
    await exec('sh', ['-c', next.build], { cwd: folder, env });
    const app = await run(next.start, folder);
    expect(await app.visit()).toBe(1);
    await checkBinding(app);
  });

  test('sveltekit renders the Svelte binding beside an embedded database', {
    timeout,
  }, async () => {
    const folder = join(project, 'sveltekit-binding');
    const sveltekit = FRAMEWORKS[1]!;
    writeFiles(folder, {
      ...sveltekit.files,
      ...samples(['vite.config.js']),
      'src/routes/titles/+page.svelte': `<script>
        import { connect } from 'quorlite/client';
        import { liveQuery, setQuorlite } from 'quorlite/svelte';
        setQuorlite(${OPEN});
        const titles = liveQuery('SELECT 1', { initialRows: ${ROWS} });
        </script><p>{titles.rows[0].title}</p>`,
      [sveltekit.module]: DATABASE_MODULES.embedded,
      'package.json': JSON.stringify({ type: 'module', dependencies: { quorlite: '*' } }),
    });
    await exec('sh', ['-c', sveltekit.build], { cwd: folder, env });
    const app = await run(sveltekit.start, folder);
    expect(await app.visit()).toBe(1);
    await checkBinding(app);
  });

  describe.each(FRAMEWORKS)('$name', (framework) => {
    describe.each(['embedded', 'remote'] as const)('%s', (kind) => {
      async function create(mode: string): Promise<string> {
        const folder = join(project, `${framework.name}-${kind}-${mode}`);
        writeFiles(folder, {
          ...framework.files,
          [framework.module]: DATABASE_MODULES[kind],
          'package.json': JSON.stringify({ type: 'module', dependencies: { quorlite: '*' } }),
        });
        await server.client.execute('DELETE FROM visits');
        return folder;
      }

      test('in development, the database survives hot reloads', { timeout }, async () => {
        const folder = await create('dev');
        const app = await run(framework.dev, folder);
        let visits = 0;
        const visit = async () => expect(await app.visit()).toBe(++visits);
        await visit();
        for (const edit of ['first edit', 'second edit']) {
          appendFileSync(join(folder, framework.module), `console.log('${edit}'.toUpperCase());\n`);
          await app.printed(edit.toUpperCase(), visit);
          await visit();
        }
        if (framework.name === 'next') await checkNext(app, visits);
        if (framework.name === 'nuxt') await checkBinding(app);
      });

      test('the build needs no database, and the server stops on SIGTERM', {
        timeout,
      }, async () => {
        let folder = await create('production');
        const built = await exec('sh', ['-c', framework.build], { cwd: folder, env });
        // Bundlers name the file in their warnings.
        expect(built.stdout + built.stderr).not.toContain('node_modules/quorlite');
        expect(existsSync(join(folder, 'data'))).toBe(false);
        if (framework.portable !== undefined) {
          const moved = mkdtempSync(join(scratch, 'moved-'));
          renameSync(join(folder, framework.portable), join(moved, framework.portable));
          folder = moved;
        }
        const first = await run(framework.start, folder);
        expect(await first.visit()).toBe(1);
        expect(await first.stop('SIGTERM'), first.output).toBe(framework.exitCode);
        const second = await run(framework.start, folder);
        expect(await second.visit()).toBe(2);
        if (framework.name === 'next') await checkNext(second, 2);
        if (framework.name === 'nuxt') await checkBinding(second);
      });
    });
  });
});
