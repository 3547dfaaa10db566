/** Runs one program on the built `quorlite/sqlite3` over an embedded node in each runtime. */

import { execFile } from 'node:child_process';
import { cpSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { launchChromium, NO_CHROMIUM, serveFiles } from '../../support/chromium.ts';
import { modulesIn, startMiniflare } from '../../support/miniflare.ts';
import { MINIFLARE, useProject } from '../../support/orm-cluster.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { SERVER_RUNTIMES } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';

const USE = `import { createDriver } from 'quorlite/sqlite3';
export function use(client) {
  const db = new (createDriver(client).verbose().Database)('quorlite');
  const seen = [];
  db.once('open', () => seen.push('open'));
  db.exec('CREATE TABLE t (a UNIQUE, b); BEGIN');
  db.serialize(() => {
    const insert = db.prepare('INSERT INTO t VALUES ($a, $b)');
    insert.run({ $a: new Date(5), $b: new Uint8Array([1, 2]) }, function () {
      seen.push(this.lastID, this.changes, this.constructor.name);
    });
    insert.run((error) => seen.push(error.code, error.errno)).finalize();
    db.run('COMMIT');
    db.each('SELECT * FROM t', (_, { a, b }) => seen.push(a, [...b]));
  });
  return new Promise((done) => db.close(() => done(JSON.stringify(seen))));
}`;
const SEEN = JSON.stringify(['open', 1, 1, 'Statement', 'SQLITE_CONSTRAINT', 19, 5, [1, 2]]);

const project = useProject(0);

beforeAll(() => void project.write('use.js', USE));

for (const { name, missing, command } of SERVER_RUNTIMES) {
  test.skipIf(missing)(
    `${name} ${missing}`,
    async () => {
      const [port] = await freePorts(1);
      const program = project.write(
        'server.js',
        `import { startNode } from 'quorlite';
        import { use } from './use.js';
        const node = await startNode({ storage: 'memory', listen: '127.0.0.1:${port}', log: 'error' });
        console.log(await use(node.client));
        await node.shutdown();`,
      );
      const args = [...command.slice(1), program];
      const { stdout } = await promisify(execFile)(command[0]!, args, { cwd: project.folder });
      expect(stdout.trim()).toBe(SEEN);
    },
    60_000,
  );
}

test.skipIf(!existsSync(MINIFLARE))(
  'workerd, without Node.js modules',
  async () => {
    const worker = project.write(
      'worker.js',
      `import { connect } from 'quorlite/worker';
      import { use } from './use.js';
      export { QuorliteNode } from 'quorlite/worker';
      export default { fetch: async (_, env) => new Response(await use(connect(env.QUORLITE))) };`,
    );
    const outdir = join(project.folder, 'out');
    await build({
      entryPoints: [worker],
      outdir,
      bundle: true,
      format: 'esm',
      conditions: ['workerd'],
      external: ['cloudflare:*'],
      loader: { '.wasm': 'copy' },
    });
    const workerd = startMiniflare({
      bindings: { QUORLITE_LOG: 'warn' },
      compatibilityDate: '2026-04-01',
      ...modulesIn(outdir),
      durableObjects: { QUORLITE: { className: 'QuorliteNode', useSQLite: true } },
    });
    onTestFinished(() => workerd.dispose());
    expect(await (await fetch(await workerd.ready)).text()).toBe(SEEN);
  },
  60_000,
);

test.skipIf(NO_CHROMIUM !== null)(
  `Chromium, minified ${NO_CHROMIUM ?? ''}`,
  async () => {
    const app = project.write(
      'app.js',
      `import { startNode } from 'quorlite/browser';
      import { use } from './use.js';
      export const seen = startNode({ worker: '/quorlite/worker.js' }).then((node) => use(node.client));`,
    );
    project.write('public/index.html', '<!doctype html><title>sqlite3</title>');
    const outdir = join(project.folder, 'public');
    cpSync(join(ROOT, 'dist', 'browser'), join(outdir, 'quorlite'), { recursive: true });
    await build({ entryPoints: [app], outdir, bundle: true, minify: true, format: 'esm' });
    const files = await serveFiles(outdir);
    onTestFinished(() => files.close());
    const browser = await launchChromium();
    onTestFinished(() => browser.close());
    const page = await (await browser.newContext()).newPage();
    await page.goto(`${files.url}/index.html`);
    expect(await page.evaluate("import('/app.js').then((app) => app.seen)")).toBe(SEEN);
  },
  120_000,
);
