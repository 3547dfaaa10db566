/** Backups and their downloads on links that are slow or cut. */
import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { type LinkProfile, SlowLink } from '../../bench/slow-link.mjs';
import { collect } from '../../src/backup/async-helpers.ts';
import { S3Store } from '../../src/backup/stores/s3.ts';
import { parseS3Address } from '../../src/backup/stores/s3-address.ts';
import type { S3Options } from '../../src/backup/stores/s3-requests.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { connect } from '../../src/runtime/servers/connect.ts';
import { FaultyS3 } from './faulty-s3.ts';
import { CREATE, INSERT, scratch } from './kit.ts';

function linkOf(profile: LinkProfile): SlowLink {
  const link = new SlowLink(profile);
  onTestFinished(() => link.close());
  return link;
}

async function s3Behind(link: SlowLink): Promise<FaultyS3> {
  const s3 = await FaultyS3.start();
  s3.url = await link.relay(s3.url);
  return s3;
}

function storeOf(s3: FaultyS3, options: Partial<S3Options>): S3Store {
  const address = parseS3Address(s3.to('p'), () => undefined);
  return new S3Store({ address, credentials: s3.keys, ...options });
}

/** A client of a node that has backed up 500 KB. */
async function backedUp(toNode: SlowLink, toStore: SlowLink) {
  const s3 = await s3Behind(toStore);
  const backup = { to: s3.to('p'), ...s3.keys };
  const node = await startNode({
    backup,
    dataDir: scratch(),
    listen: '127.0.0.1:0',
    log: 'silent',
  });
  onTestFinished(() => node.shutdown());
  await node.client.execute(CREATE);
  await node.client.execute(INSERT, [randomBytes(500_000)]);
  const { name } = await node.client.backups.create();
  const db = connect(await toNode.relay(node.url), { followLeader: false });
  onTestFinished(() => db.close());
  await db.ready();
  return { db, name };
}

test('an S3 upload that is slower than expected gets more time', async () => {
  const s3 = await s3Behind(linkOf({ bitsPerSecond: 128e3 }));
  await storeOf(s3, { silenceMs: 50, patienceMs: 1000 }).put('k', new Uint8Array(20_000));
  expect(s3.objects.get('p/k')).toHaveLength(20_000);
});

test('an S3 download is retried for as long as it advances', async () => {
  const s3 = await s3Behind(linkOf({ bitsPerSecond: 8e6 }));
  const bytes = randomBytes(1_000_000);
  s3.objects.set('p/k', bytes);
  s3.failNext('half', 'half', 'half');
  expect(bytes.equals((await storeOf(s3, { patienceMs: 200 }).get('k'))!)).toBe(true);
});

test('a default timeout outlasts a slow store, and an explicit one does not', async () => {
  const toStore = linkOf({});
  const { db, name } = await backedUp(linkOf({}), toStore);
  toStore.set({ bitsPerSecond: 2e6 });
  const limits = { timeoutMs: 1500, waitForLongWrites: true };
  await Promise.all([collect(db.backups.download(name, limits)), db.backups.create(limits)]);
  await expect(db.backups.create({ timeoutMs: 200 })).rejects.toMatchObject({ code: 'TIMEOUT' });
});

test('a download continues after its connection is cut', async () => {
  const toNode = linkOf({ bitsPerSecond: 4e6 });
  const { db, name } = await backedUp(toNode, linkOf({}));
  const downloading = collect(db.backups.download(name));
  await expect.poll(() => toNode.bytesDown, { interval: 5 }).toBeGreaterThan(300_000);
  toNode.cut();
  toNode.set({});
  const resumed = Buffer.concat(await downloading);
  expect(resumed.equals(Buffer.concat(await collect(db.backups.download(name))))).toBe(true);
});
