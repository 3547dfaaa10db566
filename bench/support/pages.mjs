/** The files of the browser benchmarks. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, relative } from 'node:path';
import { serve } from '@hono/node-server';
import { serveStatic } from '@hono/node-server/serve-static';
import { Hono } from 'hono';

const ROOT = join(import.meta.dirname, '../..');
const SERVED = ['/dist/browser/*', '/bench/*', '/node_modules/@sqlite.org/*'];

export function installPglite() {
  const cwd = join(ROOT, 'bench/pglite');
  if (existsSync(join(cwd, 'node_modules'))) return;
  const install = ['install', '--ignore-scripts', '--no-package-lock'];
  execFileSync('npm', install, { cwd, stdio: ['ignore', 2, 2] });
}

/** Serves an empty web page and the scripts on loopback. An isolated page has a precise clock and shared memory. */
export function serveRepository({ isIsolated }) {
  const app = new Hono();
  app.use(async (context, next) => {
    await next();
    context.header('cache-control', 'max-age=3600');
    if (!isIsolated) return;
    context.header('cross-origin-opener-policy', 'same-origin');
    context.header('cross-origin-embedder-policy', 'require-corp');
  });
  app.get('/', (context) => context.html('<!doctype html><title>Benchmark</title>'));
  const root = relative(process.cwd(), ROOT) || '.';
  for (const path of SERVED) app.use(path, serveStatic({ root }));
  return new Promise((resolve) => {
    const server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }, ({ port }) =>
      resolve({ server, origin: `http://127.0.0.1:${port}` }),
    );
  });
}
