/** What runs on the Deno version of Deno Deploy. `package/examples.long.test.ts` tests the read replica. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { ensureBuilt } from '../../support/build.ts';
import { startBuiltCluster } from '../../support/built-cluster.ts';
import { DEPLOY_DENO, NO_DEPLOY_DENO } from '../../support/deploy-deno.ts';
import { ROOT } from '../../support/source.ts';

/** Runs the body of an async function in a new project, and returns its result or its error. */
async function run(body: string): Promise<unknown> {
  const cwd = mkdtempSync(join(tmpdir(), 'quorlite-deploy-'));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  mkdirSync(join(cwd, 'node_modules'));
  symlinkSync(ROOT, join(cwd, 'node_modules', 'quorlite'));
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }');
  writeFileSync(
    join(cwd, 'main.js'),
    `async function main() { ${body} }
    console.log(JSON.stringify(await main().catch(({ code, message }) => ({ code, message }))));
    Deno.exit(0);`,
  );
  const env = { ...process.env, DENO_NO_UPDATE_CHECK: '1', DENO_DIR: join(cwd, 'cache') };
  const { stdout } = await promisify(execFile)(DEPLOY_DENO, ['run', '-A', 'main.js'], { cwd, env });
  return JSON.parse(stdout);
}

describe.skipIf(NO_DEPLOY_DENO)(`Deno 2.5.0 ${NO_DEPLOY_DENO}`, { timeout: 120_000 }, () => {
  beforeAll(() => ensureBuilt());

  test('both clients write, and a replica in memory follows with a token', async () => {
    const secretApi = 'a secret of sixteen characters';
    const { urls, dispose } = await startBuiltCluster([{ secretApi, storage: 'memory' }]);
    onTestFinished(dispose);
    const found = await run(`
      const { startNode } = await import('quorlite');
      const { connect } = await import('quorlite/client');
      const { connectSql } = await import('quorlite/client/sql');
      const [url, options] = ${JSON.stringify([urls[0], { token: secretApi }])};
      const db = connect(url, options);
      await db.execute('CREATE TABLE t AS SELECT 1 AS n');
      await connectSql(url, options).execute('INSERT INTO t VALUES (2)');
      const { token } = await db.tokens.create('replica', { rights: ['observe', 'edit'] });
      await db.close();
      const replica = await startNode({ observe: [url], token, storage: 'memory', log: 'silent' });
      await replica.client.execute('INSERT INTO t VALUES (3)');
      const rows = await replica.client.queryColumn('SELECT n FROM t', [], { consistency: 'session' });
      await replica.shutdown();
      return [Deno.version.deno, rows];`);
    expect(found).toEqual(['2.5.0', [1, 2, 3]]);
  });

  test.each([{}, { encryptionKey: 'ab'.repeat(32) }])(
    'a data directory is not supported: %j',
    async (options) => {
      const found = await run(`
      const { startNode } = await import('quorlite');
      await startNode({ dataDir: 'data', log: 'silent', ...${JSON.stringify(options)} });`);
      expect(found).toEqual({ code: 'NOT_SUPPORTED', message: expect.stringContaining('Deno') });
    },
  );

  test('the cipher is not supported', async () => {
    const found = await run(`
      const { nodeCipher } = await import(${JSON.stringify(join(ROOT, 'src/runtime/servers/cipher.ts'))});
      return nodeCipher(new Uint8Array(32)).prepare(new Uint8Array(12));`);
    expect(found).toEqual({ code: 'NOT_SUPPORTED', message: expect.stringContaining('cipher') });
  });
});
