/** Tests reloading a running node's configuration by signal, by command and in code. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { RELOADABLE } from '../../../src/config/reload.ts';
import { startNode } from '../../../src/exports/index.ts';
import { runHere } from '../../support/cli.ts';
import { quorliteOn, serverRuntime } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';
import { clusterOf, metric, post, SECRET } from './kit.ts';

test.for(['node', 'deno', 'bun'] as const)(
  'a process on %s reloads its configuration',
  async (name, { skip }) => {
    const runtime = serverRuntime(name);
    skip(runtime.missing !== '', runtime.missing);
    const cluster = await clusterOf(1, [], [quorliteOn(runtime)]);
    const node = cluster.nodes[0]!;
    const file = join(cluster.directory, 'quorlite.toml');
    const configure = (text: string, secret = SECRET): void =>
      writeFileSync(file, `secretApi = "${secret}"\n${text}`);
    const reload = (token = SECRET) => runHere(['config', 'reload', node.url, '--token', token]);
    const fromPage = () =>
      post(`${node.url}/v1/query`, { sql: 'SELECT 1' }, { origin: 'http://localhost:3000' });
    configure('log = "warn"');
    await node.start({ args: ['--config', file, '--audit', 'writes'] });
    expect((await reload()).stdout).toBe(`${node.url}: applied no changes\n`);
    expect((await reload('not-the-secret-at-all')).stderr).toContain('UNAUTHENTICATED');
    expect(await fromPage()).toBe(403);

    configure('logFormat = "pretty"\nlogStatements = true\norigins = ["http://localhost:3000"]');
    node.signal('SIGHUP');
    await node.says(
      /info +configuration reloaded node=1 applied="origins,log,logFormat,logStatements"/,
    );
    expect(await fromPage()).toBe(200);
    await node.says(/statement .*sql="SELECT 1"/);

    configure('origins = []\nslowQuery = 5');
    expect(await reload()).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(/was not reloaded.*quorlite.toml:3/),
    });
    writeFileSync(file, '');
    node.signal('SIGHUP');
    await node.says(/not reloaded.*contains no configuration keys/);
    expect(await fromPage()).toBe(200);
    expect(await metric(node.url, 'config_reload_ok')).toBe(0);

    configure('sync = "os"\nlog = "error"\nsecretRaft = "another-secret-than-before"');
    expect((await reload()).stdout).toContain('restart required for: sync, secretRaft');
    expect(await fromPage()).toBe(403);
    expect(await metric(node.url, 'config_restart_keys')).toBe(2);
    expect(await metric(node.url, 'disk_free_bytes')).toBeGreaterThan(0);
    expect(await metric(node.url, 'process_cpu_seconds_total')).toBeGreaterThan(0);
    await post(`${node.url}/v1/execute`, { sql: 'CREATE TABLE audited (a)' });
    await node.says(/"level":"error","event":"audit"/);
    expect(node.output).not.toContain('another-secret');
  },
);

test('reload() changes limits and resets omitted ones to their defaults', async () => {
  const config = { storage: 'memory', log: 'silent' } as const;
  const node = await startNode(config);
  onTestFinished(() => node.shutdown());
  const twoRows = () => node.client.query('VALUES (1), (2)');
  await twoRows();
  expect(await node.reload({ ...config, limits: { maxReadRows: 1, readerThreads: 7 } })).toEqual({
    applied: ['limits.maxReadRows'],
    needRestart: ['limits.readerThreads'],
  });
  await expect(node.reload({ ...config, origins: ['*'] })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
  });
  await expect(twoRows()).rejects.toMatchObject({ code: 'RESULT_TOO_LARGE' });
  await node.reload(config);
  expect(await twoRows()).toHaveLength(2);
});

test('the guide lists every reloadable key', () => {
  const guide = readFileSync(join(ROOT, 'docs/guides/reload.md'), 'utf8');
  expect(RELOADABLE.filter((key) => !guide.includes(`\`${key.replace('limits.', '')}\``))).toEqual(
    [],
  );
});
