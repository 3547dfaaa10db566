/** Webhook requests over HTTP, verified by the official Standard Webhooks library. */
import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test, vi } from 'vitest';
import { type Receiver, startReceiver } from '../../../../test/support/receiver.ts';
import { type Client, startNode } from '../../../exports/index.ts';
import { createNodePlatform } from '../../../runtime/servers/platform.ts';
import { post } from './post.ts';

const WAIT = { timeout: 25_000, interval: 20 };
const MESSAGE = { id: 'msg_1', body: '{"é":"✓"}' };

function newSecret(bytes = 32): string {
  return `whsec_${randomBytes(bytes).toString('base64')}`;
}

function send(webhook: Parameters<typeof post>[0]): ReturnType<typeof post> {
  return post(webhook, MESSAGE, createNodePlatform(), new AbortController().signal);
}

async function started(): Promise<[Client, Receiver]> {
  const receiver = await startReceiver();
  const node = await startNode({ storage: 'memory', listen: false, log: 'silent' });
  onTestFinished(() => node.shutdown());
  await node.client.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  await node.client.settings.set({ changeMs: 3_600_000 });
  await node.client.webhooks.set('w', receiver.target);
  return [node.client, receiver];
}

test.each([newSecret(24), newSecret(32), newSecret(64), 'a plain sécret of the hook'])(
  'the library verifies the signature of secret %#',
  async (secret) => {
    const { target, secrets, requests } = await startReceiver();
    secrets.push(secret);
    expect(await send({ ...target, secret })).toBe(null);
    expect(requests[0]!.signedBy).toEqual([secret]);
  },
);

test('a stored secret with nonzero trailing bits signs with the key that it spells', async () => {
  const { target, secrets } = await startReceiver();
  secrets.push(`${target.secret}QQ==`);
  expect(await send({ ...target, secret: `${target.secret}QR==` })).toBe(null);
});

test('the previous secret signs too', async () => {
  const { target, secrets, requests } = await startReceiver();
  const secret = newSecret();
  secrets.push(secret);
  for (const previous of [{ secret: target.secret, until: Infinity }, undefined])
    await send({ ...target, secret, previous });
  expect(requests.map(({ signedBy }) => signedBy)).toEqual([secrets, [secret]]);
});

test.each([
  ['120', 120_000],
  ['Fri, 01 Jan 2021 00:01:30 GMT', 90_000],
  ['Thu, 31 Dec 2020 00:00:00 GMT', 0],
  ['-5', 0],
  ['1.5', 0],
  ['soon GMT', 0],
])("Retry-After: %s is read on the receiver's clock", async (value, retryAfterMs) => {
  const receiver = await startReceiver();
  receiver.status = 503;
  receiver.headers = { 'retry-after': value, date: 'Fri, 01 Jan 2021 00:00:00 GMT' };
  expect(await send(receiver.target)).toMatchObject({ status: 503, retryAfterMs });
});

test('a rotation signs with both secrets, outlasts a set, and can be ended early', async () => {
  const [db, { target, secrets, requests }] = await started();
  const secret = newSecret();
  secrets.push(secret);
  async function signersOfNext(): Promise<readonly string[]> {
    const { index } = await db.execute('INSERT INTO t (v) VALUES (1)');
    const find = () => requests.find(({ events }) => events.some((one) => one.index === index));
    return (await vi.waitUntil(find, WAIT)).signedBy;
  }
  await db.webhooks.update('w', { secret });
  expect(await signersOfNext()).toEqual(secrets);
  await db.webhooks.update('w', { secret });
  await db.webhooks.set('w', { ...target, secret });
  expect(await signersOfNext()).toEqual(secrets);
  const listed = await db.webhooks.list();
  expect(listed[0]!.rotatingUntil).toBeGreaterThan(Date.now() + 80_000_000);
  expect(JSON.stringify(listed)).not.toMatch(/whsec_|hidden/);
  await db.webhooks.update('w', { secret, overlapMs: 0 });
  expect(await signersOfNext()).toEqual([secret]);
  const { type, timestamp, events } = requests[0]!;
  expect([type, Date.parse(timestamp!)]).toEqual(['quorlite.changes', events[0]!.time]);
});

test("every row arrives once although bodies exceed the receiver's limit", async () => {
  const [db, { requests, tooLarge }] = await started();
  await db.webhooks.update('w', { maxBodyBytes: 1_000_000 });
  await db.execute(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000)
    INSERT INTO t SELECT i, i || '@example.org' FROM n`);
  const changes = () => requests.flatMap(({ events }) => events.flatMap((one) => one.changes));
  await vi.waitUntil(() => changes().length >= 3000, WAIT);
  expect(changes()).toMatchObject(Array.from({ length: 3000 }, (_, i) => ({ rowid: i + 1 })));
  expect(tooLarge).toHaveLength(1);
});

test('invalid changes are rejected and leave the webhook as it was', async () => {
  const [db, { target }] = await started();
  const before = await db.webhooks.list();
  for (const changes of [
    { secret: 'sixteen characters and more' },
    { secret: newSecret(23) },
    { secret: newSecret(65) },
    { secret: newSecret(32).replace('=', '') },
    { secret: newSecret(), overlapMs: -1 },
    { overlapMs: 1 },
    { after: 'soon' },
    { maxBodyBytes: 10 },
  ])
    await expect(db.webhooks.update('w', changes)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  const secret = `${target.secret}QR==`;
  await expect(db.webhooks.set('w', { ...target, secret })).rejects.toMatchObject({
    code: 'BAD_REQUEST',
  });
  await expect(db.webhooks.update('other')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(await db.webhooks.list()).toEqual(before);
});

test('a webhook or a feed cannot follow a view or a virtual table', async () => {
  const [db, { target }] = await started();
  await db.batch('CREATE VIRTUAL TABLE words USING fts5(v); CREATE VIEW v AS SELECT * FROM t');
  for (const name of ['WORDS', 'v']) {
    const tables = ['t', 'later', name];
    await expect(db.webhooks.set('x', { ...target, tables })).rejects.toThrow('feed omits');
    await expect(db.changes({ tables }).next()).rejects.toThrow('feed omits');
  }
  expect(await db.webhooks.list()).toHaveLength(1);
});
