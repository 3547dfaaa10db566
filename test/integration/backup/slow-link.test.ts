/** Backups and their downloads on links that are slow or cut. */
import { createHash, randomBytes } from 'node:crypto';
import { expect, type TestContext, test } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import { Downloads } from '../../../src/backup/downloads.ts';
import { listChains } from '../../../src/backup/format/catalog.ts';
import { S3Store } from '../../../src/backup/stores/s3.ts';
import { parseS3Address } from '../../../src/backup/stores/s3-address.ts';
import type { S3Options } from '../../../src/backup/stores/s3-requests.ts';
import { download } from '../../../src/client/backup-download.ts';
import type { BackupRequest } from '../../../src/node/backup-contract.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { codeOf } from '../../support/access.ts';
import { CREATE, INSERT, nodeWith, replayed, scratch } from '../../support/backups.ts';
import { withShortTimeout } from '../../support/short-timeout.ts';
import { type LinkProfile, SlowLink } from '../../support/slow-link.mjs';
import { FaultyS3 } from './faulty-s3.ts';

function linkOf(t: TestContext, profile: LinkProfile): SlowLink {
  const link = new SlowLink(profile);
  t.onTestFinished(() => link.close());
  return link;
}

async function s3Behind(t: TestContext, link: SlowLink): Promise<FaultyS3> {
  const s3 = await FaultyS3.start(t);
  s3.url = await link.relay(s3.url);
  return s3;
}

function storeOf(s3: FaultyS3, options: Partial<S3Options>): S3Store {
  const address = parseS3Address(s3.to('p'), () => undefined);
  return new S3Store({ address, credentials: s3.keys, ...options });
}

/** A client of a node that has backed up a value of `bytes`. */
async function backedUp(t: TestContext, toNode: SlowLink, toStore: SlowLink, bytes = 500_000) {
  const s3 = await s3Behind(t, toStore);
  const backup = { to: s3.to('p'), ...s3.keys };
  const node = await startNode({
    backup,
    dataDir: scratch(t),
    listen: '127.0.0.1:0',
    log: 'silent',
  });
  t.onTestFinished(() => node.shutdown());
  await node.client.execute(CREATE);
  await node.client.execute(INSERT, [randomBytes(bytes)]);
  const { name } = await node.client.backups.create();
  const db = connect(await toNode.relay(node.url), { followLeader: false });
  t.onTestFinished(() => db.close());
  await db.ready();
  return { db, name, s3 };
}

test('an S3 download is retried for as long as it advances', async (t) => {
  const s3 = await s3Behind(t, linkOf(t, { bitsPerSecond: 8e6 }));
  const bytes = randomBytes(1_000_000);
  s3.objects.set('p/k', bytes);
  s3.failNext('half', 'half', 'half');
  expect(bytes.equals((await storeOf(s3, { patienceMs: 200 }).get('k'))!)).toBe(true);
});

test('a default timeout outlasts a slow store, and an explicit one does not', async (t) => {
  const toStore = linkOf(t, {});
  const { db, name } = await backedUp(t, linkOf(t, {}), toStore);
  function transfer(timeoutMs: number): Promise<string[]> {
    // The value has 4 Mbit, so it takes a third longer than the timeout.
    toStore.set({ bitsPerSecond: 3e6 / (timeoutMs / 1000) });
    const limits = { timeoutMs, waitForLongWrites: true };
    const calls = [collect(db.backups.download(name, limits)), db.backups.create(limits)];
    return Promise.all(calls.map((call) => codeOf(call)));
  }
  const codes = await withShortTimeout(1500, transfer, (ends) => ends.includes('TIMEOUT'));
  expect(codes).toEqual(['OK', 'OK']);
  await expect(db.backups.create({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'TIMEOUT' });
});

test('a backup repeats only the object whose upload was cut', async (t) => {
  const { db, s3 } = await backedUp(t, linkOf(t, {}), linkOf(t, {}));
  const parts: string[] = [];
  s3.fault = ({ method, key }) => {
    const isPart = method === 'PUT' && key.includes('/parts/');
    return isPart && parts.push(key) === 2 ? 'cut' : undefined;
  };
  await db.backups.create();
  expect(parts).toEqual([...new Set(parts)].toSpliced(1, 0, parts[1]!));
});

test('an S3 upload that outlasts every connection names the slow link', async (t) => {
  const s3 = await s3Behind(t, linkOf(t, { bitsPerSecond: 400e3, cutEveryMs: 300 }));
  const put = storeOf(s3, { patienceMs: 0 }).put('k', new Uint8Array(1e6));
  await expect(put).rejects.toThrow(/the link may be too slow: 1000000 bytes/);
});

test('a download carries its bytes without base64', async (t) => {
  const toNode = linkOf(t, {});
  const { db, name } = await backedUp(t, toNode, linkOf(t, {}));
  const { length } = Buffer.concat(await collect(db.backups.download(name)));
  expect(toNode.bytesDown).toBeLessThan(1.1 * length);
});

test('a download requests up to 16 result pages concurrently, in any order', async (t) => {
  const { s3, name } = await backedUp(t, linkOf(t, {}), linkOf(t, {}), 8e6);
  const [store, downloads] = [storeOf(s3, {}), new Downloads()];
  async function run({ pageMs = 0, capacity = Infinity, isOlder = false }) {
    let [now, running, most] = [0, 0, 0];
    async function send(request: BackupRequest): Promise<unknown> {
      if (running >= capacity) throw new QuorliteError('OVERLOADED', 'full');
      most = Math.max(most, ++running);
      // Later requests overtake earlier ones.
      await new Promise((resolve) => setTimeout(resolve, 20 - running));
      const page = await downloads.read(store, name, (request as { cursor?: string }).cursor);
      running--;
      now += pageMs;
      return isOlder ? { ...page, window: undefined } : page;
    }
    const chunks = await collect(download(send, name, 10_000, () => now));
    return { most, hash: createHash('sha256').update(Buffer.concat(chunks)).digest('hex') };
  }
  const all = await Promise.all(
    [{}, { pageMs: 5000 }, { capacity: 3 }, { isOlder: true }].map(run),
  );
  expect(all.map(({ most }) => most)).toEqual([16, 1, 3, 1]);
  expect(new Set(all.map(({ hash }) => hash)).size).toBe(1);
});

// These tests mostly wait for their links, and have no timeout that the others could make them miss.

test.concurrent('an S3 upload that is slower than expected gets more time', async (t) => {
  const s3 = await s3Behind(t, linkOf(t, { bitsPerSecond: 128e3 }));
  await storeOf(s3, { silenceMs: 50, patienceMs: 60_000 }).put('k', new Uint8Array(20_000));
  expect(s3.objects.get('p/k')).toHaveLength(20_000);
});

test.concurrent('a download continues after its connection is cut', async (t) => {
  const toNode = linkOf(t, { bitsPerSecond: 4e6 });
  const { db, name } = await backedUp(t, toNode, linkOf(t, {}));
  const downloading = collect(db.backups.download(name));
  await t.expect.poll(() => toNode.bytesDown, { interval: 5 }).toBeGreaterThan(300_000);
  toNode.cut();
  toNode.set({});
  const resumed = Buffer.concat(await downloading);
  expect(resumed.equals(Buffer.concat(await collect(db.backups.download(name))))).toBe(true);
});

test.concurrent('the parts of a full backup are sized for a slow link, and restore across a cut', async (t) => {
  const link = linkOf(t, {});
  const s3 = await s3Behind(t, link);
  const { client } = await nodeWith({ to: s3.to('p'), ...s3.keys }, scratch(t), t);
  const value = randomBytes(400_000);
  await client.execute(INSERT, [value]);
  await client.backups.flush();
  s3.seen.length = 0;
  // Four seconds carry less than the value.
  link.set({ bitsPerSecond: 700e3 });
  await client.backups.create();
  const sizes = s3.seen.map(({ headers }) => Number(headers['content-length'] ?? 0));
  expect(Math.max(...sizes)).toBeLessThan(300_000);
  link.set({});
  const store = storeOf(s3, {});
  const base = (await listChains(store)).at(-1)!.bases.at(-1);
  let reads = 0;
  s3.fault = ({ key }) => (key.includes('/parts/') && reads++ < 3 ? 'half' : undefined);
  expect(value.equals((await replayed(store, { base }))[0] as Uint8Array)).toBe(true);
});

test.concurrent('the log is shipped in smaller objects if a large one never arrives', async (t) => {
  const s3 = await FaultyS3.start(t);
  const { client } = await nodeWith(
    { to: s3.to('p'), ...s3.keys, interval: 600_000 },
    scratch(t),
    t,
  );
  await client.backups.flush();
  for (let i = 0; i < 5; i++) await client.execute(INSERT, [randomBytes(100_000)]);
  s3.fault = ({ headers }) => (Number(headers['content-length']) > 450_000 ? 'cut' : undefined);
  await expect(client.backups.flush()).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
  await client.backups.flush();
  expect(await replayed(storeOf(s3, {}))).toHaveLength(5);
});
