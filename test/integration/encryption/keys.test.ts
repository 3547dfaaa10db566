/** Wrong keys, damage, and the commands that take or make a key. */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { LOCK_FILE } from '../../../src/runtime/servers/lock.ts';
import type { Finding } from '../../../src/tools/cli/doctor/finding.ts';
import { runHere } from '../../support/cli.ts';
import { found } from '../../support/markers.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

const A = 'a1'.repeat(32);
const B = 'b2'.repeat(32);
const PLAIN = { publicKey: 'none' };

/** Every entry of a directory, except the lock file, which has the id of the last process. */
function contentOf(folder: string): Map<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort();
  const read = (path: string): string =>
    statSync(path).isFile() ? readFileSync(path, 'base64') : '';
  return new Map(
    names.filter((name) => name !== LOCK_FILE).map((name) => [name, read(join(folder, name))]),
  );
}

async function expectRefusals(site: Site, name: string, config: NodeConfig): Promise<void> {
  const before = contentOf(site.path(name));
  for (const keys of [{}, { encryptionKey: B }, { encryptionKey: 'none' }]) {
    await expect(site.start(name, undefined, { ...config, ...keys })).rejects.toMatchObject({
      code: 'ENCRYPTION_KEY',
      hint: expect.stringContaining('nothing was changed'),
    });
  }
  expect(contentOf(site.path(name))).toEqual(before);
}

test('a wrong or missing key changes no byte, also with restoreIfEmpty and on an observer', async () => {
  const site = new Site();
  const node = await site.begin(PLAIN, { encryptionKey: A, listen: '127.0.0.1:0' });
  await insert(node.client, 1);
  const observe = [node.url];
  const observer = await site.start('observer', undefined, { observe, encryptionKey: A });
  await observer.client.snapshot();
  await observer.shutdown();
  await expectRefusals(site, 'observer', { observe });
  await node.shutdown();
  writeFileSync(site.path('old', 'thread-1-1.scratch'), 'left by a crash');
  await expectRefusals(site, 'old', {
    backup: { ...PLAIN, to: site.backups, restoreIfEmpty: true },
  });
  const again = await site.start('old', undefined, { encryptionKey: A });
  expect(await numbers(again.client)).toEqual([1]);

  const restored = await site.start(
    'new',
    { ...PLAIN, restoreIfEmpty: true },
    { encryptionKey: B },
  );
  expect(await numbers(restored.client)).toEqual([1]);
  expect((await restored.client.status()).encryption).toMatchObject({
    changing: false,
    setAsideDirectories: 0,
  });
});

test('a member heals modified blocks, but not a wrong key', async () => {
  const site = new Site();
  const ports = await freePorts(3);
  const nodes = Object.fromEntries(ports.map((port, at) => [at + 1, `http://127.0.0.1:${port}`]));
  const start = (id: number) =>
    site.start(`node-${id}`, undefined, { id, nodes, electionMs: 450, encryptionKey: A });
  const [first, , third] = await Promise.all([1, 2, 3].map(start));
  await first!.client.batch("CREATE TABLE t (n); INSERT INTO t VALUES ('zqxrowqz')");
  await numbers(third!.client);
  await third!.client.snapshot();
  await third!.shutdown();
  await expectRefusals(site, 'node-3', { id: 3, nodes });

  for (const name of readdirSync(site.path('node-3'))) {
    if (!/\.(seg|data)$/.test(name)) continue;
    const bytes = readFileSync(site.path('node-3', name));
    bytes[100]! ^= 1;
    writeFileSync(site.path('node-3', name), bytes);
  }
  const healed = await start(3);
  expect(await numbers(healed.client)).toEqual(['zqxrowqz']);
  expect(healed.service.status().encryption).toMatchObject({
    changing: false,
    setAsideDirectories: 1,
  });
  expect(found(site.path('node-3'), 'x')).toEqual([]);
});

test('cluster recover and restore take the key, and change nothing unless they are told to', async () => {
  const site = new Site();
  const node = await site.begin(PLAIN, { encryptionKey: A });
  await insert(node.client, 1);
  await node.shutdown();
  const recover = (...flags: string[]) =>
    runHere(['cluster', 'recover', '--data-dir', site.path('old'), ...flags]);
  const rotation = ['--encryption-key', B, '--previous-encryption-keys', A];
  const keyFile = (): Buffer => readFileSync(site.path('old', 'encryption-keys'));
  const before = keyFile();
  expect((await recover('--yes')).stderr).toContain('is encrypted, and no key is set');
  expect((await recover(...rotation)).stderr).toContain('nothing was changed: this starts');
  expect((await site.restore('old', ...rotation)).stderr).toContain('is not empty');
  expect(keyFile()).toEqual(before);
  expect(await recover('--yes', '--encryption-key', A)).toMatchObject({ code: 0 });
  const recovered = await site.start('old', undefined, { encryptionKey: A });
  expect(await numbers(recovered.client)).toEqual([1]);
  await recovered.shutdown();

  const { movedTo } = await site.restored('old', '--move-aside', ...rotation);
  expect(readFileSync(join(movedTo!, 'encryption-keys'))).toEqual(before);
  const restored = await site.start('old', undefined, { encryptionKey: B });
  expect(await numbers(restored.client)).toEqual([1]);
});

test('keygen writes a private key once, and doctor finds it in the data directory', async () => {
  const site = new Site();
  mkdirSync(site.path('data'));
  const file = site.path('data', 'node.key');
  const { stdout } = await runHere(['keygen', file]);
  const key = readFileSync(file, 'utf8').trim();
  expect(key).toMatch(/^[\da-f]{64}$/);
  expect(stdout).not.toContain(key);
  expect(statSync(file).mode & 0o077).toBe(0);
  expect((await runHere(['keygen', file])).stderr).toContain('already exists');
  await (await site.start('data', undefined, { encryptionKey: `file:${file}` })).shutdown();

  async function doctor(...flags: string[]): Promise<{ [name: string]: Finding }> {
    const where = ['--data-dir', site.path('data'), '--listen', 'false'];
    const result = await runHere(['doctor', '--json', ...where, ...flags]);
    expect(result.stdout).not.toContain(key);
    return Object.fromEntries(
      JSON.parse(result.stdout).checks.map((check: Finding) => [check.name, check]),
    );
  }
  expect(await doctor('--encryption-key', key)).toMatchObject({
    encryption: { status: 'ok' },
    'encryption key': { status: 'warn', detail: expect.stringContaining(file) },
  });
  const wrong = await doctor('--encryption-key', B);
  expect([wrong['encryption']?.status, wrong['encryption key']]).toEqual(['fail', undefined]);
});

test('reuse fails, and a reload asks for a restart, if the key file has changed', async () => {
  const site = new Site();
  writeFileSync(site.path('key'), A);
  const config = { reuse: true, encryptionKey: `file:${site.path('key')}` };
  const node = await site.start('data', undefined, config);
  await site.start('data', undefined, config);
  writeFileSync(site.path('key'), B);
  await expect(site.start('data', undefined, config)).rejects.toThrow('options (encryptionKey)');
  expect(await node.reload()).toEqual({ applied: [], needRestart: ['encryptionKey'] });
});
