/** Backup retention, and detection of damaged backups. */

import * as fc from 'fast-check';
import { expect, onTestFinished, test, vi } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import { chainNames, listChains } from '../../../src/backup/format/catalog.ts';
import { encodeObject, getObject } from '../../../src/backup/format/object.ts';
import { newBaseName, newChainName, partKey } from '../../../src/backup/format/object-keys.ts';
import { type Cutoff, prune } from '../../../src/backup/shipping/retention.ts';
import type { BackupStore } from '../../../src/backup/stores/contract.ts';
import { createSystemEntropy } from '../../../src/runtime/entropy.ts';
import { openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { INSERT, nodeWith, replayed, scratch } from '../../support/backups.ts';
import { eventually } from '../../support/process-cluster.ts';

const VALUES = [1, 2, 3, 4];

/** A cutoff at which only the date protects a backup. */
function dated(wall: number): Cutoff {
  return { wall, index: Infinity, now: Date.now() };
}

function passTwoHours(): void {
  const [wall, monotonic] = [Date.now, performance.now.bind(performance)];
  vi.spyOn(Date, 'now').mockImplementation(() => wall() + 7_200_000);
  vi.spyOn(performance, 'now').mockImplementation(() => monotonic() + 7_200_000);
  onTestFinished(() => void vi.restoreAllMocks());
}

/** Runs a cluster that takes a full backup after each value, then stops it. */
async function history(to: string = scratch(), continuous = true, dataDir: string = scratch()) {
  const node = await nodeWith({ to, cron: 'off', continuous }, dataDir);
  for (const value of VALUES) {
    await node.client.execute(INSERT, [value]);
    await node.client.backups.create();
  }
  const { clusterId, backup } = await node.client.status();
  await node.shutdown();
  const store = openServerStore(to);
  const bases = async () => (await listChains(store, clusterId)).flatMap((chain) => chain.bases);
  return { to, store, clusterId, name: backup!.name!, bases, all: await bases() };
}

test('the full backup needed for the oldest retained time survives an interrupted prune', async () => {
  const { store, name, bases, all } = await history();
  const pieces = await collect(store.list(`${name}/log`));
  const remove = store.delete.bind(store);
  for (let isDone = false; !isDone;) {
    let deleting: Promise<void> | undefined;
    store.delete = async (key) => {
      if ((await store.get(key)) === null) return;
      if (deleting !== undefined) throw new Error('away');
      await (deleting = remove(key));
    };
    isDone = await prune(store, name, dated(all.at(-2)!.takenAt - 1)).then(
      () => true,
      () => false,
    );
    await deleting;
    for (const base of await bases()) expect(await replayed(store, { base })).toEqual(VALUES);
  }
  expect(await bases()).toEqual(all.slice(-3));
  expect((await collect(store.list(`${name}/log`))).length).toBeLessThan(pieces.length);
});

test('the leader prunes automatically, and retains two full backups regardless of its clock', async () => {
  const { client: db } = await nodeWith({ to: scratch(), cron: 'off', keep: '1h' });
  for (const _ of VALUES) await db.backups.create();
  passTwoHours();
  await db.backups.create();
  await eventually(async () => (await db.backups.list())[0]!.copies.length === 2);
});

test('an idle cluster takes another full backup, so that an expired state does not stay', async () => {
  const to = scratch();
  const { client: db } = await nodeWith({ to, keep: '1h', cron: '0 0 29 2 *' });
  await db.backups.create();
  const { index } = await db.execute(INSERT, [1]);
  await db.backups.create();
  passTwoHours();
  await eventually(async () => (await db.backups.list())[0]!.from.index >= index);
});

test('a cluster that is given the path of an old one neither overwrites nor prunes it', async () => {
  const old = await history();
  const dataDir = scratch();
  await (await nodeWith(undefined, dataDir)).shutdown();
  const { store, name, bases, all } = await history(old.to, false, dataDir);
  await prune(store, name, dated(Infinity));
  expect(await bases()).toEqual(all.slice(-2));
  expect((await chainNames(store)).length).toBe(3);
  expect(await old.bases()).toEqual(old.all);
  expect(await replayed(store, { base: old.all[0] })).toEqual(VALUES);
});

test.each([true, false])(
  'nothing is pruned if the oldest remaining full backup is damaged (continuous: %s)',
  async (continuous) => {
    const { store, name, bases, all } = await history(scratch(), continuous);
    const heir = all.at(-2)!;
    const key = partKey(heir.chain, heir.name, 0);
    await store.put(key, (await store.get(key))!.subarray(0, -1));
    await expect(prune(store, name, dated(heir.takenAt))).rejects.toThrow(
      `${key} fails its checksum`,
    );
    expect(await bases()).toEqual(all);
  },
);

test('pruning removes abandoned uploads, but not a running backup or unrelated files', async () => {
  const { store, name, clusterId } = await history();
  const entropy = createSystemEntropy();
  const left = [
    partKey(name, newBaseName(1, entropy), 0),
    `${newChainName(clusterId, 0, entropy)}/log/0/1`,
  ];
  const kept = [
    partKey(name, newBaseName(1e6, entropy), 0),
    `${newChainName(clusterId, Date.now(), entropy, name)}/log/0/1`,
    'photos/1',
  ];
  for (const key of [...left, ...kept]) await store.put(key, Uint8Array.of(1));
  await prune(store, name, dated(Date.now()));
  for (const key of left) expect(await store.get(key)).toBe(null);
  for (const key of kept) expect(await store.get(key)).not.toBe(null);
});

test('a missing, truncated or misplaced log piece is reported by key', async () => {
  const { store, name } = await history();
  const keys = await collect(store.list(`${name}/log`));
  for (const key of keys.slice(-2)) {
    const bytes = (await store.get(key))!;
    await store.delete(key);
    await expect(replayed(store)).rejects.toThrow(`${key} is missing`);
    await store.put(key, bytes.subarray(0, -1));
    await expect(replayed(store)).rejects.toThrow(`${key} fails its checksum`);
    await store.put(key, (await store.get(keys[0]!))!);
    await expect(replayed(store)).rejects.toThrow(`${key} was written under another name`);
    await store.put(key, bytes);
  }
});

test('any changed byte or truncation of an object is detected', async () => {
  const read = (bytes: Uint8Array) =>
    getObject({ get: async () => bytes } as unknown as BackupStore, 'k');
  const damage = [fc.uint8Array(), fc.nat(), fc.integer({ min: 1, max: 255 })] as const;
  const property = fc.property(...damage, async (body, place, bits) => {
    const bytes = await encodeObject('k', { index: place }, body);
    expect(await read(bytes)).toMatchObject({ header: { index: place }, body });
    const at = place % bytes.length;
    await expect(read(bytes.subarray(0, at))).rejects.toThrow('is damaged: k');
    await expect(read(bytes.with(at, bytes[at]! ^ bits))).rejects.toThrow(
      /is damaged: k|backup format/,
    );
  });
  await fc.assert(property, { seed: 32, numRuns: 300 });
});
