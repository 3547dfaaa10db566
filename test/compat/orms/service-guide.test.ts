/** Runs the service of the guide for embedded nodes as three processes, with free ports. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { symlinkSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { samples } from '../../support/doc-samples.ts';
import { together, useProject } from '../../support/orm-cluster.ts';
import { eventually, freePorts, SHORT_LIVED } from '../../support/process-cluster.ts';
import { ROOT } from '../../support/source.ts';

const GUIDE = 'docs/guides/embedded-cluster.md';
const IDS = [1, 2, 3];
const project = useProject(0);

/** Returns the URL of each instance's orders. */
async function writeService(): Promise<string[]> {
  const nodePorts = await freePorts(6);
  const appPorts = nodePorts.splice(3);
  for (const [path, code] of Object.entries(samples(['schema.ts', 'service.ts'], GUIDE))) {
    const addressed = code
      .replace(/:400(\d)/g, (_, id) => `:${nodePorts[id - 1]}`)
      .replace('3000 + id', `[${appPorts}][id - 1]`);
    project.write(path, addressed);
  }
  for (const name of ['hono', '@hono']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(project.folder, 'node_modules', name));
  }
  await project.tool('drizzle-kit', 'generate', '--dialect', 'sqlite', '--schema', 'schema.ts');
  return appPorts.map((port) => `http://127.0.0.1:${port}/orders`);
}

function start(id: number): ChildProcess {
  const child = spawn(process.execPath, [...SHORT_LIVED, 'service.ts'], {
    cwd: project.folder,
    env: { ...process.env, NODE_ID: String(id) },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

async function json(url: string, method = 'GET'): Promise<unknown> {
  return (await fetch(url, { method })).json();
}

function serving(url: string): Promise<unknown> {
  return eventually(() => json(url).catch(() => null));
}

/** Keeps one connection busy. `fetch` would open another one, which a closing server refuses. */
async function orderUntilRefused(url: string): Promise<void> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  try {
    for (;;) {
      const sent = request(`${url}/ada`, { method: 'POST', agent }).end();
      const [response] = await once(sent, 'response');
      await once(response.resume(), 'end');
    }
  } catch {
    agent.destroy();
  }
}

test('three instances take and ship orders, also while one is down', async () => {
  const urls = await writeService();
  const instances = IDS.map(start);
  await Promise.all(urls.map(serving));
  const [first, second, third] = urls as [string, string, string];

  expect(await json(`${first}/ada`, 'POST')).toEqual({ id: 1, customer: 'ada', status: 'new' });
  await expect.poll(() => json(second)).toEqual([{ id: 1, customer: 'ada', status: 'shipped' }]);

  await together(6, (i) => json(`${urls[i % 3]}/ada`, 'POST'));
  const shipped = { id: expect.any(Number), customer: 'ada', status: 'shipped' };
  await expect.poll(() => json(third)).toEqual(Array(7).fill(shipped));

  // Keep-alive connections that stay busy do not prevent the stop.
  const exited = once(instances[0]!, 'exit');
  const load = together(2, () => orderUntilRefused(first));
  await json(`${first}/ada`, 'POST');
  instances[0]!.kill('SIGTERM');
  expect(await exited).toEqual([0, null]);
  await load;
  await together(2, (i) => json(`${urls[1 + i]}/eve`, 'POST'));
  start(1);
  await serving(first);
  await expect
    .poll(() => json(first))
    .not.toContainEqual(expect.objectContaining({ status: 'new' }));
  expect(await json(first)).toContainEqual({ ...shipped, customer: 'eve' });
});
