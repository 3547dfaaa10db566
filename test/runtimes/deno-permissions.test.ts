/** Deno with no more permissions than its guide asks for. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterEach, describe, expect, test } from 'vitest';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { freePorts, MAIN, ProcessCluster } from '../support/process-cluster.ts';
import { serverRuntime } from '../support/runtimes.ts';
import { ROOT } from '../support/source.ts';

const runtime = serverRuntime('deno');
/** Up to `run`, without its flags. */
const deno = runtime.command.slice(0, -1);
const blocks = fencedBlocks('docs/guides/deno.md');
const lines = blocks
  .flatMap(({ code }) => code.split('\n'))
  .filter((line) => line.startsWith('deno run -R'))
  .map((line) => line.replaceAll("'", '').split(' ').slice(2));

let folder = '';
let cluster: ProcessCluster | null = null;

afterEach(async () => {
  await cluster?.dispose();
  cluster = null;
  if (folder !== '') rmSync(folder, { recursive: true });
  folder = '';
});

describe.skipIf(runtime.missing !== '')(`Deno ${runtime.missing}`, () => {
  test("the guide's program runs with its flags", async () => {
    const [flags] = lines;
    folder = mkdtempSync(join(tmpdir(), 'quorlite-deno-'));
    mkdirSync(join(folder, 'node_modules'));
    symlinkSync(ROOT, join(folder, 'node_modules', 'quorlite'));
    writeFileSync(
      join(folder, 'package.json'),
      '{"type": "module", "dependencies": {"quorlite": "*"}}',
    );
    writeFileSync(
      join(folder, 'app.ts'),
      blocks.find(({ code }) => code.includes('startNode'))!.code,
    );
    const [command, ...before] = [...deno, '--no-prompt', '--node-modules-dir=manual', ...flags!];
    for (const visits of [1, 2]) {
      const { stdout } = await promisify(execFile)(command!, before, {
        cwd: folder,
        env: { ...process.env, NO_COLOR: '1' },
      });
      expect(stdout).toBe(`{ visits: ${visits} }\n`);
    }
  }, 60_000);

  test("a driver names the file that it may not write, and imports it with the guide's flags", async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-deno-'));
    const original = new DatabaseSync(join(folder, 'app.db'));
    original.exec('CREATE TABLE t (a); INSERT INTO t VALUES (1)');
    original.close();
    writeFileSync(
      join(folder, 'main.ts'),
      `import { DatabaseSync } from 'node:sqlite';
      console.log(new DatabaseSync('app.db').prepare('INSERT INTO t VALUES (2)').run().lastInsertRowid);`,
    );
    const preload = ['--no-prompt', '--preload', join(ROOT, 'dist/node/register.js')];
    const env = { ...process.env, NO_COLOR: '1', QUORLITE_REPLICATED_FILES: 'app.db' };
    function run(flags: string[]) {
      const [command, ...args] = [...deno, ...preload, ...flags];
      return promisify(execFile)(command!, args, { cwd: folder, env });
    }
    await expect(run(['-E', '-R', '-N', '-W=.quorlite', 'main.ts'])).rejects.toThrow(
      /Deno does not allow write access to .*: run it with -W=\S+app\.db,\S+app\.db-quorlite/,
    );
    const guide = fencedBlocks('docs/guides/drop-in/projects.md');
    const { code } = guide.find((block) => block.code.includes('-W=.,/tmp'))!;
    const flags = code.trim().replace('/tmp', tmpdir()).split(' ').slice(2);
    expect((await run(flags)).stdout).toBe('2\n');
  }, 120_000);

  test('a node leaves DENO_SERVE_ADDRESS to the application, or names the flag that it lacks', async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-deno-'));
    const [own, application] = await freePorts(2);
    writeFileSync(
      join(folder, 'app.js'),
      `import { connect, startNode } from '${pathToFileURL(join(ROOT, 'dist/node/deno.js'))}';
      const node = await startNode({ listen: '127.0.0.1:${own}', log: 'error' });
      const server = Deno.serve({ onListen() {} }, () => new Response('application'));
      const db = connect('http://127.0.0.1:${own}');
      const page = await fetch('http://127.0.0.1:${application}');
      console.log(await page.text(), await db.queryValue("SELECT 'node'"));
      await Promise.all([db.close(), server.shutdown()]);
      await node.shutdown();`,
    );
    const env = { ...process.env, DENO_SERVE_ADDRESS: `tcp:127.0.0.1:${application}` };
    function run(...flags: string[]) {
      const [command, ...args] = [...deno, '--no-prompt', ...flags, 'app.js'];
      return promisify(execFile)(command!, args, { cwd: folder, env });
    }
    await expect(run('-R', '-W', '-N', '-E=QUORLITE_*')).rejects.toThrow('-E=DENO_SERVE_ADDRESS');
    const { stdout } = await run('-R', '-W', '-N', '-E=QUORLITE_*,DENO_SERVE_ADDRESS');
    expect(stdout).toBe('application node\n');
  }, 120_000);

  test('a node in memory names the flag that it lacks, and runs with it', async () => {
    folder = mkdtempSync(join(tmpdir(), 'quorlite-deno-'));
    writeFileSync(
      join(folder, 'app.js'),
      `import { startNode } from '${pathToFileURL(join(ROOT, 'dist/node/deno.js'))}';
      await startNode({ storage: 'memory', log: 'warn' }).then(
        (node) => node.shutdown().then(() => console.log('ran')),
        (error) => console.log(error.code, error.message),
      );`,
    );
    async function run(...flags: string[]): Promise<string> {
      const [command, ...args] = [...deno, '--no-prompt', ...flags, 'app.js'];
      return (await promisify(execFile)(command!, args, { cwd: folder })).stdout;
    }
    const refusal = await run();
    expect(refusal).toMatch(/^CONFIG_INVALID Deno does not allow read access/);
    expect(await run(/-R=.*/.exec(refusal)![0])).toBe('ran\n');
  }, 60_000);

  test('a server locks its folder against every runtime, and they against it', async () => {
    const [, flags] = lines;
    const allowed = flags!
      .slice(0, flags!.indexOf('node_modules/quorlite/dist/node/quorlite.js'))
      .map((flag) => flag.replace(/^-W=.*/, '-W').replace(/^(-N=.*):\d+$/, '$1'));
    const restricted = [...deno, '--no-prompt', ...allowed, MAIN];
    const node = [process.execPath, MAIN];
    for (const [holds, comes] of [
      [restricted, node],
      [node, restricted],
      [restricted, restricted],
    ]) {
      cluster = await ProcessCluster.create(1, [], [holds!]);
      await cluster.start();
      const { dataDir } = cluster.nodes[0]!;
      const args = ['serve', '--listen', '127.0.0.1:0', '--data-dir', dataDir];
      const refused = promisify(execFile)(comes![0]!, [...comes!.slice(1), ...args]);
      await expect(refused).rejects.toMatchObject({
        code: 2,
        stderr: expect.stringMatching(/is in use by another node \(process \d+\)/),
      });
      await cluster.dispose();
      cluster = null;
    }
  }, 120_000);
});
