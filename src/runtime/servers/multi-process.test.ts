import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { startNode } from '../node/start-node.ts';
import { connect } from './connect.ts';
import type { RunningNode, StartOptions } from './running-node.ts';

const SECURE = { secretApi: 's'.repeat(32), secretRaft: 'r'.repeat(32), tls: { auto: true } };

let folder = '';
let dataDir = '';
const started: RunningNode[] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'quorlite-multi-'));
  dataDir = join(folder, 'data');
});
afterEach(async () => {
  await Promise.all(started.splice(0).map((node) => node.shutdown()));
  rmSync(folder, { recursive: true });
});

/** Without `reuse`, each call behaves like another process. */
async function start(options: StartOptions = {}): Promise<RunningNode> {
  const common = { dataDir, log: 'silent', multiProcess: true, reuse: false } as const;
  const node = await startNode({ ...common, ...options });
  started.push(node);
  return node;
}

test.each([
  ['no key', {}],
  ['an encryption key', { encryptionKey: 'ab'.repeat(32) }],
  ['an undefined secret', { secretApi: undefined }],
  ['its own port and secret', { listen: '127.0.0.1:0', secretApi: 's'.repeat(32) }],
])('with %s, only the processes that share the directory can connect', async (_, options) => {
  const [first, second] = await Promise.all([start(options), start(options)]);
  await first.client.execute('CREATE TABLE t (a)');
  await second.client.execute('INSERT INTO t VALUES (1)');
  const stranger = connect(first.url);
  await expect(stranger.query('SELECT a FROM t')).rejects.toMatchObject({
    code: 'UNAUTHENTICATED',
  });
  await stranger.close();
  if (process.platform !== 'win32')
    expect(statSync(join(dataDir, 'driver.json')).mode & 0o077).toBe(0);
  await first.shutdown();
  expect(await second.client.queryValue('SELECT a FROM t')).toBe(1);
});

test("a process that lacks the owner's backup is a client, and leaves the takeover to others", async () => {
  const backup = join(folder, 'backups');
  const owner = await start({ backup });
  const script = await start();
  await script.client.execute('CREATE TABLE t (a)');
  await owner.shutdown();
  const alone = script.client.query('SELECT a FROM t', [], { timeoutMs: 1000 });
  await expect(alone).rejects.toThrow();

  // A rolling restart can change the other options.
  const restarted = await start({ backup });
  await start({ backup: { to: backup, interval: '2s' }, slowQueryMs: 5000 });
  await restarted.shutdown();
  await script.client.execute('INSERT INTO t VALUES (1)');
  expect((await script.client.backups.flush()).index).toBeGreaterThan(0);
});

test('a process is refused if the owner would ignore its backup, sync or audit', async () => {
  await start({ sync: 'os' });
  const options = { backup: join(folder, 'backups'), sync: 'durable', audit: 'admin' } as const;
  await expect(start({ ...options, log: 'error' })).rejects.toThrow('(backup, sync, audit)');
  await start();
});

test('writes, transactions, locks and live queries continue through two takeovers', async () => {
  const [owner, second, third] = [await start(), await start(), await start()];
  const db = third.client;
  await db.execute('CREATE TABLE t (a)');
  const lock = await db.lock('job', { ttlMs: 60_000 });
  const live = db.live<{ n: number }>('SELECT count(*) AS n FROM t');
  await live.next();
  for (const leaving of [owner, second]) {
    const writes = Array.from({ length: 20 }, () => db.execute('INSERT INTO t VALUES (1)'));
    let stopping: Promise<void> | undefined;
    await db.transaction(async (tx) => {
      await tx.execute('INSERT INTO t VALUES (2)');
      stopping ??= leaving.shutdown();
      await tx.execute('INSERT INTO t VALUES (3)');
    });
    await Promise.all([stopping, ...writes]);
  }
  expect(await db.queryValue('SELECT sum(a) FROM t')).toBe(2 * (20 + 2 + 3));
  for await (const [row] of live) if (row!.n === 44) break;
  expect(lock.signal.aborted).toBe(false);
  await third.shutdown();
  expect(await third.stopped).toBeNull();
  const alone = await start({ multiProcess: false });
  expect(await alone.client.queryValue('SELECT count(*) FROM t')).toBe(44);
});

test("a program that takes the owner's port gets no secret, and clients follow the next owner", async () => {
  const [owner, guest] = [await start(), await start()];
  await guest.client.execute('CREATE TABLE t (a)');
  const { port, secret } = JSON.parse(readFileSync(join(dataDir, 'driver.json'), 'utf8'));
  const requests: string[] = [];
  const other = createServer((request, response) => {
    requests.push(JSON.stringify([request.url, request.headers]));
    response.writeHead(404).end();
  });
  await owner.shutdown();
  await new Promise<void>((resolve) => other.listen(port, '127.0.0.1', resolve));
  try {
    await guest.client.execute('INSERT INTO t VALUES (1)');
    expect(requests.join()).not.toContain(secret);
  } finally {
    other.closeAllConnections();
    other.close();
  }
});

test('with TLS, a client continues through a takeover', async () => {
  const [owner, guest] = [await start(SECURE), await start(SECURE)];
  expect(guest.url).toMatch(/^https:/);
  await guest.client.execute('CREATE TABLE t (a)');
  await owner.shutdown();
  expect(await guest.client.queryValue('SELECT count(*) FROM t')).toBe(0);
});

test('a takeover rolls back an open transaction', async () => {
  const [owner, guest] = [await start(), await start()];
  await guest.client.execute('CREATE TABLE t (a)');
  const tx = await guest.client.begin();
  await tx.execute('INSERT INTO t VALUES (1)');
  await owner.shutdown();
  await expect(tx.commit()).rejects.toMatchObject({ outcome: 'not-applied' });
  expect(await guest.client.queryValue('SELECT count(*) FROM t')).toBe(0);
});

test('a failed takeover resolves stopped with its error', async () => {
  const [owner, guest] = [await start(), await start()];
  await owner.shutdown();
  rmSync(dataDir, { recursive: true });
  writeFileSync(dataDir, 'not a directory');
  expect(await guest.stopped).toMatchObject({ code: 'STORAGE_FAILED' });
});

test('a shutdown during a takeover leaves the directory free', async () => {
  const [owner, guest] = [await start(), await start()];
  await owner.client.execute('CREATE TABLE t (a)');
  await owner.shutdown();
  writeFileSync(join(dataDir, 'LOCK'), '');
  const holder = () => readFileSync(join(dataDir, 'LOCK'), 'utf8');
  await expect.poll(holder, { interval: 1, timeout: 10_000 }).not.toBe('');
  await guest.shutdown();
  await (await start({ multiProcess: false })).client.query('SELECT * FROM t');
});

test('the option implies reuse, and each reference has its own client', async () => {
  await start();
  const [old, current] = [await start({ reuse: undefined }), await start({ reuse: undefined })];
  await expect(start({ reuse: undefined, log: 'error' })).rejects.toThrow(/different options/);
  await old.shutdown();
  expect(await current.client.queryValue('SELECT 1')).toBe(1);
});

test('the owner and its clients refuse the same methods', async () => {
  const refusal = expect.objectContaining({ code: 'NOT_SUPPORTED' });
  for (const node of [await start(), await start()]) {
    expect(() => node.onApplied(() => {})).toThrow(refusal);
    expect(() => node.service.status()).toThrow(refusal);
    await expect(node.reload()).rejects.toThrow(refusal);
  }
});

test.each([
  { listen: false as const },
  { advertise: 'http://127.0.0.1:3000/db' },
  { observe: ['http://127.0.0.1:1'] },
])('%j is refused', async (options) => {
  await expect(start(options)).rejects.toThrow(/^multiProcess cannot/);
});
