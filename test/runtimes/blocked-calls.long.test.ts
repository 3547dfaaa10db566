/** Nodes whose threads are blocked. Opening a FIFO without a writer blocks as a hung mount does. */
import { execFileSync, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'vitest';
import { lineOf } from '../support/cli.ts';
import { freePorts, type NodeProcess, ProcessCluster } from '../support/process-cluster.ts';
import { SERVER_RUNTIMES } from '../support/runtimes.ts';
import { works } from '../support/small-disk.ts';

const timeout = 120_000;
const AS_INIT = ['-Urp', '--kill-child'];
const isWindows = process.platform === 'win32';

async function withFifo({ onTestFinished }: TestContext): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(1);
  onTestFinished(() => cluster.dispose());
  execFileSync('mkfifo', [join(cluster.directory, 'fifo')]);
  return cluster;
}

async function serve(
  context: TestContext,
  limits: string,
  runtime: readonly string[] = [process.execPath],
  env: object = {},
): Promise<NodeProcess> {
  const { nodes, directory } = await withFifo(context);
  await nodes[0]!.start({
    command: [...runtime, join(import.meta.dirname, 'hung-server-program.mjs')],
    args: ['--limits', limits],
    env: { DISK: directory, ...env },
  });
  return nodes[0]!;
}

async function block(node: NodeProcess): Promise<void> {
  writeFileSync(join(node.dataDir, '..', 'hung'), '');
  const headers = { 'content-type': 'application/json' };
  const body = JSON.stringify({ sql: 'CREATE TABLE t (a)' });
  fetch(`${node.url}/v1/execute`, { method: 'POST', headers, body }).catch(() => {});
  await node.says(/^blocked/m);
}

// Concurrent, because most of them only wait for a deadline.
describe.skipIf(isWindows).concurrent('blocked calls', { timeout }, () => {
  test('SIGTERM ends a server with a call on a hung mount', async (context) => {
    const node = await serve(context, 'shutdownMs=1', undefined, { HUNG_MOUNT: '1' });
    context.expect(await node.stop()).toBe('SIGKILL');
    context.expect(node.output).toContain('shutdown timed out');
  });

  test('SIGTERM ends a server whose shutdown blocks', async (context) => {
    const node = await serve(context, 'shutdownMs=1,diskStallMs=600000', undefined, {
      HANG_AT_SIGNAL: '1',
    });
    context.expect(await node.stop()).toBe('SIGKILL');
    context.expect(node.output).toContain('quorlite: shutdown timed out');
  });

  test.skipIf(!works('unshare', [...AS_INIT, 'true']))(
    'SIGTERM ends a blocked server that is process 1',
    async (context) => {
      const runtime = ['unshare', ...AS_INIT, process.execPath];
      const node = await serve(context, 'shutdownMs=1,diskStallMs=600000', runtime);
      await block(node);
      const init = readFileSync(`/proc/${node.pid}/task/${node.pid}/children`, 'utf8');
      process.kill(Number.parseInt(init, 10), 'SIGTERM');
      context.expect(await node.ended).toBe(137);
    },
  );

  for (const { name, missing, command } of SERVER_RUNTIMES) {
    test.skipIf(missing)(`${name}: a blocked server ends at diskStallMs`, async (context) => {
      const node = await serve(context, 'diskStallMs=5000', command);
      await block(node);
      context.expect(await node.stop()).toBe('SIGKILL');
      context.expect(node.output).toContain('limits.diskStallMs');
    });

    test.skipIf(missing)(`${name}: nodes work while the pool is blocked`, async (context) => {
      const { directory } = await withFifo(context);
      const program = join(import.meta.dirname, 'full-pool-program.mjs');
      const ports = (await freePorts(2)).map(String);
      const child = spawn(command[0]!, [...command.slice(1), program, ...ports], {
        cwd: directory,
      });
      context.onTestFinished(() => void child.kill('SIGKILL'));
      await lineOf(child, /^done/);
    });
  }
});
