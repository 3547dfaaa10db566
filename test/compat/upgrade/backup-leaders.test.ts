/** Full backups that outlive their leader's term, in a cluster with a node of the newest release. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { chainNames } from '../../../src/backup/format/catalog.ts';
import { startNode } from '../../../src/exports/index.ts';
import { FolderStore } from '../../../src/runtime/servers/backup-folder.ts';
import { scratch } from '../../support/backups.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { NEWEST_RELEASE, releasedCommand, releasedPackage } from '../../support/released.ts';

/** Holds the uploads of parts by this release's nodes. */
function holdParts(): { readonly reached: Promise<void>; release(): void } {
  const { put } = FolderStore.prototype;
  const spy = vi.spyOn(FolderStore.prototype, 'put');
  let open: () => void;
  const released = new Promise<void>((resolve) => (open = resolve));
  const reached = new Promise<void>((resolve) => {
    spy.mockImplementation(async function (this: FolderStore, key, bytes) {
      if (key.includes('/parts/')) {
        resolve();
        await released;
      }
      return put.call(this, key, bytes);
    });
  });
  function release(): void {
    spy.mockRestore();
    open();
  }
  onTestFinished(release);
  return { reached, release };
}

test('the newest release continues and restores the backups that former leaders complete', async () => {
  const folder = scratch();
  const to = join(folder, 'backups');
  const ports = await freePorts(3);
  const nodes = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
  const released = await releasedPackage(NEWEST_RELEASE);
  function start(id: number, hasBackups: boolean) {
    const started = (id === 3 ? released.startNode : startNode)({
      id,
      nodes,
      listen: `127.0.0.1:${ports[id - 1]}`,
      dataDir: join(folder, `node${id}`),
      sync: 'os',
      log: 'silent',
      ...(hasBackups && { backup: { to, interval: 50, cron: 'off' } }),
    });
    onTestFinished(async () => (await started).shutdown());
    return started;
  }
  // Node 3 joins the election later, so that the first backup begins on this release.
  const running = await Promise.all([1, 2, 3].map((id) => start(id, false)));
  await running[0]!.client.execute('CREATE TABLE t (a)');
  await Promise.all(running.map((node) => node.shutdown()));
  let held = holdParts();
  const [{ client: db }] = await Promise.all([start(1, true), start(2, true)]);
  await held.reached;
  await start(3, true);
  async function lead(id: number): Promise<number> {
    await vi.waitFor(() => db.cluster.transfer(id), { timeout: 30_000 });
    await expect.poll(async () => (await db.status()).leader).toBe(id);
    return (await db.execute('INSERT INTO t VALUES (?)', [id])).index;
  }

  // The next leader inherits an upload only if its directory has the backup. No part is there yet, so the log must be.
  await db.execute('INSERT INTO t VALUES (0)');
  const name = await vi.waitUntil(async () => (await chainNames(new FolderStore(to)))[0], 30_000);
  await lead((await db.status()).leader === 1 ? 2 : 1);
  await expect.poll(async () => (await db.status()).backup?.copying).toBe(true);
  held.release();
  expect(await db.backups.flush()).toMatchObject({ name });
  await lead(3);
  expect(await db.backups.flush()).toMatchObject({ name });

  await lead(1);
  held = holdParts();
  const created = db.backups.create();
  await held.reached;
  await lead(3);
  held.release();
  expect(await created).toMatchObject({ name, copies: { length: 2 } });
  const index = await lead(2);
  await db.backups.flush();
  expect(await db.backups.list()).toHaveLength(1);

  const [command, ...args] = releasedCommand(NEWEST_RELEASE);
  const flags = ['--from', to, '--data-dir', join(folder, 'restored'), '--json'];
  const { stdout } = await promisify(execFile)(command!, [...args, 'restore', ...flags]);
  const report = JSON.parse(stdout);
  expect(report).toMatchObject({ restored: true, warnings: [] });
  expect(report.verifiedIndex).toBeGreaterThanOrEqual(index);
}, 120_000);
