/**
 * Tests the built ORM entry points as a project imports them: on an embedded node in each runtime,
 * with restricted tokens, and in the type checker.
 */

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { ciOrCampaign } from '../../support/campaign.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { modulesIn, startMiniflare } from '../../support/miniflare.ts';
import { MINIFLARE, useProject } from '../../support/orm-cluster.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { SERVER_RUNTIMES } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';

const USE = `import { integer, sqliteTable } from 'drizzle-orm/sqlite-core';
import { Kysely } from 'kysely';
import { d1, migrate } from 'quorlite/d1';
import { drizzle } from 'quorlite/drizzle';
import { QuorliteDialect } from 'quorlite/kysely';
import { PrismaQuorlite } from 'quorlite/prisma';

const t = sqliteTable('t', { n: integer() });
export async function write(client, source) {
  await migrate(client, source);
  await drizzle(client).transaction((tx) => tx.insert(t).values({ n: 1 }));
  const kysely = new Kysely({ dialect: new QuorliteDialect(client) });
  await kysely.transaction().execute((trx) => trx.insertInto('t').values({ n: 3 }).execute());
}
export async function read(client) {
  const DB = d1(client).withSession('first-primary');
  const sum = DB.prepare('SELECT sum(n) AS n FROM t');
  const prisma = await new PrismaQuorlite(client).connect();
  return [
    await drizzle(client).transaction((tx) => tx.$count(t)),
    (await DB.batch([sum, sum]))[1].results,
    (await prisma.queryRaw({ sql: 'SELECT sum(n), avg(n) FROM t', args: [], argTypes: [] })).columnTypes,
  ];
}`;
const READ = [2, [{ n: 4 }], [1, 128]];
const TABLE = 'CREATE TABLE t (n)';

const project = useProject(0);
const run = promisify(execFile);

beforeAll(() => {
  project.write('use.js', USE);
  project.write('migrations/1.sql', TABLE);
});

for (const { name, missing, command } of ciOrCampaign(
  SERVER_RUNTIMES.slice(0, 1),
  SERVER_RUNTIMES,
)) {
  test.skipIf(missing)(
    `${name}: the adapters work embedded and with a read-only token ${missing}`,
    async () => {
      const [port] = await freePorts(1);
      const program = project.write(
        'server.js',
        `import { connect, startNode } from 'quorlite';
      import { drizzle } from 'quorlite/drizzle';
      import { read, write } from './use.js';
      const url = 'http://127.0.0.1:${port}';
      const node = await startNode({ id: 1, nodes: { 1: url }, dataDir: 'data-${port}', secretApi: 'sixteen characters', log: 'error' });
      await write(node.client, { migrationsFolder: 'migrations' });
      const { token } = await node.client.tokens.create('reader', { rights: ['read'] });
      const reader = connect(url, { token });
      const refused = await drizzle(reader).run('DELETE FROM t').catch((error) => error.cause.code);
      console.log(JSON.stringify([await read(node.client), await read(reader), refused]));
      await reader.close();
      await node.shutdown();`,
      );
      const { stdout } = await run(command[0]!, [...command.slice(1), program], {
        cwd: project.folder,
      });
      expect(JSON.parse(stdout)).toEqual([READ, READ, 'FORBIDDEN']);
    },
    60_000,
  );
}

test.skipIf(!existsSync(MINIFLARE))(
  'workerd: the adapters work on a Durable Object, without Node.js modules',
  async () => {
    const worker = project.write(
      'worker.js',
      `import { connect } from 'quorlite/worker';
    import { read, write } from './use.js';
    export { QuorliteNode } from 'quorlite/worker';
    export default { async fetch(request, env) {
      const client = connect(env.QUORLITE);
      await write(client, { migrations: [{ name: '1', sql: '${TABLE}' }] });
      return Response.json(await read(client));
    } };`,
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
    expect(await (await fetch(await workerd.ready)).text()).toBe(JSON.stringify(READ));
  },
  60_000,
);

test.skipIf(!existsSync(join(ROOT, 'dist/src/exports/drizzle.d.ts')))(
  'the programs of the guides pass the type checker',
  async () => {
    const files = ['guides/compat/drizzle', 'guides/compat/kysely', 'migrating-from-d1'].map(
      (page) =>
        project.write(
          `${page}.ts`,
          fencedBlocks(`docs/${page}.md`).find((block) => block.run)!.code,
        ),
    );
    const flags = ['--noEmit', '--strict', '--skipLibCheck', '--module', 'nodenext'];
    const checked = project.node(join(ROOT, 'node_modules', '.bin', 'tsc'), ...flags, ...files);
    expect(await checked.catch((error) => `${error}${error.stdout}`)).toBe('');
  },
  60_000,
);
