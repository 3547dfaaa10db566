/**
 * Continuous and full backups of one node under faults. Every backup is replayed and its hashes are
 * compared.
 */
import { randomBytes } from 'node:crypto';
import { cpSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, type TestContext, test, vi } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import { listChains } from '../../../src/backup/format/catalog.ts';
import { putObject } from '../../../src/backup/format/object.ts';
import { pieceKey } from '../../../src/backup/format/object-keys.ts';
import { BackupLag } from '../../../src/backup/shipping/lag.ts';
import { type BackupConfig, type Client, startNode } from '../../../src/exports/index.ts';
import { createServerCodec, openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { INSERT, nodeWith, replayed, scratch } from '../../support/backups.ts';
import { LOAD_PAUSE_MS } from '../../support/campaign.ts';
import { runHere } from '../../support/cli.ts';
import { eventually } from '../../support/process-cluster.ts';
import { FaultyS3 } from './faulty-s3.ts';

const PATIENT = { timeoutMs: 25_000 };

vi.setConfig({ testTimeout: 90_000 });

async function onS3(t: TestContext, more: Partial<BackupConfig> = {}) {
  const s3 = await FaultyS3.start(t);
  const config = { to: s3.to('p'), cron: 'off', ...s3.keys, ...more };
  const dataDir = scratch(t);
  const node = await nodeWith(config, dataDir, t);
  await node.client.backups.flush(PATIENT);
  return { s3, config, dataDir, node, db: node.client, store: openServerStore(config.to, s3.keys) };
}

async function metric(db: Client, name: string): Promise<number> {
  return (await db.metrics()).find((one) => one.name === `quorlite_backup_${name}`)!.value;
}

/** Writes a value, and waits until it is backed up without an explicit flush. */
async function shipped(db: Client, value: number): Promise<void> {
  const { index } = await db.execute(INSERT, [value]);
  await eventually(
    async () => (await metric(db, 'index')) >= index && (await metric(db, 'ok')) === 1,
  );
}

test('full backups taken during writes all replay to the same state, including modules and settings', async (t) => {
  const { db, store } = await onS3(t, { interval: 10 });
  const values: number[] = [];
  for (const round of [1, 2, 3]) {
    let copy: unknown;
    void db.backups.create().then((entry) => (copy = entry));
    await db.counter('visits').add(round);
    await db.settings.set({ changeMs: round * 60_000 });
    while (copy === undefined) {
      await db.execute(INSERT, [values.push(values.length + 1)]);
      await sleep(LOAD_PAUSE_MS);
    }
  }
  await shipped(db, 0);
  const chains = await listChains(store);
  expect(chains.map(({ bases }) => bases.length)).toEqual([4]);
  for (const base of chains[0]!.bases)
    expect(await replayed(store, { base })).toEqual([...values, 0]);
  expect(await metric(db, 'lag_ms')).toBe(0);
});

test('an outage that overflows the spool tenfold uses bounded memory, starts a new backup and retains the old one', async (t) => {
  const { s3, db, store } = await onS3(t, {
    interval: 10,
    spoolBytes: '1MiB',
    spoolDiskBytes: '1MiB',
  });
  await shipped(db, 1);
  const until = await metric(db, 'index');
  s3.fault = () => '500';
  for (let i = 0; i < 100; i++) {
    await db.execute('INSERT INTO t (a, luck) VALUES (2, ?)', [
      new Uint8Array(randomBytes(100_000)),
    ]);
    if (i % 30 === 0) await db.snapshot();
    expect(await metric(db, 'spool_bytes')).toBeLessThanOrEqual(2 ** 20);
    expect(await metric(db, 'spool_disk_bytes')).toBeLessThanOrEqual(2 ** 20);
  }
  s3.failNext();
  await shipped(db, 3);
  const chains = await listChains(store);
  expect(chains.length).toBe(2);
  const { bases, end } = chains[0]!;
  expect(await replayed(store, { base: bases[0], until })).toEqual([1]);
  // A retried upload may have added entries from the Raft log, which have no hashes.
  expect(await db.backups.verify({ index: end.index })).toMatchObject({ index: end.index });
  expect((await replayed(store)).length).toBe(102);
});

test('a full backup requested during an outage captures the state when the store returns', async (t) => {
  const { s3, db, store } = await onS3(t, {
    interval: '1h',
    spoolBytes: '1MiB',
  });
  const overflow = async () => {
    for (let i = 0; i < 15; i++)
      await db.execute('INSERT INTO t (a, luck) VALUES (2, ?)', [new Uint8Array(100_000)]);
    return (await db.snapshot()).index;
  };
  // The node retries for only 3 s after the first error, so that error waits for the writes.
  let respond = (): void => {};
  s3.held = new Promise((resolve) => (respond = resolve));
  let asked = false;
  s3.fault = () => {
    asked = true;
    return '500';
  };
  const copy = db.backups.create({ timeoutMs: 80_000 });
  await eventually(() => asked);
  const index = await overflow();
  s3.failNext();
  respond();
  await copy;
  const [, ...later] = (await listChains(store)).flatMap(({ bases }) => bases);
  expect(later.map((base) => base.index)).toEqual([index]);
});

test('a restarted node that lacks the end of its backup warns of the new one', async (t) => {
  const { node, store, config, dataDir } = await onS3(t);
  await node.shutdown();
  const without = await startNode({ dataDir, listen: '127.0.0.1:0', log: 'silent' });
  t.onTestFinished(() => without.shutdown());
  await without.client.execute(INSERT, [1]);
  expect(await runHere(['compact', without.url])).toMatchObject({ code: 0 });
  await without.shutdown();
  const log = { debug() {}, info() {}, warn: vi.fn(), error() {} };
  const restarted = await startNode({ backup: config, dataDir, log });
  t.onTestFinished(() => restarted.shutdown());
  await restarted.client.backups.flush(PATIENT);
  const [old] = await listChains(store);
  expect(log.warn).toHaveBeenCalledWith(
    'cannot continue the backup, starting a new one',
    expect.objectContaining({ name: old!.name, index: old!.end.index }),
  );
  expect(await replayed(store)).toEqual([1]);
});

test('a conflicting log piece from another writer starts a new backup', async (t) => {
  const { s3, db, store } = await onS3(t, { interval: 10 });
  const { name, index } = await db.backups.flush(PATIENT);
  const key = pieceKey(name, index + 1);
  await putObject(store, key, { first: index + 1, index: index + 1, wall: 0, crc: 1 });
  const theirs = s3.objects.get(`p/${key}`);
  await shipped(db, 1);
  expect(s3.objects.get(`p/${key}`)).toBe(theirs);
  expect(await replayed(store)).toEqual([1]);
});

test('an emptied bucket gets a new full backup', async (t) => {
  const { s3, db, store } = await onS3(t, { interval: 10 });
  s3.objects.clear();
  let writes = 0;
  while (!s3.objects.has('p/newest')) await db.execute(INSERT, [writes++]);
  await db.backups.flush(PATIENT);
  expect((await replayed(store)).length).toBe(writes);
});

test('concurrent downloads are limited, and an abandoned one frees its slot', async (t) => {
  const { db } = await onS3(t);
  const { name } = await db.backups.flush(PATIENT);
  await expect(collect(db.backups.download('../p'))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  await expect(collect(db.backups.download(7 as never))).rejects.toThrow('name must be a string');
  const open = [1, 2, 3, 4].map(() => db.backups.download(name)[Symbol.asyncIterator]());
  for (const one of open) await one.next();
  await expect(collect(db.backups.download(name))).rejects.toMatchObject({ code: 'OVERLOADED' });
  await open[0]!.return!();
  expect(await collect(db.backups.download(name))).not.toEqual([]);
});

test('a backup lag of up to a day is never underreported', () => {
  const lag = new BackupLag();
  for (let second = 1; second <= 86_400; second++) lag.measure(second * 1000, second, 0);
  expect(lag.measure(86_401_000, 86_400, 0)).toBe(86_400_000);
  expect(lag.measure(86_401_000, 86_400, 86_000)).toBeGreaterThanOrEqual(400_000);
  expect(lag.measure(86_401_000, 86_400, 86_400)).toBe(0);
});

test('a delayed upload that overwrites a log piece is detected', async (t) => {
  const { db, store } = await onS3(t, { interval: 10 });
  await shipped(db, 1);
  const { name, bases } = (await listChains(store))[0]!;
  const first = bases[0]!.piece;
  await putObject(store, pieceKey(name, first), { first, index: first, wall: 0, crc: 1 });
  expect((await db.backups.create()).name).not.toBe(name);
  expect(await replayed(store)).toEqual([1]);
});

test('a disk error within a part fails the part instead of storing it truncated', async () => {
  const recipients = [await identityToRecipient(await generateX25519Identity())];
  async function* failing() {
    yield new Uint8Array(randomBytes(200_000));
    throw new Error('unreadable');
  }
  await expect((await createServerCodec({ recipients })).seal(failing())).rejects.toThrow(
    'unreadable',
  );
});

// These tests mostly wait for a schedule or for the pauses between retries.

test.concurrent('shutdown uploads the last writes, and startup uploads those that were missed', async (t) => {
  const { node, db, store, config, dataDir } = await onS3(t, { interval: '1h' });
  await db.execute(INSERT, [1]);
  await node.shutdown();
  expect(await replayed(store)).toEqual([1]);
  const without = await nodeWith(undefined, dataDir, t);
  await without.client.execute(INSERT, [2]);
  await without.client.snapshot();
  await expect(without.client.backups.list()).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  await without.shutdown();
  await (await nodeWith(config, dataDir, t)).shutdown();
  expect(await replayed(store)).toEqual([1, 2]);
});

test.concurrent('cron alone takes full backups only after changes, and uploads no log', async (t) => {
  const { s3, db, store } = await onS3(t, { continuous: false, cron: '* * * * * *' });
  await shipped(db, 1);
  await eventually(async () => !(await db.status()).backup!.copying);
  const { nextCopyAt, copiedAt } = (await db.status()).backup!;
  await eventually(async () => (await db.status()).backup!.nextCopyAt !== nextCopyAt);
  expect((await db.status()).backup).toMatchObject({ copiedAt, copying: false });
  expect(await replayed(store)).toEqual([1]);
  expect([...s3.objects.keys()].filter((key) => key.includes('/log/'))).toEqual([]);
});

test.concurrent('either private key decrypts a backup, and no other does; new keys start a new backup', async (t) => {
  const identities = await Promise.all([1, 2, 3].map(generateX25519Identity));
  const publicKey = await Promise.all(identities.slice(0, 2).map(identityToRecipient));
  const { s3, node, store, config, dataDir } = await onS3(t);
  await node.shutdown();
  const { client: db } = await nodeWith({ ...config, publicKey }, dataDir, t);
  const { name } = await db.backups.flush(PATIENT);
  await shipped(db, 1);
  const [plain, sealed] = await db.backups.list();
  expect([plain!.keys.length, sealed!.keys.length]).toEqual([0, 2]);
  const bodies = [...s3.objects].filter(([key]) => key.includes(name) && !key.endsWith('head'));
  expect([...new Set(bodies.map(([, bytes]) => `${bytes}`.split('\n')[1]))]).toEqual([
    'age-encryption.org/v1',
  ]);
  for (const one of identities.slice(0, 2))
    expect(await replayed(store, { identities: [one] })).toEqual([1]);
  await expect(replayed(store)).rejects.toThrow('no private key was given');
  await expect(replayed(store, { identities: [identities[2]!] })).rejects.toThrow(sealed!.keys[0]);
});

test.concurrent('a key rotation in two steps leaves no gap, and encrypts nothing to the removed key', async (t) => {
  const [oldKey, newKey] = [await generateX25519Identity(), await generateX25519Identity()];
  const [before, after] = [await identityToRecipient(oldKey), await identityToRecipient(newKey)];
  const [to, dataDir] = [scratch(t), scratch(t)];
  const store = openServerStore(to);
  for (const [step, publicKey] of [[before], [before, after], [after]].entries()) {
    const node = await nodeWith({ to, publicKey }, dataDir, t);
    await node.client.backups.flush(PATIENT);
    expect((await node.client.status()).backup).toMatchObject({ problem: '', gaps: [] });
    await node.shutdown();
    // A write that no backup has received, as during a change of leader.
    const between = await nodeWith(undefined, dataDir, t);
    await between.client.execute(INSERT, [step]);
    await between.shutdown();
  }
  const bases = (await listChains(store)).flatMap((chain) => chain.bases);
  expect(bases.map(({ keys }) => keys.length)).toEqual([1, 2, 1]);
  expect(await replayed(store, { base: bases[0], identities: [oldKey] })).toEqual([0]);
  expect(await replayed(store, { base: bases[1], identities: [newKey] })).toEqual([0, 1]);
  await expect(replayed(store, { base: bases[1], identities: [oldKey] })).rejects.toMatchObject({
    code: 'FORBIDDEN',
  });
});

test.concurrent('an S3 outage raises an alarm without blocking writes, and the backup then catches up without a gap', async (t) => {
  const { s3, db, store } = await onS3(t, { interval: 10 });
  s3.fault = () => 'cut';
  await db.execute(INSERT, [1]);
  await eventually(async () => (await metric(db, 'ok')) === 0);
  await db.execute(INSERT, [2]);
  const { backup } = await db.status();
  expect(backup!.problem).toMatch(/s3:\/\/backups\/p at .* failed/);
  expect(backup!.lagMs).toBeGreaterThan(0);
  expect(JSON.stringify(backup)).not.toContain(s3.keys.secretAccessKey);
  s3.failNext('answer lost', 'SlowDown', '500');
  await shipped(db, 3);
  expect((await db.backups.list()).length).toBe(1);
  expect(await replayed(store)).toEqual([1, 2, 3]);
});

test.concurrent('a full backup with interrupted uploads is not listed until it is complete', async (t) => {
  const { s3, db, store } = await onS3(t);
  await db.execute(INSERT, [1]);
  s3.fault = ({ key }) => (key.includes('/parts/') ? 'cut' : undefined);
  await expect(db.backups.create()).rejects.toMatchObject({
    code: 'STORAGE_FAILED',
    outcome: 'unknown',
  });
  expect((await db.backups.list())[0]!.copies.length).toBe(1);
  s3.failNext();
  const base = await eventually(async () => (await listChains(store))[0]!.bases[1]);
  expect(await replayed(store, { base })).toEqual([1]);
});

test.concurrent('stale listings hide no data from the next leader or from a restore', async (t) => {
  const { s3, node, db, store, config, dataDir } = await onS3(t, { interval: 10 });
  s3.lists = () => false;
  for (const value of [1, 2]) await shipped(db, value);
  await node.shutdown();
  await shipped((await nodeWith(config, dataDir, t)).client, 3);
  expect(await replayed(store)).toEqual([1, 2, 3]);
  s3.lists = (key) => /[02468]$/.test(key);
  expect(await replayed(store)).toEqual([1, 2, 3]);
  s3.lists = () => true;
  expect((await listChains(store)).length).toBe(1);
});

test.concurrent.for(['honoured', 'ignored'] as const)(
  'a cloned data directory with the same backup path forks the backup, where conditional writes are %s',
  async (conditions, t) => {
    const { s3, node, store, config, dataDir } = await onS3(t, { interval: '1h' });
    await node.shutdown();
    s3.conditions = conditions;
    const folders = [dataDir, scratch(t)];
    cpSync(dataDir, folders[1]!, { recursive: true });
    const twins = [];
    for (const folder of folders) {
      const twin = await startNode({ backup: config, dataDir: folder, log: 'silent' });
      t.onTestFinished(() => twin.shutdown());
      await twin.client.backups.flush(PATIENT);
      twins.push(twin.client);
    }
    for (const [i, db] of [...twins.entries(), ...twins.entries()]) {
      await db.execute(INSERT, [i]);
      await db.backups.flush(PATIENT);
    }
    const ends = (await listChains(store)).map(({ bases }) => replayed(store, { base: bases[0] }));
    expect((await Promise.all(ends)).sort()).toEqual([
      [0, 0],
      [1, 1],
    ]);
  },
);
