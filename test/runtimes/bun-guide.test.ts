/** The samples of the Bun guide for `bun --hot` and for a cluster, on real Bun. */
import { appendFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { ensureBuilt } from '../support/build.ts';
import { samples, writeFiles } from '../support/doc-samples.ts';
import { App } from '../support/framework-app.ts';
import { freePorts } from '../support/process-cluster.ts';
import { emptyProject } from '../support/program-kit.ts';
import { serverRuntime } from '../support/runtimes.ts';

const bun = serverRuntime('bun');
const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

function sample(file: string): string {
  return samples([file], 'docs/guides/bun.md')[file]!;
}

function project(files: Record<string, string>): string {
  ensureBuilt();
  const folder = emptyProject();
  undo.push(() => rmSync(folder, { recursive: true, maxRetries: 5 }));
  writeFiles(folder, files);
  return folder;
}

function start(folder: string, args: readonly string[], port = 0, variables = {}): App {
  const app = new App([...bun.command, ...args], folder, port, { ...process.env, ...variables });
  undo.push(() => app.stop('SIGKILL'));
  return app;
}

/** Overwrites in place without truncating, so that Bun never loads an empty file. */
function edit(file: string, from: string, to: string): void {
  writeFileSync(file, readFileSync(file, 'utf8').replaceAll(from, to), { flag: 'r+' });
}

describe.skipIf(bun.missing)(`Bun ${bun.missing}`, { timeout: 120_000 }, () => {
  test('after a reload, only the new listener and the new job run', async () => {
    const code = sample('jobs.ts')
      .replace("'order'", "'order-1'")
      .replace("'tick'", "'tick-1'")
      .replace('1000', '20');
    const folder = project({ 'jobs.ts': code });
    const app = start(folder, ['--hot', 'jobs.ts']);
    await app.printed('order-1 tick-1');
    for (const version of [2, 3]) {
      edit(join(folder, 'jobs.ts'), `-${version - 1}'`, `-${version}'`);
      await app.printed(`order-${version} tick-${version}`);
    }
    app.output = '';
    await expect.poll(() => app.output.split('\n').length).toBeGreaterThan(6);
    expect(new Set(app.output.trim().split('\n'))).toEqual(new Set(['order-3 tick-3']));
  });

  test('modules and copies of the package share a node until the reload', async () => {
    const module = (name: string): string => `
      import { startNode } from 'quorlite';
      export const node = await startNode({ dataDir: './data', reuse: true, log: 'silent' });
      export const lock = await node.client.lock('${name}', { waitMs: 0 });`;
    const folder = project({
      'a.js': module('a'),
      'b.js': module('b'),
      'main.js': `
        const a = await import('./a.js');
        for (const path of Object.keys(require.cache)) if (path.includes('dist')) delete require.cache[path];
        const b = await import('./b.js');
        (globalThis.locks ??= []).push(a.lock, b.lock);
        console.log(locks.map(({ signal }) => (signal.aborted ? 'released' : 'held')).join());`,
    });
    const app = start(folder, ['--hot', 'main.js']);
    await app.printed('\n');
    expect(app.output).toBe('held,held\n');
    appendFileSync(join(folder, 'main.js'), '\n');
    await app.printed('released,released,held,held');
  });

  test("a remote client's old loop ends at a reload", async () => {
    const node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
    undo.push(() => node.shutdown());
    const code = sample('remote.ts')
      .replace('http://127.0.0.1:4001', node.url)
      .replace("'order'", "'order-1'");
    const folder = project({ 'remote.ts': code });
    const app = start(folder, ['--hot', 'remote.ts']);
    const publish = (value: string) => () => node.client.notify('orders', value);
    await app.printed('order-1 early', publish('early'));
    edit(join(folder, 'remote.ts'), 'order-1', 'order-2');
    await app.printed('order-2 early', publish('early'));
    await publish('late')();
    await app.printed('order-2 late');
    expect(app.output).not.toMatch(/order-1 late|error/i);
  });

  test('three copies form a cluster, which serves without one of them', async () => {
    const ports = await freePorts(6);
    const code = sample('cluster.ts').replaceAll(
      /:400(\d)/g,
      (_, id) => `:${ports[2 + Number(id)]}`,
    );
    const folder = project({ 'cluster.ts': code });
    const copy = (id: number): App =>
      start(folder, ['cluster.ts'], ports[id - 1], { NODE_ID: String(id) });
    const [first, second, third] = [copy(1), copy(2), copy(3)];
    expect([await first.visit(), await second.visit(), await third.visit()]).toEqual([1, 2, 3]);
    expect(await first.stop('SIGTERM')).toBe(0);
    expect([await second.visit(), await third.visit()]).toEqual([4, 5]);
    expect(await copy(1).visit()).toBe(6);
  });
});
