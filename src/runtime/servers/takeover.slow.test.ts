/** `multiProcess` with an owner that has failed or is blocked. */
import { once } from 'node:events';
import fs, { mkdtempSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { startNode } from '../node/start-node.ts';
import { lockFolder } from './lock.ts';
import type { RunningNode, StartOptions } from './running-node.ts';

const INSERT = 'INSERT INTO t VALUES (1)';
const DISK_ERROR = { code: 'STORAGE_FAILED', message: expect.stringContaining('EIO') };

let dataDir = '';
const started: RunningNode[] = [];

beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), 'quorlite-takeover-'));
});
afterEach(async () => {
  repairDisk();
  await Promise.allSettled(started.splice(0).map((node) => node.shutdown()));
  rmSync(dataDir, { recursive: true });
});

/** Without `reuse`, each call behaves like another process. */
async function start(options: StartOptions = {}): Promise<RunningNode> {
  const common = { dataDir, sync: 'os', log: 'silent', multiProcess: true, reuse: false } as const;
  const node = await startNode({ ...common, ...options });
  started.push(node);
  await node.client.execute('CREATE TABLE IF NOT EXISTS t (a)');
  return node;
}

/** Fails every write that has a position, as those of the log do. */
function breakDisk(): void {
  const { writeSync } = fs;
  vi.spyOn(fs, 'writeSync').mockImplementation((...args: unknown[]) => {
    if (args.length < 5) return Reflect.apply(writeSync, fs, args);
    throw Object.assign(new Error('EIO: i/o error, write'), { code: 'EIO' });
  });
  syncBuiltinESMExports();
}

function repairDisk(): void {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
}

async function failOwner(node: RunningNode): Promise<void> {
  breakDisk();
  await expect(node.client.execute(INSERT)).rejects.toMatchObject(DISK_ERROR);
  repairDisk();
  expect(await node.stopped).toMatchObject(DISK_ERROR);
}

test('another process takes over from each failed owner, whose calls fail with the cause', async () => {
  const [first, second] = [await start({ reuse: true }), await start()];
  await first.client.execute(INSERT);
  await failOwner(first);
  await expect.poll(() => second.client.queryValue('SELECT count(*) FROM t')).toBe(1);
  const third = await start();
  await failOwner(second);
  await expect.poll(() => third.client.queryValue('SELECT count(*) FROM t')).toBe(1);
  for (const { client } of [first, second]) {
    await expect(client.execute(INSERT)).rejects.toMatchObject(DISK_ERROR);
    await expect(client.query('SELECT 1')).rejects.toMatchObject(DISK_ERROR);
  }
  await (await start({ reuse: true })).client.execute(INSERT);
});

test('a broken disk stops each process with the cause, and leaves the directory free', async () => {
  const nodes = [await start(), await start(), await start()];
  breakDisk();
  await expect(nodes[0]!.client.execute(INSERT)).rejects.toMatchObject(DISK_ERROR);
  for (const { client, stopped } of nodes) {
    expect(await stopped).toMatchObject(DISK_ERROR);
    await expect(client.execute(INSERT)).rejects.toMatchObject(DISK_ERROR);
  }
  repairDisk();
  await expect.poll(() => start({ multiProcess: false })).toBeDefined();
});

test('a timeout names the owner that does not respond', async () => {
  const [owner, guest] = [await start(), await start()];
  await owner.shutdown();
  // A blocked process keeps its lock, and the kernel accepts its connections.
  const lock = lockFolder(dataDir);
  const silent = createServer((socket) => socket.on('error', () => {}).resume());
  onTestFinished(() => void silent.close());
  await once(silent.listen(Number(new URL(owner.url).port), '127.0.0.1'), 'listening');
  const call = guest.client.execute(INSERT, [], { timeoutMs: 500 }).finally(lock.release);
  await expect(call).rejects.toMatchObject({
    code: 'NO_QUORUM',
    message: expect.stringContaining(`process ${process.pid}, the owner of ${dataDir}, does not`),
    hint: expect.stringContaining('execSync'),
  });
});

test('a process that meets a lock without a listener takes over when it is released', async () => {
  const warn = vi.fn();
  const log = { debug() {}, info() {}, warn, error() {} };
  const [owner, guest] = [await start(), await start({ log })];
  await owner.shutdown();
  const lock = lockFolder(dataDir);
  try {
    await expect.poll(() => JSON.stringify(warn.mock.calls)).toContain('still locked');
  } finally {
    lock.release();
  }
  await guest.client.execute(INSERT);
});
