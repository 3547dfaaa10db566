/**
 * Backups of real processes: to an S3 server during failover, through the CLI and HTTP, and to a
 * full disk.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import { parseIdentities } from '../../../src/backup/format/encryption-keys.ts';
import type { BackupStore } from '../../../src/backup/stores/contract.ts';
import type { Client } from '../../../src/exports/index.ts';
import { openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { CREATE, INSERT, replayed, scratch } from '../../support/backups.ts';
import { runHere } from '../../support/cli.ts';
import { expectStore } from '../../support/conformance/backup-store.ts';
import { type Moto, NO_PYTHON, pythonEnvironment, startMoto } from '../../support/moto.ts';
import { eventually, MAIN, ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { canMount, mountSmallDisk } from '../../support/small-disk.ts';

const UNPACK = `
import gzip, pyrage, sys
sys.stdin.buffer.readline()
sys.stdout.buffer.write(gzip.decompress(pyrage.decrypt(sys.stdin.buffer.read(), [pyrage.x25519.Identity.from_str(sys.argv[1])])))`;

async function clusterOf(
  size: number,
  args: string[],
  commands: string[][] = [],
): Promise<[ProcessCluster, Client]> {
  const cluster = await ProcessCluster.create(size, args, commands);
  const db = patientClient(cluster.urls);
  onTestFinished(() => db.close().finally(() => cluster.dispose()));
  return [cluster, db];
}

function unpacked(tar: Uint8Array): BackupStore {
  const folder = scratch();
  execFileSync('tar', ['-xf', '-', '-C', folder], { input: tar });
  return openServerStore(folder);
}

async function keygen(): Promise<{ publicKey: string; identities: string[] }> {
  const file = join(scratch(), 'key');
  const { stdout } = await runHere(['backup', 'keygen', file]);
  return { publicKey: stdout.trim(), identities: parseIdentities(readFileSync(file, 'utf8')) };
}

describe.skipIf(NO_PYTHON)('moto', () => {
  let moto: Moto;
  beforeAll(async () => {
    moto = await startMoto();
  });
  afterAll(() => moto?.close());

  test('the store meets the contract with four permissions, and a wrong key is rejected', async () => {
    await expectStore(openServerStore(moto.to('contract'), moto.keys));
    const wrong = openServerStore(moto.to('contract'), { ...moto.keys, secretAccessKey: 'wrong' });
    await expect(wrong.get('top')).rejects.toThrow('the secret key or the region');
  });

  test('a new leader uploads the entries that a killed one had not, and any node serves the backup', async () => {
    const { publicKey, identities } = await keygen();
    const to = moto.to('three');
    const [cluster, db] = await clusterOf(3, [
      '--backup',
      `${to},publicKey=${publicKey},interval=1h,cron=off`,
    ]);
    await cluster.start({ env: moto.env });
    await db.execute(CREATE);
    await db.execute("INSERT INTO t (a, luck) VALUES ('copied', randomblob(600000))");
    const { name } = await db.backups.create();
    const { index } = await db.execute(INSERT, ['only in the spool']);
    const killed = await cluster.leader();
    await killed.stop('SIGKILL');
    const leader = await cluster.leader(killed);
    const follower = cluster.nodes.find((node) => node !== killed && node !== leader)!;
    await eventually(async () => ((await follower.status())?.backup?.index ?? 0) >= index);
    const values = ['copied', 'only in the spool'];
    const store = openServerStore(to, moto.keys);
    expect(await replayed(store, { identities })).toEqual(values);

    const piece = (await collect(store.list(`${name}/log`))).findLast(
      (key) => Number(key.slice(-16)) <= index,
    );
    const options = { input: (await store.get(piece!))!, env: await pythonEnvironment() };
    expect(`${execFileSync('python3', ['-c', UNPACK, identities[0]!], options)}`).toContain(
      values[1],
    );

    const routes = `${follower.url}/v1/backups`;
    const tar = new Uint8Array(await (await fetch(`${routes}/${name}`)).arrayBuffer());
    expect(await replayed(unpacked(tar), { identities })).toEqual(values);
    expect((await fetch(`${routes}/none`)).status).toBe(404);
    expect(await (await fetch(routes, { method: 'POST' })).json()).toMatchObject({ name });
    expect(await (await fetch(routes)).json()).toMatchObject({ backups: [{ name }] });

    await db.execute(INSERT, ['last']);
    const file = join(scratch(), 'backup.tar');
    for (const words of [['download', file], ['status'], ['list'], ['create']]) {
      const result = await runHere(['backup', ...words, follower.url, '--timeout', '30000']);
      expect(result).toMatchObject({ code: 0, stdout: expect.stringContaining(name) });
    }
    const downloaded = unpacked(readFileSync(file));
    expect(await replayed(downloaded, { identities })).toEqual([...values, 'last']);
    expect((await runHere(['backup', 'list', '--from', downloaded.label])).stdout).toContain(name);

    await db.execute(INSERT, ['before all stop']);
    await Promise.all([leader.stop(), follower.stop()]);
    expect((await replayed(store, { identities })).at(-1)).toBe('before all stop');
    for (const node of cluster.nodes) expect(node.output).not.toContain(moto.keys.secretAccessKey);
  }, 90_000);

  for (const [runtime, ...words] of [['deno', 'run', '-A'], ['bun']]) {
    const binary = join(import.meta.dirname, '../../runtimes/node_modules/.bin', runtime!);
    test.skipIf(!existsSync(binary))(
      `${runtime} writes encrypted backups, to S3 and to a folder`,
      async () => {
        const { publicKey, identities } = await keygen();
        for (const to of [moto.to(runtime!), scratch()]) {
          const [cluster, db] = await clusterOf(
            1,
            ['--backup', `${to},publicKey=${publicKey}`],
            [[binary, ...words, MAIN]],
          );
          await cluster.start({ env: { ...moto.env, DENO_NO_UPDATE_CHECK: '1' } });
          await db.execute(CREATE);
          await db.backups.create();
          await db.execute(INSERT, [runtime!]);
          await db.backups.flush();
          expect(await replayed(openServerStore(to, moto.keys), { identities })).toEqual([runtime]);
        }
      },
    );
  }
});

test('followers raise an alarm when the leader has no backup configuration', async () => {
  const [{ nodes }, db] = await clusterOf(2, []);
  await Promise.all([nodes[0]!.start(), nodes[1]!.start({ args: ['--backup', scratch()] })]);
  await db.execute(CREATE);
  if ((await db.status()).leader !== 1) await db.cluster.transfer(1);
  await nodes[1]!.says(/node 1 is the leader but has no backup/);
  expect(await runHere(['backup', 'status', nodes[1]!.url])).toMatchObject({ code: 1 });
});

test('a voter with a different directory or key raises an alarm, and restores no outdated data', async () => {
  const [{ nodes }, db] = await clusterOf(3, []);
  const to = scratch();
  const places = [to, scratch(), `${to},publicKey=${(await keygen()).publicKey}`];
  await Promise.all(nodes.map((node, i) => node.start({ args: ['--backup', places[i]!] })));
  await db.execute(CREATE);
  await eventually(
    async () => (await db.status()).members.filter(({ voter }) => voter).length === 3,
  );
  for (const leader of [2, 1]) {
    if ((await db.status()).leader !== leader) await db.cluster.transfer(leader);
    await db.execute(INSERT, [leader]);
    await db.backups.flush();
  }
  const said = async (i: number) => (await runHere(['backup', 'status', nodes[i]!.url])).stdout;
  await eventually(async () => (await said(1)).includes('do not share'));
  await eventually(async () => (await said(2)).includes('a different backup.publicKey'));
  const verified = await fetch(`${nodes[1]!.url}/v1/backups/verify`, { method: 'POST' });
  expect(await verified.text()).toContain('do not share');
});

test('a voter that shares a key with the leader raises no alarm, and takes over under writes without a gap', async () => {
  const [{ nodes }, db] = await clusterOf(2, []);
  const [to, before, after] = [scratch(), await keygen(), await keygen()];
  const lists = [[before.publicKey], [before.publicKey, after.publicKey]];
  await Promise.all(
    nodes.map((node, i) => {
      const file = join(scratch(), 'quorlite.toml');
      writeFileSync(file, `[backup]\nto = '${to}'\npublicKey = ${JSON.stringify(lists[i])}`);
      return node.start({ args: ['--config', file] });
    }),
  );
  await db.execute(CREATE);
  await eventually(
    async () => (await db.status()).members.filter(({ voter }) => voter).length === 2,
  );
  for (const leader of [1, 2, 1]) {
    if ((await db.status()).leader !== leader) await db.cluster.transfer(leader);
    await db.execute(INSERT, [leader]);
    const { name } = await db.backups.flush();
    const backup = await eventually(async () => {
      const seen = (await nodes[2 - leader]!.status())?.backup;
      return seen?.name === name ? seen : null;
    });
    expect(backup).toMatchObject({ problem: '', gaps: [] });
    await db.execute(INSERT, [0]);
  }
  await db.backups.flush();
  const { identities } = before;
  expect(await replayed(openServerStore(to), { identities })).toEqual([1, 0, 2, 0, 1, 0]);
}, 60_000);

test.skipIf(!canMount())(
  'a full disk fails the full backup, but neither the node nor continuous backup',
  async () => {
    const to = scratch();
    const disk = await mountSmallDisk(to, 1);
    onTestFinished(() => disk.close());
    const [cluster, db] = await clusterOf(1, ['--backup', to]);
    await cluster.start({ through: disk.through });
    await db.execute(CREATE);
    const { name } = await db.backups.flush();
    await db.execute('INSERT INTO t (a, luck) VALUES (1, randomblob(1500000))');
    await expect(db.backups.create()).rejects.toThrow('no space left');
    expect((await db.status()).backup!.problem).toContain('no space left');
    const { index } = await db.execute(INSERT, [2]);
    await eventually(async () => (await db.status()).backup!.index >= index);
    disk.resize(8);
    await eventually(async () => (await db.status()).backup!.problem === '');
    expect(
      await replayed(unpacked(Buffer.concat(await collect(db.backups.download(name))))),
    ).toEqual([1, 2]);
  },
);
