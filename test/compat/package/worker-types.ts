/** Type-checks a Worker set up as Cloudflare's templates do, with types from `wrangler types`. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'vitest';
import { ROOT } from '../../support/source.ts';
import type { Run } from './single-file.ts';

const WRANGLER = join(ROOT, 'test', 'runtimes', 'node_modules', '.bin', 'wrangler');

const PROGRAM = `import { connect, createWorker, deleteDatabase, issueToken } from 'quorlite/worker';

export { QuorliteNode } from 'quorlite/worker';

const nodes = createWorker();

export default {
  async fetch(request, env, ctx): Promise<Response> {
    const { pathname } = new URL(request.url);
    if (pathname.startsWith('/v1/')) return nodes.fetch(request, env, ctx);
    if (request.method === 'DELETE') await deleteDatabase(env.QUORLITE, pathname);
    const token = () => issueToken(env.QUORLITE, pathname, { secret: 's', rights: ['edit'] });
    const db = connect(env.QUORLITE, { name: pathname, token });
    const other = connect(env.QUORLITE.getByName(pathname));
    ctx.waitUntil(Promise.all([db.close(), other.close()]));
    return Response.json(await db.query<{ n: number }>('SELECT 1 AS n'));
  },
} satisfies ExportedHandler<Env>;
`;

/** The templates' `tsconfig.json` options, except that declaration files are checked too. */
const OPTIONS = {
  target: 'es2024',
  lib: ['es2024'],
  module: 'es2022',
  moduleResolution: 'Bundler',
  resolveJsonModule: true,
  noEmit: true,
  isolatedModules: true,
  forceConsistentCasingInFileNames: true,
  strict: true,
  skipLibCheck: false,
  types: ['./worker-configuration.d.ts'],
};

/** Tests with the package that is installed in `user()`. */
export function testWorkerTypes(user: () => string, run: Run): void {
  test.skipIf(!existsSync(WRANGLER))(
    'a Worker type-checks with the types from wrangler',
    async () => {
      const folder = join(user(), 'worker');
      mkdirSync(folder);
      const template = join(user(), 'node_modules', 'quorlite', 'worker', 'wrangler.jsonc');
      const configuration = readFileSync(template, 'utf8').replace('"index.js"', '"index.ts"');
      writeFileSync(join(folder, 'wrangler.jsonc'), configuration);
      writeFileSync(join(folder, 'index.ts'), PROGRAM);
      writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: OPTIONS }));
      await run('env', ['WRANGLER_SEND_METRICS=false', WRANGLER, 'types'], folder);
      await run(join(ROOT, 'node_modules', '.bin', 'tsc'), ['-p', '.'], folder);
    },
    120_000,
  );
}
